// Package bloom provides Bloom filters for approximate set membership: split-block (as in Parquet),
// classic, counting, scalable and rotating ones, and static binary fuse filters. There are no false
// negatives, and false positives come at a rate that you choose.
//
//	seen, err := bloom.New(1_000_000, 0.01) // for a million keys, with 1 % false positives
//	isNew := seen.AddString("user:42")
//	known := seen.ContainsString("user:42")
//
// Most callers need [New], [Filter.AddString], [Filter.ContainsString], [Filter.WriteTo] and
// [Filter.ReadFrom].
//
//	type        bits a key at 1 %, 0.1 %   cache lines   special feature
//	Filter      10.5  16.9                 1             batches, merges, folding, Parquet
//	Concurrent  10.5  16.9                 1             a Filter for many goroutines
//	View        10.5  16.9                 1             a Filter over bytes, read-only
//	Classic      9.6  14.4                 up to k       smallest to which you can add keys, rates to 1e-10
//	Static       7.9  11.3                 3             smallest, built once from all keys
//	Counting    45.8  78.1                 1             can remove keys
//	Scalable    28    42                   1 a layer     grows without limit; bits on average
//	Rotating    18.4  28.8                 3             keeps the last n keys; a window takes 24.7 and 39.4
//
// Add hashes its key with XXH64, so use [WithSecret] if untrusted clients choose the keys. AddHash
// takes a hash that you have already, such as distkit.Hash(key), or an integer id. It mixes the
// hash again, so it also works for a shard whose keys were selected by bits of the same hash.
//
// Any number of goroutines may query a filter while none changes it. Only a [Concurrent] may be
// changed by several at once.
//
// Recipes and measured rates are in https://github.com/distkit/distkit/blob/main/docs/bloom.md, and
// the encodings in https://github.com/distkit/distkit/blob/main/docs/formats.md.
package bloom
