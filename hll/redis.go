package hll

import (
	"math/bits"

	"github.com/distkit/distkit/internal/codec"
	"github.com/distkit/distkit/internal/nocopy"
)

// Redis counts different keys like Redis itself, with the same string, hash, registers
// and estimator. Decode the string that GET returns for a key of PFADD, or that a dump
// contains. An encoding of this type is that string, not an envelope of distkit.
//
// To write a result back, SET it to a second key, and PFMERGE that key into the first
// one. A SET of the first key would lose its time to live, and the keys that other
// clients have added in the meantime.
//
// A Redis takes 16 KiB from its first key on, and has an error of 0.81 %. If Redis does
// not need to read the counts, use a [Sketch]. It is nearly exact for small sets, and
// supports other hashes and a secret. The hash of Redis is public, MurmurHash64A with a
// known seed. So untrusted clients can choose keys that do not count, or that count for
// millions.
//
// Any number of goroutines may query a Redis while none changes it. The zero Redis is
// empty and ready for use.
type Redis struct {
	nocopy.Guard // makes encoders refuse a copy
	redis
}

// redis holds the fields of a Redis.
type redis struct {
	// A dense sketch of precision 14 with the registers in the order of Redis, which
	// takes the index from the low bits of the hash and counts zeros from the low end.
	// Without registers it is empty.
	s sketch
}

const (
	redisPrecision = 14
	redisRegisters = 1 << redisPrecision
	redisSeed      = 0xadc83b19
)

// NewRedis returns an empty Redis.
func NewRedis() *Redis { return new(Redis) }

// Add adds key like PFADD, and reports whether that changed r.
func (r *Redis) Add(key []byte) bool { return r.add(murmur64A(key, redisSeed)) }

// AddString is like Add for a string key.
func (r *Redis) AddString(key string) bool { return r.add(murmur64A(key, redisSeed)) }

func (r *Redis) add(h uint64) bool {
	if len(r.s.regs) == 0 {
		r.s = redisSketch(zeros(r.s.regs, redisRegisters))
	}
	const q = 64 - redisPrecision
	i := h & (redisRegisters - 1)
	v := uint8(bits.TrailingZeros64(h>>redisPrecision|1<<q)) + 1
	if v <= r.s.regs[i] {
		return false
	}
	r.s.raise(i, v)
	return true
}

// redisSketch returns a Sketch with these registers. Its sums are out of date.
func redisSketch(regs []uint8) sketch {
	return sketch{p: redisPrecision, regs: regs, stale: true}
}

// Estimate returns the estimated number of different keys, the result of PFCOUNT. It
// does not modify r.
func (r *Redis) Estimate() uint64 { return r.s.Estimate() }

// Bounds returns an interval around Estimate. See [Sketch.Bounds].
func (r *Redis) Bounds(sigmas float64) (lower, upper uint64) { return r.s.Bounds(sigmas) }

// IsEmpty reports whether no key was added.
func (r *Redis) IsEmpty() bool { return len(r.s.regs) == 0 }

// Merge adds all keys of other to r, like PFMERGE. A nil other gives [ErrIncompatible].
func (r *Redis) Merge(other *Redis) error {
	switch {
	case other == nil:
		return codec.Incompatible("hll", "merge with a nil Redis")
	case other.IsEmpty():
		return nil
	case r.IsEmpty():
		r.s = redisSketch(zeros(r.s.regs, redisRegisters))
	}
	r.s.mergeRegisters(&other.s)
	return nil
}

// Clone returns an independent copy of r.
func (r *Redis) Clone() *Redis { return &Redis{redis: redis{r.s.clone()}} }

// Equal reports whether r and other have the same registers. If so, their estimates and
// encodings are equal.
func (r *Redis) Equal(other *Redis) bool { return other != nil && r.s.equal(&other.s) }

// Reset removes all keys. r keeps its memory for the next keys.
func (r *Redis) Reset() { r.s = sketch{regs: r.s.regs[:0]} }

// SizeBytes returns the memory that r uses: 16 KiB, or nothing if it never had a key.
func (r *Redis) SizeBytes() int { return r.s.SizeBytes() }

// murmur64A is MurmurHash64A, little-endian (Appleby, public domain).
func murmur64A[K string | []byte](key K, seed uint64) uint64 {
	const m, shift = 0xc6a4a7935bd1e995, 47
	h := seed ^ uint64(len(key))*m
	for ; len(key) >= 8; key = key[8:] {
		k := uint64(key[0]) | uint64(key[1])<<8 | uint64(key[2])<<16 | uint64(key[3])<<24 |
			uint64(key[4])<<32 | uint64(key[5])<<40 | uint64(key[6])<<48 | uint64(key[7])<<56
		k *= m
		k ^= k >> shift
		h = (h ^ k*m) * m
	}
	if len(key) > 0 {
		for i := range len(key) {
			h ^= uint64(key[i]) << (8 * i)
		}
		h *= m
	}
	h ^= h >> shift
	h *= m
	return h ^ h>>shift
}
