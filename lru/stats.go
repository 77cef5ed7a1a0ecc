package lru

import (
	"fmt"
	"math"
	"time"

	"github.com/distkit/distkit/lru/internal/cache"
)

// Stats holds the counts of a cache since it was made.
type Stats struct {
	Hits, Misses uint64 // calls that found a value or none, such as Get; only with WithStats
	Inserts      uint64 // entries with a new key
	Evictions    uint64 // entries removed to make room, by Resize or by Evict
	Expirations  uint64 // entries removed because they had expired
	Rejections   uint64 // calls of Set that returned false
	// GhostHits counts inserts of keys that were evicted shortly before: in a cache of about
	// twice the size they would have been hits. S3FIFO counts them; Adaptive estimates them
	// from a sample, only with WithStats.
	GhostHits uint64
	// Sampled counts the uses of a sample of the keys, under Adaptive with WithStats.
	// SampledHits counts how many of them would be hits at a quarter, half, one, two and four
	// times the capacity. See HitRatioAt.
	Sampled     uint64
	SampledHits [5]uint64

	// Calls of GetOrLoad's function, or of the Store of a Backed. ErrNotFound does not count
	// as an error.
	Loads      uint64        // finished loads
	LoadErrors uint64        // loads that returned an error
	LoadTime   time.Duration // total duration of the loads; only with WithStats
	Timeouts   uint64        // loads and, in a Backed, writes that timed out; they also count as errors

	// Only in a Backed.
	Dirty      uint64 // keys that are not saved yet
	SaveErrors uint64 // failed writes to the Store, counted for each key and attempt
	Refreshes  uint64 // loads started in the background, counted for each key
	// StaleAnswers counts the expired values that Get and GetMany have returned because of
	// StaleIfError. Most of them count as hits too, so watch this number, not the hit ratio, to
	// notice an outage.
	StaleAnswers uint64
}

// HitRatio returns the share of hits, or 0 before the first Get.
func (s Stats) HitRatio() float64 {
	if s.Hits+s.Misses == 0 {
		return 0
	}
	return float64(s.Hits) / float64(s.Hits+s.Misses)
}

// HitRatioAt estimates the hit ratio of a cache whose capacity is size times as large, 0.25
// <= size <= 4, under Adaptive with WithStats. It returns false without Adaptive or
// WithStats, for any other size, or before a key was sampled. A Get that misses counts only
// if a Set of the key follows. The estimate is within 0.1 of the truth if the workload
// stays similar. For small sizes it is rather too low than too high, because a cache of
// that size may choose a better mode.
func (s Stats) HitRatioAt(size float64) (ratio float64, ok bool) {
	sizes := &cache.Sizes
	if s.Sampled == 0 || !(size >= sizes[0] && size <= sizes[len(sizes)-1]) {
		return 0, false
	}

	at := math.Log2(size) - math.Log2(sizes[0]) // an index, because each size is twice the one before
	k := min(int(at), len(sizes)-2)
	sampled := func(k int) float64 { return float64(s.SampledHits[k]) / float64(s.Sampled) }
	ratio = sampled(k) + (at-float64(k))*(sampled(k+1)-sampled(k))

	// The sample may have more or fewer hits than all keys have. Assume the same
	// difference at all sizes.
	ratio += s.HitRatio() - sampled(cache.SameSize)
	return min(max(ratio, 0), 1), true
}

// Event describes a finished call of a Store, or of the function of GetOrLoad; see [WithObserver].
type Event struct {
	// Method is "Load", "LoadAll", "Save", "SaveAll" or "Delete". It is "Load" for LoadWithTTL and
	// GetOrLoad too. With WriteBehind, "SaveAll" includes the deletions in its batch.
	Method   string
	Keys     int // how many keys the call was for
	Duration time.Duration
	// Err is nil if the call succeeded. It wraps ErrNotFound if Load found no value, ErrTimeout
	// after a timeout, and a *PanicError after a panic.
	Err        error
	Background bool // it was a refresh or a write-behind save
}

// Reason tells the function of WithOnEvict why an entry was removed.
type Reason uint8

const (
	Capacity Reason = iota // evicted to make room, by Resize or by Evict
	Expired                // its TTL has ended, or Expire has ended it
	Deleted                // by Delete, DeleteFunc or Update
	Replaced               // by a new value of its key, even if the cache refused that value
	Cleared                // by Clear or ReadFrom
)

// String returns the name of r, as in "capacity".
func (r Reason) String() string {
	switch r {
	case Capacity:
		return "capacity"
	case Expired:
		return "expired"
	case Deleted:
		return "deleted"
	case Replaced:
		return "replaced"
	case Cleared:
		return "cleared"
	}
	return fmt.Sprintf("Reason(%d)", uint8(r))
}
