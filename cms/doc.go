// Package cms estimates the frequencies of keys in fixed memory with count-min sketches, and finds
// heavy hitters (top-k). A count is never below the true count, and rarely much above it.
//
//	top, err := cms.NewTopK(100)
//	top.AddString("GET /")
//	for item := range top.Items() {
//		fmt.Println(item.Key, item.Count) // too high by at most item.Error
//	}
//
// Most callers need [NewTopK], [TopK.AddString] and [TopK.Items], or [New] and
// [Sketch.CountString].
//
//	type        question                              memory
//	Sketch      how often was this key added?         53 KiB for New(0.001, 0.01)
//	Concurrent  the same, with many goroutines        the same
//	Sharded     the same, if queries are rare         a Sketch for each processor
//	TopK        which k keys were added most often?   23 KiB and the keys for NewTopK(100)
//	Trending    which k keys are most frequent now?   39 KiB and the keys for NewTrending(100, d)
//	Window      how often was this key added lately?  a Sketch for each pane of time
//
// A [Sketch] has depth rows of width counters. The probability that a count exceeds the truth by
// more than e/width times the total is at most e^-depth (Cormode and Muthukrishnan 2005).
// Conservative sketches (Estan and Varghese 2002) have about half the mean error. A full counter
// stays full and never wraps.
//
// The bounds of a [TopK] are certain, also after merges. They are narrower for a stream with a few
// very frequent keys. The bounds of a [Trending] are certain apart from rounding, by a factor of
// 1e-10. A [Window] has the bounds of a Sketch with the same additions. It covers its duration and
// up to one pane more.
//
// Add hashes its key with XXH64, so use [WithSecret] if untrusted clients choose the keys. AddHash
// takes a hash that you have already, such as distkit.Hash(key), or an integer id. It mixes the
// hash again, so it also works for a shard whose keys were selected by bits of the same hash.
//
// Any number of goroutines may query a value while none changes it. Only a [Concurrent] or a
// [Sharded] may be changed by several at once.
//
// Recipes and measured errors are in https://github.com/distkit/distkit/blob/main/docs/cms.md, and
// the encodings in https://github.com/distkit/distkit/blob/main/docs/formats.md.
package cms
