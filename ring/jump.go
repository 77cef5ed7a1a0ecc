package ring

import (
	"math"
	"math/bits"

	"github.com/distkit/distkit/internal/hash64"
)

// Jump returns the bucket of h, from 0 to buckets-1. It returns -1 unless 1 <= buckets
// <= 2^31-1. It implements the jump consistent hash of Lamping and Veach (2014) and
// agrees with other implementations. Balance is perfect, and from n to n+1 buckets,
// keys move only to the new one. It needs no memory and takes O(log buckets) time. h is
// a hash of the key, such as distkit.Hash, or distkit.HashInteger for an integer id. Jump
// does not mix it again, so do not pass the id itself.
//
// You can add and remove buckets only at the end: if server 3 of 10 fails, Jump cannot
// leave it out. So use it for shards with fixed numbers that have replicas. For servers
// that join and leave, use a [Ring], [Rendezvous] or [Maglev].
func Jump(h uint64, buckets int) int {
	if buckets < 1 || int64(buckets) > math.MaxInt32 {
		return -1
	}
	// The paper compares the integer part of next with buckets. That gives the same
	// result, but the branch, which the CPU cannot predict, would have to wait for it.

	b, limit := int64(0), float64(buckets)
	for {
		h = h*2862933555777941757 + 1
		next := float64(b+1) * (float64(1<<31) / float64(int64(h>>33)+1))
		if next >= limit {
			return int(b)
		}
		b = int64(next)
	}
}

// JumpBack returns the bucket of h, from 0 to buckets-1. It returns -1 unless 1 <=
// buckets <= 2^31-1. It implements JumpBackHash (Ertl 2024, arXiv 2403.18682). It has
// the properties of [Jump], buckets at the end only, but takes constant expected time
// and uses only integers. Its buckets differ from those of Jump. h is a hash of the key, or
// any other 64-bit value that differs for different keys, such as an integer id.
func JumpBack(h uint64, buckets int) int {
	if buckets < 1 || int64(buckets) > math.MaxInt32 {
		return -1
	}
	// The powers of two below buckets divide them into intervals [p, 2p). The bits of a
	// first random word select the intervals into which the key jumped as the number of
	// buckets grew. The highest one has the key's bucket. If the drawn bucket does not
	// exist yet, draw again, or go back to a lower interval.
	n := uint32(buckets)
	state := h + golden
	word := hash64.Mix(state, 0)
	mask := uint32(1)<<bits.Len32(n-1) - 1
	for jumps := (uint32(word) ^ uint32(word>>32)) & mask; jumps != 0; {
		low := uint32(1) << (bits.Len32(jumps) - 1)
		half := bits.OnesCount32(jumps) & 1 << 5 // either half is independent of jumps
		if b := low + uint32(word>>half)&(low-1); b < n {
			return int(b)
		}
		b := jumpBackOn(&state, low, n)
		if b >= 0 {
			return b
		}
		jumps ^= low
	}
	return 0
}

// jumpBackOn draws numbers from [0, 2 low) until it gets a bucket in [low, n), and
// returns it. It returns -1 for a number below low, which means that the key was not in
// that interval with n buckets.
func jumpBackOn(state *uint64, low, n uint32) int {
	for {
		*state += golden
		word := hash64.Mix(*state, 0)
		for range 2 {
			b := uint32(word) & (2*low - 1)
			if b < low {
				return -1
			}
			if b < n {
				return int(b)
			}
			word >>= 32
		}
	}
}
