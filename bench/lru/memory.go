package lru

import (
	"fmt"
	"math/rand/v2"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/distkit/distkit/bench/bar"
	"github.com/distkit/distkit/internal/dev/testkit"
)

var memoryTable = bar.Table{Name: "Memory use of concurrent caches", Rows: func() [][]string {
	// Interleave the libraries, because memory performance drifts on a shared machine.
	collections := map[string][]time.Duration{}
	for range 3 {
		for _, library := range libraries {
			collections[library] = append(collections[library], gcTime(library))
		}
	}

	rows := [][]string{{"library", "bytes per entry", "with 256-byte values", "GC cycle, 1 million entries"}}
	for _, library := range libraries {
		gc := fmt.Sprintf("%d ms", median(collections[library]).Milliseconds())
		rows = append(rows, []string{library, bytesPerEntry(library, new(user)), bytesPerEntry(library, record{}), gc})
		bar.CleanUp()
	}
	return rows
}}

// bytesPerEntry measures a full cache that has evicted twice its capacity. It includes the string
// headers and the values, but not the memory that they point to.
func bytesPerEntry[V any](library string, value V) string {
	keys := bar.Sequence(3 * entries)
	defer runtime.KeepAlive(keys)
	return fmt.Sprintf("%.0f", float64(testkit.LiveBytes(func() any {
		c := newCache[V](library, entries, 0)
		for i := range 3 * entries {
			c.set(keys.String(i), value)
		}
		return c
	}))/entries)
}

// gcTime returns the CPU time of a GC cycle while a cache with a million entries is live. As in a
// real service, each key and value is a separate allocation, scattered across the heap by
// evictions. With keys in one array and values allocated in order, the cycle would be four times
// faster.
func gcTime(library string) time.Duration {
	defer bar.CleanUp()
	c := newCache[*user](library, manyKeys, 0)
	defer runtime.KeepAlive(c)
	keys := bar.Sequence(4 * manyKeys)
	rng := rand.New(rand.NewPCG(1, 2))
	for i := range 3 * manyKeys {
		c.set(strings.Clone(keys.String(rng.IntN(4*manyKeys))), newUser(uint64(i)))
	}

	runtime.GC()
	times := make([]time.Duration, 5)
	for i := range times {
		times[i] = cpuTime(runtime.GC)
	}
	return median(times)
}

func median(times []time.Duration) time.Duration {
	return slices.Sorted(slices.Values(times))[len(times)/2]
}
