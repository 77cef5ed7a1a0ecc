package testkit

import (
	"math/bits"
	"slices"
)

// Belady returns the hit count of an optimal cache, which is an upper bound for any eviction
// policy. The optimal cache evicts the key whose next request is furthest in the future, even if
// that is the key just requested (Belady, "A study of replacement algorithms for a virtual-storage
// computer", 1966). The simulation uses a few words of memory per request.
func Belady[K comparable](keys []K, capacity int) (hits int) {
	next, nextByKey := make([]int, len(keys)), map[K]int{}
	for i := len(keys) - 1; i >= 0; i-- {
		next[i] = nextByKey[keys[i]] // 0 if the key is never requested again
		nextByKey[keys[i]] = i
	}
	cached, n := newTimeSet(len(keys)), 0 // each cached key is represented by its next request's index
	for i := range keys {
		if cached.has(i) {
			hits++
			cached.remove(i)
			n--
		}
		if next[i] == 0 {
			continue
		}
		cached.add(next[i])
		n++
		if n > capacity {
			cached.remove(cached.latest())
			n--
		}
	}
	return hits
}

// timeSet is a set of request indexes, stored as a hierarchical bitmap. Level 0 has one bit per
// index, and each higher level has one bit per nonzero word in the level below.
type timeSet [][]uint64

func newTimeSet(n int) (t timeSet) {
	for {
		n = (n + 63) / 64
		t = append(t, make([]uint64, n))
		if n <= 1 {
			return t
		}
	}
}

func (t timeSet) has(i int) bool { return t[0][i/64]>>(i%64)&1 == 1 }

func (t timeSet) add(i int) {
	for _, words := range t {
		words[i/64] |= 1 << (i % 64)
		i /= 64
	}
}

func (t timeSet) remove(i int) {
	for _, words := range t {
		words[i/64] &^= 1 << (i % 64)
		i /= 64
		if words[i] != 0 {
			return
		}
	}
}

// latest returns the largest index. The set must not be empty.
func (t timeSet) latest() (i int) {
	for _, level := range slices.Backward(t) {
		i = 64*i + bits.Len64(level[i]) - 1
	}
	return i
}
