package lru

import (
	"flag"
	"math"
	"runtime"
	"testing"

	"github.com/distkit/distkit/bench/bar"
	"github.com/distkit/distkit/lru"
	"github.com/stretchr/testify/assert"
)

func init() {
	flag.StringVar(&Traces, "traces", Traces, "`directory` of recorded traces; default: $DISTKIT_LRU_TRACES")
}

// readTrace reads a recorded trace. It skips the test if Traces is unset, and fails it if the trace
// cannot be read.
func readTrace(t *testing.T, read func() ([]uint64, error)) []uint64 {
	t.Helper()
	if Traces == "" {
		t.Skip("no trace directory; set -traces or DISTKIT_LRU_TRACES")
	}
	keys, err := read()
	if err != nil {
		t.Fatal(err)
	}
	return keys
}

// policyHitRatio replays a trace, inserting each key that misses, and returns the hit ratio in
// percent.
func policyHitRatio(p lru.Policy, capacity int, keys []uint64) float64 {
	c := bar.Must(lru.New[uint64, struct{}](capacity, lru.WithPolicy(p), lru.WithStats()))
	for _, k := range keys {
		c.GetOrSet(k, struct{}{})
	}
	return 100 * c.Stats().HitRatio()
}

// LRU must reproduce the hit ratios that Megiddo and Modha published for the OLTP trace.
func TestPublishedLRU(t *testing.T) {
	keys := readTrace(t, oltp)
	if len(keys) != 914_145 {
		t.Fatalf("%d requests, want 914145", len(keys))
	}
	for _, published := range []struct {
		capacity int
		want     float64
	}{{1000, 32.83}, {2000, 42.47}, {5000, 53.65}, {10_000, 60.70}, {15_000, 64.63}} {
		got := policyHitRatio(lru.LRU, published.capacity, keys)
		t.Logf("OLTP, LRU, capacity %d: %.2f%%, published %.2f%%", published.capacity, got, published.want)
		if math.Abs(got-published.want) > 0.005+1e-9 {
			t.Errorf("capacity %d: %.3f%%, want %.2f%%", published.capacity, got, published.want)
		}
	}
}

// LRU's hit ratio on the Corda trace is one third at any capacity, because half the keys are
// requested once and the other half twice in quick succession.
func TestCordaLRU(t *testing.T) {
	keys := readTrace(t, corda)
	for _, capacity := range []int{90, 904, 4523, 22_617} {
		if got := policyHitRatio(lru.LRU, capacity, keys); math.Abs(got-33.33) > 0.01 {
			t.Errorf("capacity %d: %.3f%%, want 33.33%%", capacity, got)
		}
	}
}

// The expected hit ratios come from simple simulators of each policy, at capacities of 0.1%, 1%,
// 10% and 25% of the distinct keys. Random may differ by half a percentage point, because its
// simulator used different random numbers.
func TestPoliciesOnTraces(t *testing.T) {
	for name, trace := range map[string]struct {
		keys     []uint64
		distinct int
		want     map[lru.Policy][4]float64
	}{
		"oltp": {readTrace(t, oltp), 186_880, map[lru.Policy][4]float64{
			lru.LRU:    {13.72, 41.63, 66.52, 73.27},
			lru.FIFO:   {12.89, 36.59, 63.34, 70.69},
			lru.LIFO:   {4.96, 17.54, 36.51, 45.23},
			lru.MRU:    {0.09, 0.84, 8.45, 21.15},
			lru.LFU:    {4.62, 17.64, 44.56, 64.23},
			lru.Random: {11.4, 36.1, 62.4, 70.6},
			lru.SIEVE:  {8.97, 40.29, 66.66, 73.72},
			lru.S3FIFO: {17.70, 46.46, 67.78, 73.68},
		}},
		"w106": {readTrace(t, w106), 275_171, map[lru.Policy][4]float64{
			lru.LRU:    {68.35, 79.79, 91.77, 93.59},
			lru.LFU:    {45.52, 62.22, 87.13, 90.61},
			lru.SIEVE:  {66.43, 80.45, 91.64, 93.50},
			lru.S3FIFO: {66.79, 81.25, 92.17, 93.39},
		}},
	} {
		for p, want := range trace.want {
			for i, divisor := range []int{1000, 100, 10, 4} {
				margin := 0.006
				switch p {
				case lru.Random:
					margin = 0.5
				case lru.S3FIFO: // its ghost queue confuses keys with the same 32-bit hash
					margin = 0.02
				}
				if got := policyHitRatio(p, trace.distinct/divisor, trace.keys); math.Abs(got-want[i]) > margin {
					t.Errorf("%s, %v, capacity %d: %.2f%%, want %.2f%%", name, p, trace.distinct/divisor, got, want[i])
				}
			}
		}
	}
}

// Sharding and deferred hit recording must lower the hit ratio by at most half a percentage point.
func TestConcurrentOnTraces(t *testing.T) {
	for name, trace := range map[string]struct {
		keys     []uint64
		distinct int
	}{"oltp": {readTrace(t, oltp), 186_880}, "w106": {readTrace(t, w106), 275_171}} {
		for _, p := range []lru.Policy{lru.S3FIFO, lru.Adaptive} {
			for _, divisor := range []int{100, 10, 4} {
				c := bar.Must(lru.NewConcurrent[uint64, struct{}](trace.distinct/divisor, lru.WithPolicy(p), lru.WithStats(), lru.WithShards(8)))
				for _, k := range trace.keys {
					c.GetOrSet(k, struct{}{})
				}
				got, want := 100*c.Stats().HitRatio(), policyHitRatio(p, trace.distinct/divisor, trace.keys)
				t.Logf("%s, %v, capacity %d: Concurrent %.2f%%, Cache %.2f%%", name, p, trace.distinct/divisor, got, want)
				if got < want-0.5 {
					t.Errorf("%s, %v, capacity %d: Concurrent %.2f%%, Cache %.2f%%", name, p, trace.distinct/divisor, got, want)
				}
			}
		}
	}
}

// With default options, the hit ratio for any CPU count must be within two percentage points of the
// ratio for two CPUs.
func TestHitRatioOnTracesAcrossCPUCounts(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(0))
	for name, read := range map[string]func() ([]uint64, error){"oltp": oltp, "w106": w106, "corda": corda} {
		keys := readTrace(t, read)
		for _, size := range []struct {
			capacity int
			weight   uint32 // 0 means no weigher
		}{{64e6, 1e6}, {64e6, 100e3}, {64e6, 2000}, {2e9, 1e6}, {1000, 0}, {20_000, 0}, {70_000, 0}} {
			var opts []lru.Option
			if size.weight > 0 {
				opts = append(opts, lru.WithWeigher(func(uint64, struct{}) uint32 { return size.weight }))
			}
			var ratios []float64
			for _, cpus := range []int{2, 1, 16, 64, 192} {
				runtime.GOMAXPROCS(cpus)
				c := bar.Must(lru.NewConcurrent[uint64, struct{}](size.capacity, append(opts, lru.WithStats())...))
				runtime.GOMAXPROCS(2)
				for _, k := range keys {
					c.GetOrSet(k, struct{}{})
				}
				ratios = append(ratios, 100*c.Stats().HitRatio())
				assert.InDelta(t, ratios[0], ratios[len(ratios)-1], 2, "%s, %+v, %d CPUs", name, size, cpus)
			}
			t.Logf("%s, %+v: %.1f", name, size, ratios)
		}
	}
}
