package lru

import "github.com/distkit/distkit/lru/internal/cache"

// Policy is an eviction policy: the rule by which a full cache chooses the entry to
// evict.
//
// All policies take constant time per call; for SIEVE, S3FIFO and Adaptive that is an average over
// many calls. Get counts as an access under all of them. A Set of an existing key counts as one under
// LRU, MRU, LFU and Adaptive, and only replaces the value under the others.
//
// In every release, LRU, FIFO, LIFO, MRU, LFU, SIEVE and S3FIFO evict exactly the entries that their
// definitions name. Later releases may choose other entries under Random, and better ones under
// Adaptive.
type Policy uint8

const (
	// LRU evicts the least recently used entry: the one whose last Get or Set is
	// the oldest. It is the default of Cache.
	LRU Policy = iota
	// FIFO evicts the entry that was inserted first. A new value of a key does not count as
	// an insertion.
	FIFO
	// LIFO evicts the entry that was inserted last. Some texts say LIFO and mean MRU.
	LIFO
	// MRU evicts the most recently used entry, which suits loops over more keys than
	// the cache holds.
	MRU
	// LFU evicts the entry with the fewest hits since its insertion, and among several the
	// least recently used. It never ages: entries that were popular once stay. It costs 4
	// more bytes per entry (Shah, Mitra and Matani 2010).
	LFU
	// Random evicts any entry, each with the same probability. It costs 8 more bytes per
	// entry.
	Random
	// SIEVE goes through the entries in a circle and evicts the first one without a hit since
	// its last visit (Zhang et al., NSDI 2024). A hit only sets a bit. SIEVE can freeze: if
	// every key is used twice in quick succession, old entries may fill the cache for ever,
	// and its hit ratio is near 0. It costs 1 more byte per entry.
	SIEVE
	// S3FIFO evicts the oldest new entry with less than two hits. Entries with two hits, and those
	// that were requested again soon after their eviction, may fill nine tenths of the cache. Above
	// that, the oldest of them without a recent hit is evicted (Yang et al., SOSP 2023). A hit adds
	// to a count of 2 bits. It costs 1 more byte per entry, and up to 14 for the evicted keys that
	// it remembers.
	S3FIFO
	// Adaptive keeps the most recently used entries, the most frequently used ones, or those
	// used more than once. It picks the rule that scores the most hits in small shadow
	// caches, which see a sample of the keys. Technically it is W-TinyLFU (Einziger et al.
	// 2018) with a window of all the capacity, a hundredth or a quarter. It has the highest
	// hit ratio if you do not know your workload, or if it changes, and is never much below
	// LRU. It costs 8 to 17 more bytes per entry, and up to 40 KB for each cache, or for
	// each shard of a Concurrent.
	Adaptive
)

// String returns the name of p, as in "LRU".
func (p Policy) String() string { return cache.Policy(p).String() }
