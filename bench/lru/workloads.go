package lru

import (
	"errors"
	"fmt"
	"io/fs"

	"github.com/distkit/distkit/internal/dev/testkit"
)

// workload is a sequence of cache requests. Keys are numbered consecutively from 0.
type workload struct {
	name     string
	keys     []int32
	distinct int
	recorded bool // a real trace, as opposed to a generated one
}

func newWorkload(name string, keys []uint64) workload {
	l := workload{name: name, keys: make([]int32, len(keys))}
	number := make(map[uint64]int32, len(keys)/4)
	for i, k := range keys {
		n, ok := number[k]
		if !ok {
			n = int32(len(number))
			number[k] = n
		}
		l.keys[i] = n
	}
	l.distinct = len(number)
	return l
}

// recordedWorkloads reads the traces in the Traces directory, which may hold any subset of them.
func recordedWorkloads() (workloads []workload, err error) {
	for _, trace := range allTraces() {
		keys, err := trace.read()
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return nil, err
		}
		l := newWorkload(trace.name, keys)
		l.recorded = true
		workloads = append(workloads, l)
		if trace.name == "corda" {
			workloads = append(workloads, newWorkload("corda, then loop", concat(keys, loop(1_000_000, 1000))))
		}
	}
	if len(workloads) == 0 {
		return nil, fmt.Errorf("trace directory %q has no traces; see bench/lru/README.md", Traces)
	}
	return workloads, nil
}

// syntheticWorkloads returns generated workloads of about n requests each. Their names are accurate
// only if n is at least 100,000.
func syntheticWorkloads(n int) []workload {
	return []workload{
		newWorkload("zipf 1.0", zipf(1, 1, n, n/5)),
		newWorkload("zipf 0.8", zipf(2, 0.8, n, n/5)),
		newWorkload("loop", loop(n, n/100)),
		newWorkload("scans among zipf 0.9", withScans(zipf(3, 0.9, n/2, n/20), n/100)),
		newWorkload("zipf 1.0 that shifts", shifting(4, n)),
		newWorkload("used again soon, then loop", concat(cordaLike(n/2), loop(n/2, n/200))),
		newWorkload("phases", phases(n)),
		newWorkload("two sizes of loops and zipf", concat(loop(n/4, n/80), zipf(5, 0.9, n/4, n/40), loop(n/4, n/400), zipf(6, 0.9, n/4, n/40))),
		newWorkload("what freezes SIEVE", sieveWorstCase(n)),
	}
}

func zipf(seed uint64, s float64, n, keys int) []uint64 {
	rank := testkit.Zipf(seed, s, uint64(keys))
	requests := make([]uint64, n)
	for i := range requests {
		requests[i] = rank()
	}
	return requests
}

func loop(n, length int) []uint64 {
	requests := make([]uint64, n)
	for i := range requests {
		requests[i] = uint64(i % length)
	}
	return requests
}

// withScans inserts a scan of length one-time keys after every length requests.
func withScans(requests []uint64, length int) (mixed []uint64) {
	once := uint64(1 << 40)
	for i, k := range requests {
		mixed = append(mixed, k)
		if i%length == length-1 {
			for range length {
				once++
				mixed = append(mixed, once)
			}
		}
	}
	return mixed
}

// shifting returns Zipf-distributed requests with a changing hot set. After every 10% of the
// requests, the key range shifts by 25% of its width.
func shifting(seed uint64, n int) []uint64 {
	requests := zipf(seed, 1, n, n/25)
	for i := range requests {
		requests[i] += uint64(i / (n / 10) * (n / 100))
	}
	return requests
}

// cordaLike repeats the pattern A, B, A with fresh keys each time. As on the Corda trace, any cache
// that admits new keys has a hit ratio of one third.
func cordaLike(n int) []uint64 {
	requests := make([]uint64, n)
	for i := range requests {
		requests[i] = uint64(i / 3 * 2)
		if i%3 == 1 {
			requests[i]++
		}
	}
	return requests
}

// sieveWorstCase first requests 1% of its keys five times each. It then requests each remaining key
// twice, 200 new keys apart. The pattern is from github.com/cacheMon/NSDI24-SIEVE#6.
func sieveWorstCase(n int) (requests []uint64) {
	hot := n / 200
	for i := range 5 * hot {
		requests = append(requests, uint64(i%hot))
	}
	for i := range 99 * hot {
		requests = append(requests, uint64(hot+i))
		if i >= 200 {
			requests = append(requests, uint64(hot+i-200))
		}
	}
	return requests
}

// phases concatenates five access patterns: Zipf, a loop, short-term reuse, Zipf with scans, and a
// shorter loop.
func phases(n int) []uint64 {
	return concat(zipf(7, 0.9, n/5, n/100), loop(n/5, n/200), cordaLike(n/5), withScans(zipf(8, 1, n/10, n/200), n/400), loop(n/5, n/1000))
}

// concat joins request sequences, remapping their keys so that no two parts share any.
func concat(parts ...[]uint64) (all []uint64) {
	for i, part := range parts {
		for _, k := range part {
			all = append(all, k<<8|uint64(i))
		}
	}
	return all
}

// capacityFractions lists the cache sizes to compare, as fractions of the distinct keys.
var capacityFractions = []float64{0.001, 0.01, 0.05, 0.10, 0.25, 0.50}

const minCapacity = 10 // in smaller caches, the hit ratio depends mostly on chance

func (l workload) describe() string {
	return fmt.Sprintf("%s (%s / %s)", l.name, abbreviate(len(l.keys)), abbreviate(l.distinct))
}

func abbreviate(n int) string {
	switch {
	case n >= 1e6:
		return fmt.Sprintf("%.2gM", float64(n)/1e6)
	case n >= 1e3:
		return fmt.Sprintf("%.3gk", float64(n)/1e3)
	}
	return fmt.Sprint(n)
}
