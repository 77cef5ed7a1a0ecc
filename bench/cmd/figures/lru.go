package main

import (
	"github.com/distkit/distkit/internal/dev/plot"
	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/internal/hash64"
	"github.com/distkit/distkit/lru"
)

// hitsFigure plots each policy's hit ratio against cache size. Like real traffic, the workload
// mixes hot keys, one-time keys and shifts in popularity.
func hitsFigure() (string, error) {
	load := mixedWorkload()
	sizes := []int{250, 500, 1000, 2000, 4000, 8000, 16_000}
	best := plot.Series{Name: "optimal (Belady)"}
	for _, size := range sizes {
		best.X = append(best.X, float64(size))
		best.Y = append(best.Y, 100*float64(testkit.Belady(load, size))/float64(len(load)))
	}
	lines := []plot.Series{best}
	for _, p := range []lru.Policy{lru.Adaptive, lru.S3FIFO, lru.SIEVE, lru.LRU, lru.LFU} {
		s := plot.Series{Name: p.String()}
		for _, size := range sizes {
			cache, err := lru.New[uint64, struct{}](size, lru.WithPolicy(p), lru.WithStats(),
				lru.WithHasher(func(key uint64) uint64 { return hash64.Mix(key, 1) })) // deterministic across runs
			if err != nil {
				return "", err
			}
			for _, key := range load {
				cache.GetOrSet(key, struct{}{})
			}
			s.X = append(s.X, float64(size))
			s.Y = append(s.Y, 100*cache.Stats().HitRatio())
		}
		lines = append(lines, s)
	}
	return plot.SVG("Hit ratio by policy on a mixed workload",
		plot.Axis{Label: "entries", Min: 250, Max: 16_000, Log: true, Ticks: []float64{250, 500, 1000, 2000, 4000, 8000, 16_000}, Format: "%.0f"},
		plot.Axis{Label: "% hits", Min: 0, Max: 80, Ticks: []float64{0, 20, 40, 60, 80}, Format: "%.0f"}, lines), nil
}

// mixedWorkload returns 400,000 Zipf-distributed requests for 50,000 keys, during which the hot set
// shifts three times. Every 20,000 requests, it inserts a scan of 3,000 one-time keys.
func mixedWorkload() (load []uint64) {
	rank := testkit.Zipf(1, 0.9, 50_000)
	for i := range uint64(400_000) {
		load = append(load, (rank()+i/100_000*5000)%50_000)
		if i%20_000 == 0 {
			for k := range uint64(3000) {
				load = append(load, 1_000_000+i*1000+k)
			}
		}
	}
	return load
}
