// Package hash64 implements distkit's key hashing. Each key has one 64-bit hash, which structures
// remix before use.
//
// # One hash, many structures
//
// Keys are hashed with XXH64 and seed 0 ([Bytes], [String], [Key], [Integer]). The hash is exposed
// as distkit.Hash, so the value that selects a ring node may also feed that node's filters and
// sketches. These must not use its bits directly: hashes on one shard have bits in common, which
// would make a blocked Bloom filter report every key as present. Each structure therefore applies
// [Mix] with its own salt. Mix is a bijection with full avalanche, so it decorrelates structures
// from each other and from the shard function without losing information. It also lets callers pass
// any unique 64-bit value, such as an integer ID.
//
// # Untrusted keys
//
// XXH64 is unkeyed. A secret seed does not help, because XXH64 is invertible and has
// seed-independent collisions. For untrusted keys, structures use SipHash-2-4 with a secret ([Sip],
// [SipString], [Sip128]). Encodings store the secret's [Check] value, never the secret.
//
// # Reduction
//
// [Reduce] maps a hash to a range by multiplication, which uses the high bits. Secondary choices,
// such as a fingerprint or a bit within a block, use the low bits. [Probe] derives a sequence of
// positions from one mixed word.
package hash64
