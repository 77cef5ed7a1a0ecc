package shiviz

import (
	"cmp"
	"fmt"
	"iter"
	"slices"

	"github.com/distkit/distkit/vclock"
)

// Check verifies that the clocks in an execution are consistent. It returns an error for the first
// event that violates one of these rules:
//
//   - Each host numbers its own events consecutively from 1.
//   - A host's counters never decrease.
//   - Clocks include only events that occurred.
//   - A clock that includes an event also includes that event's history, with no cycles.
//
// The sequence must be complete, but may be in any order. Check holds all events in memory and
// takes O(events × hosts) time.
func Check(events iter.Seq[Event]) error {
	all := slices.Collect(events)
	i, err := check(all)
	if err != nil {
		return fmt.Errorf("shiviz: event %d, %w", i+1, describe(all[i], err))
	}
	return nil
}

func describe(e Event, err error) error {
	return fmt.Errorf("%.100q of %.100q with %v: %w", e.Text, e.Host, e.Clock, err)
}

// check returns the index of the first inconsistent event and an error describing the problem, or a
// nil error if there is none.
func check(all []Event) (int, error) {
	byHost := make(map[string][]int) // each host's events, as indexes into all
	for i, e := range all {
		byHost[e.Host] = append(byHost[e.Host], i)
	}
	hosts := make(map[string][]vclock.Clock, len(byHost))
	rank := make([]int, len(all)) // each event's position in its host's sequence
	for host, events := range byHost {
		slices.SortStableFunc(events, func(i, j int) int {
			return cmp.Compare(all[i].Clock.Get(host), all[j].Clock.Get(host))
		})
		clocks := make([]vclock.Clock, len(events))
		for n, i := range events {
			rank[i] = n
			clocks[n] = all[i].Clock
		}
		hosts[host] = clocks
	}
	for i, e := range all {
		if err := checkEvent(e, rank[i], hosts); err != nil {
			return i, err
		}
	}
	return 0, nil
}

// checkEvent returns an error if e violates one of the rules listed at Check. n is its zero-based
// position in its host's sequence, and hosts holds each host's clocks in sequence order.
func checkEvent(e Event, n int, hosts map[string][]vclock.Clock) error {
	var before vclock.Clock
	if n > 0 {
		before = hosts[e.Host][n-1]
	}
	if own, want := e.Clock.Get(e.Host), uint64(n)+1; own != want {
		return fmt.Errorf("own counter is %d, want %d", own, want)
	}
	if !e.Clock.Descends(before) {
		return fmt.Errorf("clock does not descend from %v, the host's previous clock", before)
	}
	for id, n := range e.Clock.All() {
		if id == e.Host || n == before.Get(id) {
			continue // already checked, either above or for the host's previous event
		}
		clocks := hosts[id]
		if len(clocks) == 0 || n > clocks[len(clocks)-1].Get(id) {
			return fmt.Errorf("clock contains event %d of %.100q, which never happened", n, id)
		}
		if n > uint64(len(clocks)) || clocks[n-1].Get(id) != n {
			continue // the other host's sequence is broken, which checking its events will report
		}
		if seen := clocks[n-1]; e.Clock.Compare(seen) != vclock.After {
			return fmt.Errorf("clock contains event %d of %.100q, but is not after that event's clock %v", n, id, seen)
		}
	}
	return nil
}

// Concurrent returns an iterator over all pairs of concurrent events. Each pair is yielded once,
// with its two events in input order. Concurrent writes to the same key are lost updates, unless
// the store kept both as siblings.
//
// Concurrent holds all events in memory and takes quadratic time, so filter the events first.
func Concurrent(events iter.Seq[Event]) iter.Seq2[Event, Event] {
	return func(yield func(Event, Event) bool) {
		var before []Event
		for e := range events {
			for _, b := range before {
				if b.Clock.Compare(e.Clock) == vclock.Concurrent && !yield(b, e) {
					return
				}
			}
			before = append(before, e)
		}
	}
}
