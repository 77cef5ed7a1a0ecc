// Package hll estimates cardinality, the number of distinct keys, in fixed memory, with HyperLogLog
// and ExaLogLog. The sketches of several servers, hours or pages can be merged, and no key is
// counted twice.
//
//	visitors, err := hll.New(14) // 16 KiB, errors of about 0.8 %
//	visitors.AddString("alice")
//	n := visitors.Estimate()
//
// Most callers need [New], [Sketch.AddString], [Sketch.Estimate], [Sketch.Merge] and
// [Sketch.MarshalBinary].
//
//	type        bytes at 0.8 %   special feature
//	Sketch      16,384           stored in 12 KiB, nearly exact for small sets
//	ExaLogLog    8,192           half the memory, a larger range of precisions
//	Concurrent  16,384           for many goroutines at once
//	Window      16,384 a pane    the keys of the last hour, or of another duration
//	Redis       16,384           reads and writes the strings of PFADD
//
// With m registers, the relative standard error is 1.039/sqrt(m) for a Sketch and 0.344/sqrt(m) for
// an ExaLogLog. With WithMartingale it is 0.833/sqrt(m) and 0.306/sqrt(m). This holds over the
// whole range, and estimates have no bias. Small sets are stored as tokens, and their counts have
// an error of 5e-5. [Intersect] estimates the overlap of two sets.
//
// Add hashes its key with XXH64, so use [WithSecret] if untrusted clients choose the keys. AddHash
// takes a hash that you have already, such as distkit.Hash(key), or an integer id. It mixes the
// hash again, so it also works for a shard whose keys were selected by bits of the same hash.
//
// Any number of goroutines may query a value while none changes it. Only a [Concurrent] may be
// changed by several at once.
//
// Recipes, including how processes share sketches, are in
// https://github.com/distkit/distkit/blob/main/docs/hll.md, and the encodings in
// https://github.com/distkit/distkit/blob/main/docs/formats.md.
package hll
