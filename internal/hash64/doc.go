// Package hash64 is the hashing core of all distkit packages. A key has one 64-bit
// hash, and every structure that uses it mixes it again in its own way.
//
// # One hash, many structures
//
// A key is hashed once, by XXH64 with seed 0 ([Bytes], [String], [Key], [Integer]). The
// hash is public (distkit.Hash), and several structures use it: a ring selects a node
// by it, and on that node a filter, a sketch or a counter gets the same hash. They must
// not use its bits directly. On a node that a ring or a shard function selected, some
// bits of all hashes are the same, and a blocked Bloom filter that used them would
// report every key as present. So every structure first applies [Mix] with a salt of
// its own. Mix is a bijection with full avalanche: it loses no information, and it
// makes structures independent of each other and of the shard function. Callers may
// also pass any other 64-bit value that differs for different keys, such as an integer
// id.
//
// # Keys chosen by untrusted clients
//
// XXH64 has no key, and a secret seed does not replace one: some keys collide under
// every seed, and XXH64 can be inverted. If untrusted clients choose the keys,
// structures hash them with SipHash-2-4 under a secret ([Sip], [SipString], [Sip128]).
// Encodings contain the [Check] value of the secret, never the secret.
//
// # Reduction
//
// [Reduce] uses the high bits of a hash, by a multiplication. Choices within the
// selected part, such as a bit in a block or a fingerprint, use the low bits. [Probe]
// yields a sequence of positions from one mixed word.
package hash64
