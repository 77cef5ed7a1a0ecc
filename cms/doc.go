// Package cms counts how often keys occur, in fixed memory. A count is never below the true
// count, and rarely much above it.
//
//	requests, err := cms.New(0.001, 0.01)  // errors rarely exceed 0.1 % of all additions
//	requests.AddString("GET /")
//	n := requests.CountString("GET /")
//
//	type        question                              memory
//	Sketch      how often was this key added?         53 KiB for New(0.001, 0.01)
//	Concurrent  the same, with many goroutines        the same
//	Sharded     the same, if queries are rare         a Sketch for each processor
//	TopK        which k keys were added most often?   23 KiB and the keys for NewTopK(100)
//	Trending    which k keys are most frequent now?   39 KiB and the keys for NewTrending(100, d)
//	Window      how often was this key added lately?  a Sketch for each pane of time
//
// Use a map instead if all keys fit into memory, or if counts must be exact. To test
// whether a key was seen, use package bloom. To count different keys, use package hll.
//
// A [TopK] also finds the hot keys of a cluster: those whose Count-Error exceeds what
// one node should serve. Read them from all their owners, because the virtual nodes of
// package ring do not spread a single key.
//
// # Hashes
//
// Add hashes its key with XXH64. AddHash takes a hash that you have already, such as
// distkit.Hash(key), so that you hash a key once for several structures. This package
// mixes the hash again. So the bounds also hold for a shard whose keys were selected by
// bits of the same hash, and you can pass integer ids to AddHash.
//
// # Concurrency
//
// Any number of goroutines may query a value while none changes it. Many goroutines may
// change a [Concurrent] or a [Sharded].
//
// # Accuracy
//
// A [Sketch] has depth rows of width counters. The probability that a count exceeds the
// truth by more than e/width times the total is at most e^-depth (Cormode and
// Muthukrishnan 2005). Conservative sketches (Estan and Varghese 2002) have about half
// the mean error. A full counter stays full and never wraps.
//
// The bounds of a [TopK] are certain, also after merges. They are narrower for a stream
// with a few very frequent keys. The bounds of a [Trending] are certain apart from
// rounding, by a factor of 1e-10. A [Window] has the bounds of a Sketch with the same
// additions. It covers its duration and up to one pane more.
//
// # Format
//
// An image is the encoded form of a value. It has the common envelope of distkit, which the
// page docs/formats.md describes. All numbers are little-endian, and the last 8 bytes are
// the XXH64 of the bytes before them. A [Sketch]:
//
//	offset  size  field
//	0       2     0xD1 0x6B
//	2       1     16: cms.Sketch
//	3       1     1: version
//	4       1     flags: 1 conservative, 2 counters of 64 bits
//	5       1     0
//	6       1     4: parameters
//	7       1     6: the counters begin at a multiple of 2^6
//	8       8     w: counters a row, 1 to 2^32
//	16      8     d: rows, 1 to 16
//	24      8     total
//	32      8     check value of the secret, 0 without one
//	40      8     4wd, or 8wd
//	48      16    zero
//	64      ..    counters, row after row
//	..      8     XXH64
//
// Let x = Mix(hash) with the salt of this package, M(x) = (x ^ x>>32) *
// 0xd6e8feb86659fd93, and g = M(M(x)) ^ M(M(x))>>32 | 1. In row i, a key uses the
// counter floor(r*w / 2^64), where r is x rotated left by 13i bits, plus i*g.
//
// A [TopK] has kind 17, version 0, alignment 0, and the flag 1 if counters have 64
// bits. Its parameters are k, counters a row, items, MinCount, total and check value.
// Its payload is the counters of four rows, then the items, the largest first and equal
// ones by hash. An item consists of the hash (8 bytes), the count, the error and the
// length of the key (uvarints), and the key.
//
// A [Trending] has kind 18, version 0, alignment 3 and no flags. Its parameters are k,
// counters a row, items, half-life in nanoseconds, landmark in half-lives since the
// Unix epoch, time of the newest addition in Unix nanoseconds, MinScore, total and
// check value. An addition at time t weighs 2^(t/half-life - landmark). Counters and
// scores are sums of weights, as float64. The payload is like that of a TopK, but the
// count and the error of an item have 8 bytes each.
//
// A [Window] has kind 19, version 0, alignment 3, and the flag 1 if counters have 64
// bits. Its parameters are w, d, panes, window in nanoseconds, newest pane and check
// value. Panes are ceil(window/(panes-1)) nanoseconds long and are numbered since the
// Unix epoch. Pane p has slot p mod panes. The payload is the total of each slot (8
// bytes) and then the counters, row after row, with those of all slots side by side.
// Slots that have expired at the time of the newest pane are zero. An empty Window has
// 0 as its newest pane.
//
// # Stability
//
// Every later release reads the images of all types that this one writes, and counts a
// key in the same counters.
//
// # Security
//
// XXH64 has no key and is easy to invert. Anybody who chooses the keys can raise the count
// of another key, but never lower it, and can make a TopK list a key that is not frequent.
// Use WithSecret if untrusted clients choose the keys. Large weights are cheap for an
// attacker: AddN(key, 1<<63) is a single addition. A flood of different keys raises all
// counters evenly, which ErrorBound and the Error of items show.
//
// Anybody who chooses the times of additions can spoil later results. After a single
// addition far in the future, everything else in a [Trending] counts for nothing until that
// time, and a [Window] does not expire old counts. So limit the times that untrusted
// clients send. No time causes a panic or a long computation.
//
// Decoding allocates no more than its input justifies, and returns either a valid
// sketch or an error. But a checksum detects damage and not forgery, so authenticate
// images from untrusted sources.
package cms
