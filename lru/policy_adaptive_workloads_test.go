package lru_test

import (
	"cmp"
	"container/list"
	"flag"
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/lru"
	"github.com/stretchr/testify/assert"
)

// Adaptive learns from lookups, writes and deletions, so a change that helps one way of calling the
// cache can break another. TestAdaptiveCallCombinations pins the hit ratio for each combination of a key
// order, a way to read and a kind of side traffic.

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
		c.Update(key, func(_ int, ok bool) (int, lru.Action) {
			hit = ok
			return 0, lru.Put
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
	stride := testkit.Size(t, 11, 1)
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

var phaseHistories = flag.Uint64("histories", 0, "number of histories in TestAdaptiveRandomPhases (default 3, or 30 with DISTKIT_LONG_TESTS=1)")

// Whatever traffic came before, Adaptive must settle within ten percentage points of LRU, or of
// CLOCK, which is how lock-free reads approximate LRU.
func TestAdaptiveRandomPhases(t *testing.T) {
	testkit.SkipIfShortOrInstrumented(t)
	for seed := range testkit.Seeds(t, cmp.Or(*phaseHistories, testkit.Size[uint64](t, 3, 30))) {
		r := rand.New(rand.NewPCG(seed, 1))
		capacity := []int{60, 120, 120, 600}[r.IntN(4)] // only the largest is sharded
		adaptive := seededAdaptiveCaches(seed, capacity)
		exact := must(lru.New[int, int](capacity))
		clock := &clockCache{capacity: capacity, entries: map[int]*list.Element{}}

		var history []string
		for i := range 5 {
			p := randomPhase(r, capacity, (i+1)<<24)
			history = append(history, p.name)
			baseline := min(p.settledHitRatio(exact), p.settledHitRatio(clock))
			for _, c := range adaptive {
				assert.GreaterOrEqual(t, p.settledHitRatio(c), baseline-0.1, "%T of %d entries after %q", c, capacity, history)
			}
		}
	}
}

// trafficPhase is a run of requests with one access pattern.
type trafficPhase struct {
	name     string
	requests []phaseRequest
}

type phaseRequest struct {
	op  phaseOp
	key int
}

type phaseOp uint8

const (
	phaseReadThrough phaseOp = iota
	phaseGet                 // a miss is not refilled
	phaseGetUnknown          // the key was never written, so the miss does not count
	phaseSet
	phaseDelete
)

func (p *trafficPhase) add(op phaseOp, key int) {
	p.requests = append(p.requests, phaseRequest{op, key})
}

// randomPhase returns a phase whose new keys start at base. All phases share their popular keys.
func randomPhase(r *rand.Rand, capacity, base int) (p trafficPhase) {
	rank := testkit.Zipf(r.Uint64(), 0.7+r.Float64()/2, uint64(20*capacity))
	// With a longer lag, CLOCK's own hit ratio depends so much on its initial state that it is no
	// longer a useful baseline.
	lag := 1 + r.IntN(capacity/5)
	loop := 1 + r.IntN(2*capacity)
	popular := func(int) { p.add(phaseReadThrough, int(rank())) }
	writeThenRead := func(i int) {
		p.add(phaseSet, base+i+lag)
		p.add(phaseGet, base+i)
	}
	patterns := []struct {
		name string
		step func(i int)
	}{
		{"popular keys", popular},
		{"popular keys and deletions", func(i int) {
			popular(i)
			if i%10 == 0 {
				p.add(phaseDelete, int(rank()))
			}
		}},
		{fmt.Sprint("loop of ", loop), func(i int) { p.add(phaseReadThrough, base+i%loop) }},
		{fmt.Sprint("popular keys and reuse after ", lag), func(i int) {
			popular(i)
			p.add(phaseReadThrough, base+i+lag)
			p.add(phaseReadThrough, base+i)
		}},
		{fmt.Sprint("write, read after ", lag), writeThenRead},
		{fmt.Sprint("write, read and delete after ", lag), func(i int) {
			writeThenRead(i)
			p.add(phaseDelete, base+i)
		}},
		{fmt.Sprint("popular keys and write, read after ", lag), func(i int) {
			popular(i)
			writeThenRead(i)
		}},
	}

	pattern := patterns[r.IntN(len(patterns))]
	unknown := []int{0, 0, 5}[r.IntN(3)]
	p.name = fmt.Sprintf("%s, %d unknown keys per step", pattern.name, unknown)
	for i := range 40 * capacity {
		pattern.step(i)
		for range unknown {
			p.add(phaseGetUnknown, -1-r.IntN(1<<30))
		}
	}
	return p
}

type phaseCache interface {
	Get(key int) (int, bool)
	Set(key, value int) bool
	Delete(key int) (int, bool)
}

// settledHitRatio replays the phase and returns the hit ratio over its last 25%.
func (p *trafficPhase) settledHitRatio(c phaseCache) float64 {
	var hits, reads float64
	for i, q := range p.requests {
		if i == len(p.requests)/4*3 {
			hits, reads = 0, 0
		}
		switch q.op {
		case phaseReadThrough, phaseGet:
			reads++
			if _, ok := c.Get(q.key); ok {
				hits++
			} else if q.op == phaseReadThrough {
				c.Set(q.key, 0)
			}
		case phaseGetUnknown:
			c.Get(q.key)
		case phaseSet:
			c.Set(q.key, 0)
		case phaseDelete:
			c.Delete(q.key)
		}
	}
	return hits / reads
}

// clockCache implements CLOCK as a FIFO queue that gives referenced keys a second chance. It stores
// no values.
type clockCache struct {
	capacity int
	queue    list.List // of *clockEntry, oldest first
	entries  map[int]*list.Element
}

type clockEntry struct {
	key        int
	referenced bool
}

func (c *clockCache) Get(key int) (int, bool) {
	e, ok := c.entries[key]
	if ok {
		e.Value.(*clockEntry).referenced = true
	}
	return 0, ok
}

func (c *clockCache) Set(key, _ int) bool {
	if _, ok := c.Get(key); ok {
		return true
	}
	for len(c.entries) == c.capacity {
		oldest := c.queue.Front()
		if e := oldest.Value.(*clockEntry); e.referenced {
			e.referenced = false
			c.queue.MoveToBack(oldest)
		} else {
			c.Delete(e.key)
		}
	}
	c.entries[key] = c.queue.PushBack(&clockEntry{key: key})
	return true
}

func (c *clockCache) Delete(key int) (int, bool) {
	e, ok := c.entries[key]
	if ok {
		c.queue.Remove(e)
		delete(c.entries, key)
	}
	return 0, ok
}

// Each one-time code is read once, after a number of later codes have been set.
func TestAdaptiveKeepsUnreadEntries(t *testing.T) {
	const capacity, codes = 10_000, 50_000
	for _, live := range []int{1000, 2500, 3500} {
		c := must(lru.NewConcurrent[int, int](capacity))
		lost := 0
		for i := range codes + live {
			c.Set(i, i)
			if i < live {
				continue
			}
			if _, ok := c.Get(i - live); !ok {
				lost++
			}
		}
		assert.Less(t, lost, 100, "%d live codes", live)
		check(t, c)
	}
}
