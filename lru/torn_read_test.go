package lru_test

import (
	"math/rand/v2"
	"sync/atomic"
	"testing"

	"github.com/distkit/distkit/lru"
)

// One writer overwrites a single key while a lock-free reader checks for torn values. An eviction
// callback disables the Set fast path, so the two cases cover both write paths.
func TestOverwritesAreNeverTorn(t *testing.T) {
	for name, opts := range map[string][]lru.Option{
		"fast path":         nil,
		"eviction callback": {lru.WithOnEvict(func(float64, whole, lru.Reason) {})},
	} {
		t.Run(name, func(t *testing.T) {
			c := must(lru.NewConcurrent[float64, whole](8, opts...))
			var done atomic.Bool
			runParallel(2, func(g int, _ *rand.Rand) {
				if g == 0 {
					for n := range iterations(300_000) {
						c.Set(1, whole{0: n, 15: n})
					}
					done.Store(true)
				}
				for !done.Load() {
					if v, _ := c.Get(1); v[0] != v[15] {
						t.Errorf("torn value %v", v)
						return
					}
				}
			})
		})
	}
}
