// Package tlog provides transparency logs: append-only Merkle trees with the inclusion and
// consistency proofs of RFC 9162 (Certificate Transparency), which can be published as static
// files in the layout of c2sp.org/tlog-tiles.
//
//	var log tlog.Log
//	log.Append(entry)
//	root, size := log.Root(), log.Size() // sign them together
//	proof, err := log.Inclusion(0, size)
//	err = tlog.VerifyInclusion(root, size, 0, tlog.LeafHash(entry), proof)
//
// Most callers need [Log], [VerifyInclusion], [VerifyConsistency], [OpenAppender] and [OpenTiles].
//
//   - [Log]: all hashes in memory; one writer, and any number of readers without a lock
//   - [View]: an immutable snapshot of a Log
//   - [Frontier]: a compact range: the root from 32*log2(n) bytes, and no proofs; one goroutine
//   - [Appender]: extends a published log; one goroutine
//   - [Tiles]: reads and verifies a published log; safe for concurrent use
//   - [Checkpoint]: the text that a log signs, and the only published file that changes
//
// A verifier needs a trusted root and the size that belongs to it. To detect a split view,
// readers compare the roots that they have received. The checksum of a stored Log does not
// detect forgery, so compare its root with a trusted one too.
//
// A proof with a changed bit, or a hash too few or too many, is refused. Verifying takes no
// memory and at most 2*log2(size) hashes, or 64 for each index of a batch. The length of a proof
// reveals something about the position of the entry and the size of the log.
//
// The tree, its subtrees, the proofs and the files are specified in
// https://github.com/distkit/distkit/blob/main/docs/formats.md.
package tlog
