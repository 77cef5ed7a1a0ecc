package testkit

import (
	"math/rand/v2"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
)

// Keys returns n distinct keys, such as "user:1000042", numbered consecutively from first. Calls
// with disjoint ranges return disjoint keys.
func Keys(first, n int) []string {
	keys := make([]string, n)
	for i := range keys {
		keys[i] = "user:" + strconv.Itoa(1_000_000+first+i)
	}
	return keys
}

// SkewedKeys returns n keys drawn from Keys(0, distinct) with a Zipf distribution.
func SkewedKeys(n, distinct int) []string {
	all := Keys(0, distinct)
	next := Zipf(1, 1, uint64(distinct))
	keys := make([]string, n)
	for i := range keys {
		keys[i] = all[next()]
	}
	return keys
}

// PerKey benchmarks f, cycling through the keys.
func PerKey[T any](b *testing.B, keys []string, f func(key string) T) {
	b.ReportAllocs()
	for i := 0; b.Loop(); i++ {
		if i == len(keys) {
			i = 0
		}
		f(keys[i])
	}
}

// PerKeyParallel is like [PerKey], but uses b.RunParallel. Each goroutine starts at a random key.
func PerKeyParallel[T any](b *testing.B, keys []string, f func(key string) T) {
	b.ReportAllocs()
	b.ResetTimer()
	b.RunParallel(func(pb *testing.PB) {
		for i := rand.IntN(len(keys)); pb.Next(); i++ {
			if i == len(keys) {
				i = 0
			}
			f(keys[i])
		}
	})
	b.StopTimer()
}

// PerGoroutine benchmarks f on exactly n goroutines, whatever GOMAXPROCS is, and passes it the goroutine's index.
func PerGoroutine(b *testing.B, n int, f func(goroutine int)) {
	var started atomic.Int64
	var wg sync.WaitGroup
	b.ReportAllocs()
	b.ResetTimer()
	for g := range n {
		wg.Go(func() {
			for started.Add(1) <= int64(b.N) {
				f(g)
			}
		})
	}
	wg.Wait()
	b.StopTimer()
}
