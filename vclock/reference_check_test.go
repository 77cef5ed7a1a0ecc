package vclock

import (
	"fmt"
	"maps"
)

// checkInvariants verifies that c is canonical: IDs are in ascending order, no counter is 0, and
// all varints have minimal length.
func (c Clock) checkInvariants() error {
	last := ""
	size := 0
	for id, n := range c.All() {
		if size > 0 && id <= last || n == 0 {
			return fmt.Errorf("IDs must ascend and counters must be nonzero: counter %d of %s follows that of %s", n, quoteID(id), quoteID(last))
		}
		last = id
		size = size + entryLen(id, n)
	}
	if size != len(c.enc) {
		return fmt.Errorf("clock's encoding has %d bytes, but its canonical encoding has %d", len(c.enc), size)
	}
	return nil
}

// checkInvariants verifies that the values are sorted, and that each ID's dots count down
// consecutively from its counter in the context.
func (s Siblings[T]) checkInvariants() error {
	for i, v := range s.live {
		newest := i == 0 || s.live[i-1].dot.ID != v.dot.ID
		switch {
		case v.dot.N == 0:
			return fmt.Errorf("a value of %s has dot 0, want at least 1", quoteID(v.dot.ID))
		case newest && i > 0 && v.dot.ID < s.live[i-1].dot.ID:
			return fmt.Errorf("IDs are out of order: values of %s follow those of %s", quoteID(v.dot.ID), quoteID(s.live[i-1].dot.ID))
		case newest && v.dot.N != s.seen.Get(v.dot.ID):
			return fmt.Errorf("the newest value of %s has dot %d, but its counter in the context is %d", quoteID(v.dot.ID), v.dot.N, s.seen.Get(v.dot.ID))
		case !newest && v.dot.N != s.live[i-1].dot.N-1:
			return fmt.Errorf("dots must count down by one: value %d of %s follows value %d", v.dot.N, quoteID(v.dot.ID), s.live[i-1].dot.N)
		}
	}
	return s.seen.checkInvariants()
}

// checkInvariants verifies that every buffered message is waiting for an undelivered dependency,
// and that buffered and counts are up to date. The caller must hold c.mu.
func (c *Causal[M]) checkInvariants() error {
	if len(c.buffered) > c.maxPending {
		return fmt.Errorf("%d messages wait, want at most %d", len(c.buffered), c.maxPending)
	}
	waiting := 0
	for missing, messages := range c.waiting {
		if len(messages) == 0 || c.clock.Contains(missing) {
			return fmt.Errorf("%d messages wait for message %d of %s, want at least one waiter and an undelivered dependency", len(messages), missing.N, quoteID(missing.ID))
		}
		waiting += len(messages)
		for _, w := range messages {
			switch {
			case !c.buffered[w.dot] || c.clock.Contains(w.dot):
				return fmt.Errorf("message %d of %s is waiting, but is not buffered or was already delivered", w.dot.N, quoteID(w.dot.ID))
			case !w.stamp.Contains(missing) || missing == w.dot:
				return fmt.Errorf("message %d of %s waits for message %d of %s, which is not one of its dependencies", w.dot.N, quoteID(w.dot.ID), missing.N, quoteID(missing.ID))
			}
		}
	}
	if waiting != len(c.buffered) {
		return fmt.Errorf("%d messages wait, but %d are held in the buffer; want equal counts", waiting, len(c.buffered))
	}
	if c.counts != nil && !maps.Equal(c.counts, maps.Collect(c.clock.All())) {
		return fmt.Errorf("cached counters are %v, but the clock is %v", c.counts, c.clock)
	}
	return c.clock.checkInvariants()
}
