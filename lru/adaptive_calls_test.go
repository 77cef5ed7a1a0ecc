package lru_test

import (
	"math/rand/v2"
	"testing"

	"github.com/distkit/distkit/internal/testkit"
	"github.com/stretchr/testify/assert"
)

// Adaptive learns from lookups, writes and deletions, so a change that helps one way of calling the
// cache can break another. This file pins the hit ratio for each combination of a key order, a way to
// read and a kind of side traffic.

const callsCapacity = 1000

var keyOrders = map[string]func(seed uint64) func(i int) int{
	"Zipf": func(seed uint64) func(int) int {
		rank := testkit.Zipf(seed, 0.9, 50*callsCapacity)
		return func(int) int { return int(rank()) }
	},
	"loop": func(uint64) func(int) int {
		return func(i int) int { return i % (callsCapacity * 13 / 10) }
	},
	"recent": func(seed uint64) func(int) int {
		r := rand.New(rand.NewPCG(seed, 1))
		return func(i int) int { return i/5 + r.IntN(callsCapacity/2) }
	},
}

// Each way to read reports whether the key was cached, and leaves it cached.
var waysToRead = map[string]func(c cache[int, int], key int) bool{
	"Get, Set": func(c cache[int, int], key int) bool {
		_, ok := c.Get(key)
		if !ok {
			c.Set(key, 0)
		}
		return ok
	},
	"Get, Get, Set": func(c cache[int, int], key int) bool {
		_, ok := c.Get(key)
		if !ok {
			c.Get(key)
			c.Set(key, 0)
		}
		return ok
	},
	"Get, Delete, Set": func(c cache[int, int], key int) bool {
		_, ok := c.Get(key)
		if !ok {
			c.Delete(key)
			c.Set(key, 0)
		}
		return ok
	},
	"Delete, Set": func(c cache[int, int], key int) bool {
		_, ok := c.Delete(key)
		c.Set(key, 0)
		return ok
	},
	"Update": func(c cache[int, int], key int) (hit bool) {
		c.Update(key, func(_ int, ok bool) (int, bool) {
			hit = ok
			return 0, true
		})
		return hit
	},
}

// Side traffic follows every second read. n counts its calls, and earlier is a key that was read a
// while ago.
var sideTraffic = [...]struct {
	name string
	run  func(c cache[int, int], n, earlier int)
}{
	{"none", func(cache[int, int], int, int) {}},
	{"absent keys", func(c cache[int, int], n, _ int) { c.Get(-1 - n) }},
	{"one-off writes", func(c cache[int, int], n, _ int) { c.Set(-1-n, 0) }},
	{"short-lived tokens", func(c cache[int, int], n, _ int) {
		c.Set(-1-n-callsCapacity/10, 0)
		c.Delete(-1 - n)
		c.Get(-1 - n)
	}},
	{"invalidations", func(c cache[int, int], n, earlier int) {
		if n%11 == 0 {
			c.Delete(earlier)
		}
	}},
}

// callsHitPercent returns the hit ratio for the second half of a workload.
func callsHitPercent(c cache[int, int], seed uint64, order, way string, side int) float64 {
	const requests = 80 * callsCapacity
	nextKey, read := keyOrders[order](seed), waysToRead[way]
	var history [100]int
	hits := 0
	for i := range requests {
		key := nextKey(i)
		if read(c, key) && i >= requests/2 {
			hits++
		}
		if i%2 == 0 {
			sideTraffic[side].run(c, i/2, history[i%len(history)])
		}
		history[i%len(history)] = key
	}
	return 100 * float64(hits) / (requests / 2)
}

func TestAdaptiveCallCombinations(t *testing.T) {
	testkit.SkipIfShortOrInstrumented(t)
	stride := testkit.Size(t, 3, 1) // 3 still pairs every way to read with every kind of side traffic
	for i, row := range callFloors {
		for side, traffic := range sideTraffic {
			if (i+side)%stride != 0 {
				continue
			}
			floors := []float64{row.cache[side], row.concurrent[side]}
			for k, c := range seededAdaptiveCaches(1, callsCapacity) {
				got := callsHitPercent(c, 1, row.order, row.way, side)
				assert.GreaterOrEqual(t, got, floors[k], "%T; order: %s; reads: %s; side traffic: %s", c, row.order, row.way, traffic.name)
			}
		}
	}
}

// hitFloors holds the lowest acceptable hit percentage for each kind of side traffic.
type hitFloors [len(sideTraffic)]float64

// Each floor is the best result of releases 82e0da15, 892dfd05 and f1c7ba1e, less the noise: their
// lowest hit percentage over five seeds, minus one point, or three for Concurrent, whose lock-free
// reads are not deterministic.
var callFloors = []struct {
	order, way        string
	cache, concurrent hitFloors
}{
	{"Zipf", "Get, Set", hitFloors{46, 46, 45, 46, 45}, hitFloors{44, 44, 41, 45, 42}},
	{"Zipf", "Get, Get, Set", hitFloors{46, 46, 45, 46, 45}, hitFloors{44, 44, 40, 45, 42}},
	{"Zipf", "Get, Delete, Set", hitFloors{46, 46, 45, 46, 45}, hitFloors{44, 44, 41, 45, 41}},
	{"Zipf", "Delete, Set", hitFloors{39, 39, 37, 39, 38}, hitFloors{36, 35, 34, 37, 35}},
	{"Zipf", "Update", hitFloors{46, 46, 45, 46, 45}, hitFloors{44, 44, 40, 46, 42}},
	{"loop", "Get, Set", hitFloors{74, 74, 74, 74, 74}, hitFloors{72, 72, 53, 66, 72}},
	{"loop", "Get, Get, Set", hitFloors{74, 74, 74, 74, 74}, hitFloors{72, 72, 53, 66, 72}},
	{"loop", "Get, Delete, Set", hitFloors{74, 74, 74, 74, 74}, hitFloors{72, 72, 53, 66, 72}},
	{"loop", "Delete, Set", hitFloors{75, 75, 37, 65, 75}, hitFloors{73, 73, 39, 63, 73}},
	{"loop", "Update", hitFloors{74, 74, 74, 74, 74}, hitFloors{72, 72, 53, 66, 72}},
	{"recent", "Get, Set", hitFloors{79, 79, 73, 79, 75}, hitFloors{76, 76, 69, 73, 73}},
	{"recent", "Get, Get, Set", hitFloors{79, 79, 73, 79, 75}, hitFloors{76, 76, 69, 73, 73}},
	{"recent", "Get, Delete, Set", hitFloors{79, 79, 73, 79, 75}, hitFloors{76, 76, 69, 73, 73}},
	{"recent", "Delete, Set", hitFloors{79, 79, 73, 79, 75}, hitFloors{77, 77, 67, 73, 73}},
	{"recent", "Update", hitFloors{79, 79, 73, 79, 75}, hitFloors{76, 76, 69, 73, 73}},
}
