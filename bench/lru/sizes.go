package lru

import (
	"fmt"
	"math"
	"math/rand/v2"

	"github.com/distkit/distkit/bench/bar"
	"github.com/distkit/distkit/lru"
	"github.com/maypok86/otter/v2"
)

// sizedWorkload is a workload whose value sizes are log-normal with a median of 4 kB. Its capacity
// is in bytes.
type sizedWorkload struct {
	workload
	sigma    float64
	sizes    []uint32 // by key
	capacity int
	oneOff   uint32 // if nonzero, the size of a value that is stored but never read
}

// oneOffInterval is the number of requests per one-off value.
const oneOffInterval = 100

// withSizes assigns a size to each key in l, and sets the capacity to the given fraction of the
// total size.
func withSizes(l workload, sigma, fraction float64) sizedWorkload {
	r := rand.New(rand.NewPCG(1, 2))
	sizes := make([]uint32, l.distinct)
	total := 0.0
	for key := range sizes {
		sizes[key] = uint32(max(1, 4000*math.Exp(sigma*r.NormFloat64())))
		total += float64(sizes[key])
	}
	return sizedWorkload{workload: l, sigma: sigma, sizes: sizes, capacity: int(fraction * total)}
}

// withOneOffs assigns a size to each key in l, and adds one-off values of the given size.
func withOneOffs(l workload, size uint32, capacity int) sizedWorkload {
	s := withSizes(l, 1, 0)
	s.oneOff = size
	s.capacity = capacity
	return s
}

func weighSize(_ uint64, size uint32) uint32 { return size }

// hitRatios replays the workload, inserting each key that misses. It returns the percentages of
// requests and of requested bytes that hit, formatted as a table cell.
func (s sizedWorkload) hitRatios(get func(uint64) (uint32, bool), set func(key uint64, size uint32)) string {
	var hits, hitBytes, bytes float64
	for i, key := range s.keys {
		if s.oneOff > 0 && i%oneOffInterval == 0 {
			set(spreadKey(uint64(s.distinct+i)), s.oneOff)
		}
		bytes += float64(s.sizes[key])
		if _, had := get(spreadKey(uint64(key))); had {
			hits++
			hitBytes += float64(s.sizes[key])
		} else {
			set(spreadKey(uint64(key)), s.sizes[key])
		}
	}
	return fmt.Sprintf("%.1f / %.1f", 100*hits/float64(len(s.keys)), 100*hitBytes/bytes)
}

func (s sizedWorkload) concurrent(opts ...lru.Option) string {
	c := bar.Must(lru.NewConcurrent[uint64, uint32](s.capacity, append(opts, lru.WithWeigher(weighSize))...))
	return s.hitRatios(c.Get, func(key uint64, size uint32) { c.Set(key, size) })
}

func (s sizedWorkload) otter() string {
	c := bar.Must(otter.New(&otter.Options[uint64, uint32]{MaximumWeight: uint64(s.capacity), Weigher: weighSize, Executor: func(f func()) { f() }}))
	defer c.StopAllGoroutines()
	return s.hitRatios(c.GetIfPresent, func(key uint64, size uint32) {
		c.Set(key, size)
		c.CleanUp()
	})
}

// sizedWorkloads returns the workloads of sizesTable, including recorded ones if Traces is set.
func sizedWorkloads() (sized []sizedWorkload) {
	workloads := []workload{newWorkload("zipf 0.8", zipf(2, 0.8, 200_000, 40_000)), newWorkload("loop", loop(200_000, 2000))}
	fractions := map[string]float64{"zipf 0.8": 0.01, "loop": 0.5, "oltp": 0.005, "w106": 0.01, "corda": 0.01}
	if Traces != "" {
		workloads = append(bar.Must(recordedWorkloads()), workloads...)
	}
	for _, l := range workloads {
		if fraction, ok := fractions[l.name]; ok {
			sized = append(sized, withSizes(l, 1, fraction), withSizes(l, 2, fraction))
			sized = append(sized, withOneOffs(l, 1e6, 32e6), withOneOffs(l, 5e6, 32e6))
		}
	}
	return sized
}

var sizesTable = bar.Table{Name: "hits in percent of requests / bytes, with log-normal sizes whose median is 4 kB", Rows: func() [][]string {
	megabytes := func(n int) string { return fmt.Sprintf("%.1f MB", float64(n)/1e6) }
	oneShard := lru.WithShards(1)
	table := [][]string{{"load", "sigma", "one-off values", "capacity", "Concurrent", "one shard", "LRU", "otter"}}
	for _, s := range sizedWorkloads() {
		oneOffs := "none"
		if s.oneOff > 0 {
			oneOffs = megabytes(int(s.oneOff))
		}
		table = append(table, []string{
			s.describe(), fmt.Sprint(s.sigma), oneOffs, megabytes(s.capacity),
			s.concurrent(), s.concurrent(oneShard), s.concurrent(oneShard, lru.WithPolicy(lru.LRU)), s.otter(),
		})
	}
	return table
}}
