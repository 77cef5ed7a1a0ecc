package lru

import (
	"fmt"

	"github.com/distkit/distkit/bench/bar"
	"github.com/distkit/distkit/lru"
	"github.com/maypok86/otter/v2"
)

// writeThenRead warms a cache with read-through traffic, then writes new keys and looks each one up
// 50 writes later, without refilling a miss. It returns the hit ratio of those lookups in percent.
func writeThenRead(get func(uint64) (struct{}, bool), set func(uint64)) float64 {
	const pairs, lag, firstKey = 20_000, 50, 1 << 32
	readThrough(newWorkload("", zipf(1, 0.9, 40_000, 20_000)), get, set)
	for i := range uint64(lag) {
		set(spreadKey(firstKey + i))
	}
	hits := 0
	for i := range uint64(pairs) {
		set(spreadKey(firstKey + i + lag))
		if _, had := get(spreadKey(firstKey + i)); had {
			hits++
		}
	}
	return 100 * float64(hits) / pairs
}

// writeThenReadTable shows the mean of several runs, because the result depends on when a
// randomized policy adapts.
var writeThenReadTable = bar.Table{Name: "hits in percent, for keys that are written and then read", Rows: func() [][]string {
	const capacity, runs = 1000, 20
	table := [][]string{{"cache", "hit ratio"}}
	measure := func(name string, run func() float64) {
		sum := 0.0
		for range runs {
			sum += run()
		}
		table = append(table, []string{name, fmt.Sprintf("%.1f", sum/runs)})
	}

	measure("Concurrent", func() float64 {
		c := bar.Must(lru.NewConcurrent[uint64, struct{}](capacity))
		return writeThenRead(c.Get, func(k uint64) { c.Set(k, struct{}{}) })
	})
	for _, p := range []lru.Policy{lru.Adaptive, lru.S3FIFO, lru.SIEVE, lru.LRU} {
		measure(p.String(), func() float64 {
			c := bar.Must(lru.New[uint64, struct{}](capacity, lru.WithPolicy(p)))
			return writeThenRead(c.Get, func(k uint64) { c.Set(k, struct{}{}) })
		})
	}
	measure("otter", func() float64 {
		c := bar.Must(otter.New(&otter.Options[uint64, struct{}]{MaximumSize: capacity, Executor: func(f func()) { f() }}))
		defer c.StopAllGoroutines()
		return writeThenRead(c.GetIfPresent, func(k uint64) {
			c.Set(k, struct{}{})
			c.CleanUp()
		})
	})
	return table
}}
