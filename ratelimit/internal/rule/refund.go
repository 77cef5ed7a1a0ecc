package rule

import (
	"cmp"
	"slices"
)

// Refund returns the state without n events of the instant act. A bucket does not give back events
// that later reservations count on. A window gives back events only if it is still that of act. An
// unlimited rule has charged nothing.
func (r *Rule) Refund(state, act, n int64) int64 {
	switch {
	case n <= 0 || r.Kind == Unlimited || state == Fresh:
		return state
	case r.Kind == Bucket:
		return max(0, state-max(0, r.Cost(min(n, r.MaxBurst))-r.reservedAfter(state, act)))
	}
	w := r.unpack(state)
	if n = min(n, r.MaxBurst); w.index == r.indexAt(act) && w.cur >= n {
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
	rule  *Rule // defines the units
	list  []gap // ascending by start
	given int64 // sum over list
	last  int64 // not before the until of any gap
}

type gap struct {
	start int64 // the state before the reservation
	units int64 // what is left to give back
	given int64 // what was given back at once; the state has moved by this, but the turns behind it have not
	until int64 // the instant after which the gap does not matter
}

// Cancel gives back n events that were reserved for the instant act, which is not before now, and
// returns the next state. It updates g.
func (r *Rule) Cancel(g *Gaps, state, act, n, now int64) int64 {
	if r = r.Owner(); r.Kind != Bucket || state == Fresh {
		return r.Refund(state, act, n)
	}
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
		*g = Gaps{r, []gap{canceled}, canceled.given, canceled.until}
		return next
	}
	at, _ := slices.BinarySearchFunc(g.list, canceled, func(a, b gap) int { return cmp.Compare(a.start, b.start) })
	g.list, g.last = slices.Insert(g.list, at, canceled), max(g.last, act)
	return g.close(state)
}

// close gives back the gaps behind which nothing is reserved, and returns the next state.
func (g *Gaps) close(state int64) int64 {
	units, givenBefore := int64(0), g.given
	for i, gap := range slices.Backward(g.list) {
		units += gap.units
		givenBefore -= gap.given
		reserved := state - units - gap.start // behind the gap; up to givenBefore more
		if reserved > 0 && g.given == 0 {     // or else gaps overlap, and an earlier one may cover it
			break
		}
		if reserved+givenBefore <= 0 {
			state, units = max(0, state-units), 0
			g.list, g.given = g.list[:i], givenBefore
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
