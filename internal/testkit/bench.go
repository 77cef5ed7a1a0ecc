package testkit

import (
	"math/rand/v2"
	"strconv"
	"testing"
)

// Keys returns n different keys such as "user:1000042". Those of two calls differ if their ranges of
// numbers do, which begin at first.
func Keys(first, n int) []string {
	keys := make([]string, n)
	for i := range keys {
		keys[i] = "user:" + strconv.Itoa(1_000_000+first+i)
	}
	return keys
}

// SkewedKeys returns a stream of n of the first distinct Keys, with the skew of Zipf's law.
func SkewedKeys(n, distinct int) []string {
	all := Keys(0, distinct)
	next := Zipf(1, 1, uint64(distinct))
	keys := make([]string, n)
	for i := range keys {
		keys[i] = all[next()]
	}
	return keys
}

// PerKey measures f with the keys in turn.
func PerKey[T any](b *testing.B, keys []string, f func(key string) T) {
	b.ReportAllocs()
	for i := 0; b.Loop(); i++ {
		if i == len(keys) {
			i = 0
		}
		f(keys[i])
	}
}

// PerKeyParallel is PerKey on as many goroutines as -cpu says. Each begins at another key.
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
