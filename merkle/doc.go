// Package merkle does anti-entropy between replicas. A Merkle tree of additive fingerprints
// summarizes any range of the ring in O(log n) time, and set reconciliation with a rateless IBLT
// (invertible Bloom lookup table) finds the rows that differ, often in one round trip.
//
//	t, err := merkle.NewTree()
//	t.PutString("user:42", version) // with each write
//	s, err := t.Initiate()          // the other replica calls Respond
//	diffs, err := merkle.SyncAll(conn, s)
//
// Most callers need [NewTree], [Tree.PutString], [Tree.Initiate], [Tree.Respond] and [SyncAll].
//
//   - [Tree]: positions and versions of a replica's rows, with O(1) snapshots
//   - [Session]: one side of a reconciliation, without I/O; only the initiator learns the differences
//   - [Diff]: a position at which the replicas differ
//   - [Summary]: 24 bytes that depend only on the entries of a Range, not on the shape of the tree
//   - [Hash]: a SHA-256 hash, for the subpackages
//
// A Tree stores positions, not keys: distkit.Hash of the key or, with [WithSecret],
// distkit.Secret.Hash. Index your rows by (position, key), as Cassandra does by token, and fetch
// all rows of a position together. Use WithSecret if the ring has a secret, and [WithSumSecret]
// if it has none. A mismatch selects the wrong rows without an error.
//
// Only one goroutine may use a Tree while it changes. Any number may read a [Tree.Snapshot].
//
// Sums are not cryptographic commitments, so the replicas must trust each other and, without a
// secret, every writer. For proofs that need no trust, use merkle/tlog (logs), merkle/smt (maps)
// or merkle/blob (files).
//
// The stored tree is specified in
// https://github.com/distkit/distkit/blob/main/docs/formats.md.
package merkle
