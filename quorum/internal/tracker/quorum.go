// Package tracker counts replica responses, decides when they form a quorum, and picks the next
// replica to call. It uses no goroutines, locks or clocks, and identifies replicas by index. A
// [Tracker] handles one key, and a [Batch] handles many.
//
// Package quorum has additional tests for it in coordinator_model_test.go and batch_test.go.
package tracker

import (
	"math/bits"

	"github.com/distkit/distkit/quorum/expr"
)

// MaxOwners is the maximum number of owners per key. A set of owners is a uint64 in which bit i
// represents owner i.
const MaxOwners = 64

// Quorum defines which subsets of a key's owners are sufficient.
type Quorum struct {
	Count     int        // minimum number of owners
	Rule      *expr.Rule // additional condition for zone levels and quorum systems, or nil
	Bits      []uint8    // each owner's bit in Rule, or nil if owner i is bit i
	Primaries int        // minimum number of owners that respond directly, not via a fallback
}

// met reports whether the owners in set form a quorum. direct is the subset that responded directly
// rather than through a fallback.
func (q *Quorum) met(set, direct uint64) bool {
	return bits.OnesCount64(set) >= q.Count && bits.OnesCount64(direct) >= q.Primaries && (q.Rule == nil || q.meetsRule(set))
}

func (q *Quorum) meetsRule(set uint64) bool {
	if q.Bits != nil {
		var mapped uint64
		for ; set != 0; set &= set - 1 {
			mapped |= 1 << q.Bits[lowest(set)]
		}
		set = mapped
	}
	return q.Rule.Decide(set, 0) == expr.Won
}

// Result is the outcome of an operation. It is final once it is no longer Pending.
type Result uint8

// Result values.
const (
	Pending  Result = iota // not yet decided
	Won                    // the responses form a quorum
	Lost                   // too many replicas failed
	Rejected               // a replica returned a permanent error
	Stopped                // the caller stopped waiting before there was a result
)

// Failure classifies a replica's error.
type Failure uint8

// Failure values.
const (
	Transient Failure = iota // another replica may succeed
	Permanent                // every replica would return this error
	NoHint                   // a fallback has no hint, so it cannot know whether the key exists
)

// State is the state of the call to one replica.
type State uint8

// A replica is called at most once, except for a fallback that reassignFallback reuses.
const (
	Idle State = iota
	Running
	Acked
	Failed
)

// lowest returns the lowest-numbered owner in set, or MaxOwners if set is empty.
func lowest(set uint64) int { return bits.TrailingZeros64(set) }
