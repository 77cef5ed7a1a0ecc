package vclock

import (
	"fmt"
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
