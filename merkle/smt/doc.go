// Package smt provides a sparse Merkle tree: an authenticated map whose SHA-256 root commits to
// its keys and values, with proofs of membership and non-membership. Use it for state that others
// check key by key, such as balances or revocations.
//
//	var m smt.Map
//	m.Set(key, value)
//	root, proof := m.Root(), m.Prove(key)
//	err := proof.VerifyPresent(root, key, value)
//
// Most callers need [Map.Set], [Map.Root], [Map.Prove], [Proof.VerifyPresent] and
// [Proof.VerifyAbsent].
//
//   - [Map]: the tree in memory, with O(1) snapshots that Diff compares
//   - [StoredMap]: the tree in your database, read and written by pages
//   - [Proof]: shows that a key has a value, or is absent
//
// Only one goroutine at a time may use a StoredMap, or a Map that changes. Any number may use
// the snapshots of a Map meanwhile.
//
// A proof has exactly one encoding, and does not verify if any bit was changed. Decoding and
// verifying are bounded by the 256 levels; an attacker who chooses keys lengthens a path by k
// levels with 2^k hashes. The all-zero root is that of the empty map, so do not take an unset
// root for it. Roots hide nothing: a guess of a key and its value can be checked against the
// proof of a neighbor.
//
// The tree, proofs and pages, and their compatibility with celestiaorg/smt and ics23, are specified
// in https://github.com/distkit/distkit/blob/main/docs/formats.md.
package smt
