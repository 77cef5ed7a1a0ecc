// Package blob verifies the chunks of a large file against a SHA-256 Merkle tree as they arrive,
// in any order and from untrusted peers. Its roots are those of RFC 9162 or, with [WithProfile],
// of BitTorrent v2. [FSVerityDigest] computes the digest of Linux's fs-verity.
//
//	b, err := blob.New() // the publisher
//	_, err = b.ReadFrom(file)
//	d := b.Sum()
//	v, err := blob.NewVerifier(d)            // the receiver, who trusts d
//	proof, err := b.ProofFor(chunk, v.Known) // the sender
//	err = v.Verify(chunk, data, proof)
//
// Most callers need [New], [Blob.Sum], [Blob.ProofFor], [NewVerifier] and [Verifier.Verify].
//
//   - [Blob]: hashes a file and makes proofs; one writer, or any number of readers
//   - [Descriptor]: all that a receiver must trust: 80 bytes, or the 32 of its ID
//   - [Verifier]: checks chunks and lists the missing ones; safe for concurrent use
//
// Trust descriptors, not roots, and never take the size from a peer: a root does not commit to
// the size. The size fixes the depth of every chunk, which is all that tells leaves from nodes in
// BitTorrent v2.
//
// A Verifier keeps nothing of data or a proof in which any bit was changed, so its memory is
// bounded by the chunks that it has accepted. A refused peer may itself have been misled.
//
// For a file that comes whole from one source, plain SHA-256 is enough. BLAKE3 trees and bao,
// which other packages offer, are faster in assembly.
//
// The tree, proofs and descriptors are specified in
// https://github.com/distkit/distkit/blob/main/docs/formats.md.
package blob
