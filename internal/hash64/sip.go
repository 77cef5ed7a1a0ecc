package hash64

import (
	"encoding/binary"
	"math/bits"
)

// Sip returns the SipHash-2-4 of b under secret, whose two key words are read
// as little-endian (Aumasson and Bernstein 2012). It is a pseudo-random function:
// without the secret nobody can find a key for a given hash.
func Sip(secret *[16]byte, b []byte) uint64 { return SipString(secret, view(b)) }

// SipString returns Sip(secret, []byte(k)) without copying k.
func SipString(secret *[16]byte, k string) uint64 {
	v0, v1, v2, v3 := absorb(secret, k, 0)
	v2 ^= 0xff
	for range 4 {
		v0, v1, v2, v3 = round(v0, v1, v2, v3)
	}
	return v0 ^ v1 ^ v2 ^ v3
}

// Sip128 returns the 128-bit SipHash-2-4 of b under secret, lo first as in the
// reference implementation's output. Neither half equals the result of Sip.
func Sip128(secret *[16]byte, b []byte) (lo, hi uint64) {
	v0, v1, v2, v3 := absorb(secret, view(b), 0xee)
	v2 ^= 0xee
	for range 4 {
		v0, v1, v2, v3 = round(v0, v1, v2, v3)
	}
	lo = v0 ^ v1 ^ v2 ^ v3
	v1 ^= 0xdd
	for range 4 {
		v0, v1, v2, v3 = round(v0, v1, v2, v3)
	}
	return lo, v0 ^ v1 ^ v2 ^ v3
}

// Check returns the check value that an encoding contains instead of the secret: the
// SipHash of a constant under the secret. With it a decoder finds out whether the
// encoding was made with another secret. Check returns 0 for nil, which means no secret.
func Check(secret *[16]byte) uint64 {
	if secret == nil {
		return 0
	}
	return SipString(secret, "distkit secret check")
}

// absorb processes the whole key. The state is four values and not a struct, so that
// it stays in registers: a key of 16 bytes takes 15 ns instead of 23.
func absorb(secret *[16]byte, k string, tweak uint64) (v0, v1, v2, v3 uint64) {
	k0, k1 := binary.LittleEndian.Uint64(secret[:]), binary.LittleEndian.Uint64(secret[8:])
	v0, v1, v2, v3 = k0^0x736f6d6570736575, k1^0x646f72616e646f6d^tweak, k0^0x6c7967656e657261, k1^0x7465646279746573
	last := uint64(len(k)) << 56
	for len(k) >= 8 {
		m := word(k)
		v0, v1, v2, v3 = round(v0, v1, v2, v3^m)
		v0, v1, v2, v3 = round(v0, v1, v2, v3)
		v0 ^= m
		k = k[8:]
	}
	for i := range len(k) {
		last |= uint64(k[i]) << (8 * i)
	}
	v0, v1, v2, v3 = round(v0, v1, v2, v3^last)
	v0, v1, v2, v3 = round(v0, v1, v2, v3)
	return v0 ^ last, v1, v2, v3
}

func round(v0, v1, v2, v3 uint64) (_, _, _, _ uint64) {
	v0 += v1
	v2 += v3
	v1 = bits.RotateLeft64(v1, 13) ^ v0
	v3 = bits.RotateLeft64(v3, 16) ^ v2
	v0 = bits.RotateLeft64(v0, 32)
	v2 += v1
	v0 += v3
	v1 = bits.RotateLeft64(v1, 17) ^ v2
	v3 = bits.RotateLeft64(v3, 21) ^ v0
	return v0, v1, bits.RotateLeft64(v2, 32), v3
}

// word reads eight bytes, little-endian; the compiler makes one load of it.
func word(k string) uint64 {
	_ = k[7]
	return uint64(k[0]) | uint64(k[1])<<8 | uint64(k[2])<<16 | uint64(k[3])<<24 |
		uint64(k[4])<<32 | uint64(k[5])<<40 | uint64(k[6])<<48 | uint64(k[7])<<56
}
