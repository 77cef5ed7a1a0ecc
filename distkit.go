// Package distkit is the root of a library of distributed-systems primitives: the
// parts that every team rebuilds when one machine is not enough. Each is a small
// package that you embed in your program, without another process to run. This
// package has the hash functions that they share.
//
// # Packages
//
//   - [github.com/distkit/distkit/ratelimit]: token buckets (GCRA) and windows, for HTTP, gRPC and Redis
//   - [github.com/distkit/distkit/lru]: caches with TTLs, singleflight and stale-while-revalidate; coherence
//     through Redis
//   - [github.com/distkit/distkit/ring]: consistent, rendezvous, Maglev and jump hashing
//   - [github.com/distkit/distkit/bloom]: Bloom filters
//   - [github.com/distkit/distkit/cms]: count-min sketches and heavy hitters
//   - [github.com/distkit/distkit/hll]: cardinality estimation with HyperLogLog
//   - [github.com/distkit/distkit/quorum]: strict and sloppy quorums, hinted handoff, and gossip membership
//   - [github.com/distkit/distkit/vclock]: vector clocks, dotted version vectors and hybrid logical clocks
//   - [github.com/distkit/distkit/merkle]: anti-entropy, transparency logs and sparse Merkle trees
//
// The command examples/dynamo combines them. It runs a replicated store, kills one of its
// nodes, and checks that no acknowledged write was lost.
//
// # One hash
//
// The structures share one 64-bit hash of a key, [Hash]. Compute it once and pass it
// to every method named ...Hash. Each structure mixes it again with a salt of its
// own. So a filter keeps its error rate even if it gets only the keys of one shard of
// a ring.
//
// For integer ids use [HashInteger], or [Secret.HashInteger] with a secret. The methods of
// bloom, cms and hll also accept any other 64-bit value that differs for different keys. A
// ring does not: it uses the hash as a position, and all small integers are close together
// there. Its OwnerInteger hashes the id itself.
//
// # Keys chosen by untrusted clients
//
// The hash has no secret key, and a seed would not replace one. If untrusted clients choose
// the keys, they can choose keys that collide. To prevent that, give the structures a
// secret with their option WithSecret, and hash with [Secret].
//
// # Rules of all packages
//
// Constructors return errors that contain the parameter and its value. An option that
// does not apply to a constructor is an error. The zero value of a type works like a
// nil map: you can query it and decode into it, but a change that needs parameters
// panics with a message that names the constructor. Encodings are canonical,
// versioned, checksummed and safe to decode, and [the formats] describe them byte by
// byte. Methods that depend on time have a variant named ...At, which takes the time
// from the caller.
//
// [the formats]: https://github.com/distkit/distkit/blob/main/docs/formats.md
package distkit

import (
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"strings"

	"github.com/distkit/distkit/internal/hash64"
	"golang.org/x/exp/constraints"
)

// Hash returns the hash of key that every method named ...Hash expects: XXH64 with seed
// 0. Compute it once and pass it to all structures that see the key. It is the same in
// all processes and releases, and on all machines. It has no secret key: if untrusted
// clients choose the keys, use [Secret].
func Hash(key []byte) uint64 { return hash64.Bytes(key) }

// HashString returns Hash([]byte(key)) without copying key.
func HashString(key string) uint64 { return hash64.String(key) }

// HashInteger returns the hash of an integer id, which is the hash of the 8 little-endian
// bytes of uint64(id), in less than half the time of [Hash].
func HashInteger[I constraints.Integer](id I) uint64 { return hash64.Integer(id) }

// Secret is a key for hashing: 16 bytes that only your processes know. You can pass it to
// every option WithSecret. Its methods return the hashes that the ...Hash methods of a
// structure with this secret expect. fmt and log/slog hide it, except where Go does not let
// them call its methods: in an unexported field, with the verbs %p and %w, and in a struct
// that a slog.JSONHandler logs. Encoders such as encoding/json write its bytes, so that you
// can store a configuration.
type Secret [16]byte

// ParseSecret returns the secret that s gives as 32 hexadecimal digits, such as the output of
// "openssl rand -hex 16". It ignores white space around them. Its errors do not contain s.
func ParseSecret(s string) (Secret, error) {
	var secret Secret
	s = strings.TrimSpace(s)
	if len(s) != hex.EncodedLen(len(secret)) {
		return Secret{}, fmt.Errorf("distkit: secret has %d bytes of text, want 32 hexadecimal digits", len(s))
	}
	if _, err := hex.Decode(secret[:], []byte(s)); err != nil {
		return Secret{}, errors.New("distkit: secret has a character other than 0-9, a-f and A-F, want 32 hexadecimal digits")
	}
	return secret, nil
}

const hidden = "distkit.Secret(hidden)"

// Format writes "distkit.Secret(hidden)" for every verb.
func (s Secret) Format(f fmt.State, _ rune) { _, _ = io.WriteString(f, hidden) }

// LogValue returns "distkit.Secret(hidden)".
func (s Secret) LogValue() slog.Value { return slog.StringValue(hidden) }

// Hash returns the SipHash-2-4 of key under s.
func (s Secret) Hash(key []byte) uint64 { return hash64.Sip((*[16]byte)(&s), key) }

// HashString returns s.Hash([]byte(key)) without copying key.
func (s Secret) HashString(key string) uint64 { return hash64.SipString((*[16]byte)(&s), key) }

// HashInteger returns the hash of an integer id under s, which is s.Hash of its 8
// little-endian bytes. Convert an id of another type with uint64(id).
func (s Secret) HashInteger(id uint64) uint64 {
	var b [8]byte
	binary.LittleEndian.PutUint64(b[:], id)
	return s.Hash(b[:])
}
