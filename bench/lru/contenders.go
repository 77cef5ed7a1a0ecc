package lru

import (
	"github.com/Yiling-J/theine-go"
	"github.com/dgraph-io/ristretto/v2"
	"github.com/distkit/distkit/bench/bar"
	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/lru"
	"github.com/maypok86/otter/v2"
)

// contender is an eviction policy or a cache whose hit ratio is measured.
type contender struct {
	name string
	// hits replays a workload, inserting each key that misses, and returns the number of hits.
	hits func(l workload, capacity int) int
}

const (
	optimalName  = "Belady"
	lruName      = "LRU"
	adaptiveName = "Adaptive"
)

// contenders starts with Belady's optimal policy, the upper bound for all others.
var contenders = []contender{
	{optimalName, func(l workload, capacity int) int { return testkit.Belady(l.keys, capacity) }},
	{lruName, referenceHits(newLRU)},
	{"2Q", referenceHits(newTwoQueues)},
	{"ARC", referenceHits(newARC)},
	{"LIRS", referenceHits(newLIRS)},
	{"SIEVE", referenceHits(newSIEVE)},
	{"S3-FIFO", referenceHits(newS3FIFO)},
	{"climber", referenceHits(newClimber)},
	{"ghosts", referenceHits(newGhosted)},
	{"otter", otterHits},
	{"theine", theineHits},
	{"ristretto", ristrettoHits},
	{"Concurrent", concurrentHits},
	{adaptiveName, adaptiveHits},
}

func referenceHits(newReference func(capacity, keys int) reference) func(workload, int) int {
	return func(l workload, capacity int) (hits int) {
		r := newReference(capacity, l.distinct)
		for _, k := range l.keys {
			if r.access(k) {
				hits++
			}
		}
		return hits
	}
}

func adaptiveHits(l workload, capacity int) (hits int) {
	c := bar.Must(lru.New[uint64, struct{}](capacity, lru.WithPolicy(lru.Adaptive)))
	for _, k := range l.keys {
		if _, had := c.GetOrSet(spreadKey(uint64(k)), struct{}{}); had {
			hits++
		}
	}
	return hits
}

// concurrentHits measures the Adaptive policy as most programs use it: sharded, with lock-free
// hits.
func concurrentHits(l workload, capacity int) int {
	c := bar.Must(lru.NewConcurrent[uint64, struct{}](capacity))
	return readThrough(l, c.Get, func(k uint64) { c.Set(k, struct{}{}) })
}

// readThrough replays a workload against a cache, inserting each key that misses, and returns the
// number of hits.
func readThrough(l workload, get func(uint64) (struct{}, bool), set func(uint64)) (hits int) {
	for _, k := range l.keys {
		if _, had := get(spreadKey(uint64(k))); had {
			hits++
		} else {
			set(spreadKey(uint64(k)))
		}
	}
	return hits
}

// The following caches defer some maintenance. Forcing it to finish after each Set makes the hit
// ratio reflect the policy rather than timing.

func otterHits(l workload, capacity int) int {
	c := bar.Must(otter.New(&otter.Options[uint64, struct{}]{MaximumSize: capacity, Executor: func(f func()) { f() }}))
	defer c.StopAllGoroutines()
	return readThrough(l, c.GetIfPresent, func(k uint64) {
		c.Set(k, struct{}{})
		c.CleanUp()
	})
}

func theineHits(l workload, capacity int) int {
	c := bar.Must(theine.NewBuilder[uint64, struct{}](int64(capacity)).Build())
	defer c.Close()
	return readThrough(l, c.Get, func(k uint64) {
		c.Set(k, struct{}{}, 1)
		c.Wait()
	})
}

func ristrettoHits(l workload, capacity int) int {
	c := bar.Must(ristretto.NewCache(&ristretto.Config[uint64, struct{}]{
		NumCounters: int64(10 * capacity), MaxCost: int64(capacity), BufferItems: 64, IgnoreInternalCost: true,
	}))
	defer c.Close()
	return readThrough(l, c.Get, func(k uint64) {
		c.Set(k, struct{}{}, 1)
		c.Wait()
	})
}

// spreadKey spreads consecutive numbers over all 64 bits, as a hash would.
func spreadKey(i uint64) uint64 { return i * 0x9E3779B97F4A7C15 }
