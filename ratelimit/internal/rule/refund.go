package rule

import (
	"cmp"
	"slices"
)

// Refund returns the state without n events of the instant act. A bucket does not give back events
// that later reservations count on. A window gives back events only if it contains act. An unlimited
// rule has charged nothing.
func (r *Rule) Refund(state, act, n int64) int64 {
	switch {
	case n <= 0 || r.Kind == Unlimited || state == Fresh:
		return state
	case r.Kind == Bucket:
		units := r.Cost(min(n, r.MaxBurst)) - r.reservedAfter(state, act)
		return max(0, state-max(0, units))
	}
	w := r.unpack(state)
	n = min(n, r.MaxBurst)
	if w.index == r.indexAt(act) && w.cur >= n {
		w.cur -= n
		return r.pack(w)
	}
	return state
}

// reservedAfter returns the units that a bucket has charged for instants after act.
func (r *Rule) reservedAfter(state, act int64) int64 { return max(0, state-r.burst-r.Clock(act)) }

// Gaps are the canceled reservations of a bucket that it has not given back yet.
//
// Reservations lie one behind the other in virtual time, and the state is the end of the last one.
// Lowering it for one in the middle would give the last turn to a second caller. So such a
// reservation stays as a gap, until all behind it are canceled too. The zero value has no gaps.
type Gaps struct {
	rule  *Rule // the rule in whose units the gaps are counted
	list  []gap // ascending by start
	given int64 // sum of gap.given over list
	last  int64 // no gap.until is later
}

// gap is one canceled reservation. All fields except until are in units.
type gap struct {
	start int64 // the state before the reservation
	units int64 // what is left to give back
	given int64 // what was given back at once; the state has moved by this, but the turns behind it have not
	until int64 // the instant after which the gap does not matter
}

// Cancel gives back n events that were reserved for the instant act, which is not before now, and
// returns the next state. It updates g.
func (r *Rule) Cancel(g *Gaps, state, act, n, now int64) int64 {
	r = r.Owner()
	if r.Kind != Bucket || state == Fresh {
		return r.Refund(state, act, n)
	}

	// Drop the gaps that do not matter any more.
	if g.rule != nil && g.rule.Limit != r.Limit {
		*g = Gaps{}
	}
	for len(g.list) > 0 && g.list[0].until < now {
		g.given -= g.list[0].given
		g.list = g.list[1:]
	}

	cost := r.Cost(min(n, r.MaxBurst))
	canceled := gap{start: r.burst + r.Clock(act) - cost, units: cost, until: act}
	if len(g.list) == 0 {
		// The state is exact, so the part that exceeds the reservations behind it is safe to give back.
		next := r.Refund(state, act, n)
		if r.reservedAfter(state, act) == 0 {
			*g = Gaps{}
			return next
		}
		canceled.given = state - next
		if canceled.given > 0 {
			canceled.units -= canceled.given
			canceled.until = min(r.When(state-r.burst), LastInstant)
		}
		*g = Gaps{rule: r, list: []gap{canceled}, given: canceled.given, last: canceled.until}
		return next
	}

	at, _ := slices.BinarySearchFunc(g.list, canceled, func(a, b gap) int { return cmp.Compare(a.start, b.start) })
	g.list = slices.Insert(g.list, at, canceled)
	g.last = max(g.last, act)
	return g.close(state)
}

// close gives back the gaps behind which nothing is reserved, and returns the next state.
func (g *Gaps) close(state int64) int64 {
	units := int64(0)      // the units in this gap and the open ones behind it
	givenBefore := g.given // what the gaps before this one have given back
	for i, gap := range slices.Backward(g.list) {
		units += gap.units
		givenBefore -= gap.given
		// This many units are reserved behind the gap, or up to givenBefore more.
		reserved := state - units - gap.start
		// If anything was given back at once, gaps overlap, and an earlier one may cover the rest.
		if reserved > 0 && g.given == 0 {
			break
		}
		if reserved+givenBefore <= 0 {
			state = max(0, state-units)
			units = 0
			g.list = g.list[:i]
			g.given = givenBefore
		}
	}
	return state
}

// End returns an instant from which g means the same as the zero value.
func (g *Gaps) End() int64 {
	if len(g.list) == 0 {
		return 0
	}
	return g.last + 1
}
