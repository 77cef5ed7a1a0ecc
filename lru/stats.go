package lru

import (
	"fmt"
	"math"
	"time"

	"github.com/distkit/distkit/lru/internal/cache"
)

// Stats contains cache statistics. Counters accumulate from the creation of the cache.
type Stats struct {
	Hits, Misses uint64 // lookups, such as Get; requires WithStats
	Inserts      uint64 // new keys added
	Evictions    uint64 // entries removed to make room, by Resize or by Evict
	Expirations  uint64 // entries removed because they had expired
	Rejections   uint64 // Set calls that returned false
	// GhostHits counts inserts of recently evicted keys, which would have been hits at about twice
	// the capacity. S3FIFO counts them; Adaptive estimates them from a sample and requires
	// WithStats.
	GhostHits uint64
	// Sampled counts accesses to sampled keys, under Adaptive with WithStats. SampledHits counts
	// how many would be hits at 0.25, 0.5, 1, 2 and 4 times the capacity. See HitRatioAt.
	Sampled     uint64
	SampledHits [5]uint64

	// Loader and Store calls. ErrNotFound counts as an error in a Concurrent, but not in a Backed.
	Loads      uint64        // finished loads
	LoadErrors uint64        // loads that returned an error
	LoadTime   time.Duration // total time spent loading; requires WithStats
	Timeouts   uint64        // loads and store writes that timed out; also counted as errors

	// Backed caches only.
	Dirty      uint64 // keys that are not saved yet
	SaveErrors uint64 // failed writes to the Store, per key and attempt
	Refreshes  uint64 // background refreshes started, per key
	// StaleAnswers counts stale values served by Get and GetMany under StaleIfError. Most also
	// count as hits, so monitor this counter rather than the hit ratio to detect an outage.
	StaleAnswers uint64
}

// HitRatio returns the fraction of lookups that were hits, or 0 if there were no lookups.
func (s Stats) HitRatio() float64 {
	if s.Hits+s.Misses == 0 {
		return 0
	}
	return float64(s.Hits) / float64(s.Hits+s.Misses)
}

// HitRatioAt estimates the hit ratio at size times the current capacity, for size in [0.25, 4]. It
// returns false if size is out of range or no key has been sampled. Sampling requires [Adaptive]
// and [WithStats].
//
// A miss counts only if the key is then set. For a stable workload, the estimate is accurate to
// within 0.1. It tends to be low for small sizes, where Adaptive might choose a different window.
// The simulation ignores weights, so large values that are rarely reused can cause larger errors.
// It also ignores expiration, so frequent Expire calls or redislru invalidations inflate the estimate
// for larger sizes.
func (s Stats) HitRatioAt(size float64) (ratio float64, ok bool) {
	sizes := &cache.Sizes
	if s.Sampled == 0 || !(size >= sizes[0] && size <= sizes[len(sizes)-1]) {
		return 0, false
	}

	at := math.Log2(size) - math.Log2(sizes[0]) // a fractional index, since the sizes double
	k := min(int(at), len(sizes)-2)
	sampled := func(k int) float64 { return float64(s.SampledHits[k]) / float64(s.Sampled) }
	ratio = sampled(k) + (at-float64(k))*(sampled(k+1)-sampled(k))

	// Correct for sampling bias, assuming that the gap between the real and sampled hit ratios is
	// the same at every size.
	ratio += s.HitRatio() - sampled(cache.SameSize)
	return min(max(ratio, 0), 1), true
}

// Event describes a completed [Store] or loader call; see [WithObserver].
type Event struct {
	// Method is "Load", "LoadAll", "Save", "SaveAll" or "Delete". It is "Load" for LoadWithTTL and
	// GetOrLoad too. With WriteBehind, "SaveAll" includes the deletions in its batch.
	Method   string
	Keys     int // number of keys in the call
	Duration time.Duration
	// Err is nil if the call succeeded. It wraps ErrNotFound if Load found no value, ErrTimeout
	// after a timeout, and a *PanicError after a panic.
	Err        error
	Background bool // true for a refresh, a retry of stale keys or a write-behind save
}

// Reason tells the [WithOnEvict] callback why an entry was removed.
type Reason uint8

const (
	Capacity Reason = iota // evicted to make room, by Resize or by Evict
	Expired                // its TTL elapsed, or Expire was called
	Deleted                // by Delete, DeleteFunc or Update
	Replaced               // overwritten, even if the new value was rejected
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
