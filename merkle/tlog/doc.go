// Package tlog implements transparency logs: append-only Merkle trees with RFC 9162 (Certificate
// Transparency) inclusion and consistency proofs. A log can be published as static files in the
// c2sp.org/tlog-tiles layout.
//
//	var log tlog.Log
//	log.Append(entry)
//	root, size := log.Root(), log.Size() // sign them together
//	proof, err := log.Inclusion(0, size)
//	err = tlog.VerifyInclusion(root, size, 0, tlog.LeafHash(entry), proof)
//
// Most callers need [Log], [VerifyInclusion], [VerifyConsistency], [OpenAppender] and [OpenTiles].
//
//   - [Log] keeps all hashes in memory. It allows one writer alongside lock-free readers.
//   - [View] is an immutable snapshot of a Log.
//   - [Frontier] is a compact range, which computes the root from 32*log2(n) bytes but cannot
//     generate proofs. It is not safe for concurrent use.
//   - [Appender] extends a published log. It is not safe for concurrent use.
//   - [Tiles] reads and verifies a published log. It is safe for concurrent use.
//   - [Checkpoint] is the text that a log signs. The files that it covers never change.
//
// A verifier needs a trusted root and the matching size. To detect a split view, clients must
// compare roots with each other. A serialized Log's checksum does not detect tampering, so check
// its root against a trusted one as well.
//
// Leaves and inner nodes are hashed with different prefixes, so roots differ from those of a plain
// SHA-256 tree without domain separation. They also differ from OpenZeppelin's.
//
// Verification rejects any modified, truncated or extended proof. It needs no extra memory and
// computes at most 2*log2(size) hashes, or 64 per index for a batch. A proof's length leaks
// information about the entry's position and the log size.
//
// The tree, its subtrees, the proofs and the files are specified in
// https://github.com/distkit/distkit/blob/main/docs/formats.md.
package tlog
