package ratelimit

import (
	"hash/maphash"

	"github.com/distkit/distkit/internal/hash64"
)

// hasher turns a key into the hash that represents it in a table, which is never 0. It uses
// maphash, or SipHash if there is a secret. XXH64 would not be safe, with or without a seed: some
// keys collide under every seed, and a client that sends such a key could spend the limit of
// another one.
type hasher struct {
	seed   maphash.Seed
	secret *[16]byte // nil without WithSecret
	remix  uint64    // mixed into the hashes that callers pass
}

func newHasher(secret *[16]byte) hasher {
	h := hasher{seed: maphash.MakeSeed(), secret: secret}
	if secret != nil {
		h.remix = hash64.SipString(secret, "ratelimit: hashes of the caller")
	} else {
		h.remix = maphash.String(h.seed, "ratelimit: hashes of the caller")
	}
	return h
}

func (h *hasher) bytes(key []byte) uint64 {
	if h.secret != nil {
		return nonzero(hash64.Sip(h.secret, key))
	}
	return nonzero(maphash.Bytes(h.seed, key))
}

func (h *hasher) string(key string) uint64 {
	if h.secret != nil {
		return nonzero(hash64.SipString(h.secret, key))
	}
	return nonzero(maphash.String(h.seed, key))
}

// hash mixes x again, so that x need not be uniform and nobody can choose the group of a key.
func (h *hasher) hash(x uint64) uint64 { return nonzero(hash64.Mix(x^h.remix, hash64.SaltLimit)) }

// nonzero avoids the hash 0, which marks an empty slot.
func nonzero(h uint64) uint64 { return max(1, h) }
