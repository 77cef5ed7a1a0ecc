package main

import (
	"fmt"
	"math/rand/v2"
	"strings"

	"github.com/distkit/distkit"
	"github.com/distkit/distkit/internal/dev/testkit"
)

// generate returns about n requests, divided equally among the comma-separated patterns in mix,
// which run one after another:
//
//   - zipf requests a few keys much more often than the rest.
//   - loop repeats a sequence of keys that is longer than the default cache capacity.
//   - scan is zipf, occasionally interrupted by a long run of one-time keys.
func generate(mix string, n int) (keys []uint64, err error) {
	patterns := strings.Split(mix, ",")
	if n < len(patterns) {
		return nil, fmt.Errorf("-n is %d, want at least %d, one request per pattern", n, len(patterns))
	}
	for i, pattern := range patterns {
		zipf := testkit.Zipf(uint64(i), 0.9, 5000)
		r := rand.New(rand.NewPCG(uint64(i), 1))
		scanLeft := 0      // requests remaining in the current scan
		var scanned uint64 // total scan requests, used to generate unique keys
		next := map[string]func(at int) uint64{
			"zipf": func(int) uint64 { return zipf() },
			"loop": func(at int) uint64 { return uint64(at % 800) },
			"scan": func(int) uint64 {
				if scanLeft == 0 && r.IntN(1000) == 0 {
					scanLeft = 1000
				}
				if scanLeft > 0 {
					scanLeft--
					scanned++
					return 1<<32 + scanned
				}
				return zipf()
			},
		}[pattern]
		if next == nil {
			return nil, fmt.Errorf("-mix has %q, want zipf, loop or scan", pattern)
		}
		for at := range n / len(patterns) {
			keys = append(keys, distkit.HashString(fmt.Sprint(i, " ", next(at))))
		}
	}
	return keys, nil
}
