package rule

import (
	"math/bits"
	"slices"
)

// Debt is a rule with its state.
//
// A limiter has a list of debts: one for each of its limits, followed by its history, oldest first.
// The history holds the debts under limits that it had before, which refuse nothing.
type Debt struct {
	Rule  *Rule
	State int64
	Role  Role
	// Overdrawn is set on the first debt of an Account once Charge has overdrawn any of its buckets.
	Overdrawn bool
}

// Role is the part that a debt plays in its list.
type Role uint8

const (
	// InForce is the debt under a limit that applies now.
	InForce Role = iota
	// Replaced is a debt in the history that another limit has continued. It only recovers.
	Replaced
	// Parked is a debt in the history that no limit has continued, which happens only where several
	// limits apply at once. Events go on counting against it, until it ends or is continued.
	Parked
)

// maxHistory is the length of the history if one limit applies at a time. If there are more debts,
// the oldest is forgiven.
const maxHistory = 8

// Change is the one definition of a change of limits. It appends to dst the list of debts under the
// rules of next, given the list old.
//
// A rule continues its predecessor, as Convert describes. A rule without one begins with as many
// used events as the old rule that has the most, of those in force and the parked ones that it does
// not outpace. Then the history counts against it, as Recall describes. So a limit that returns still
// knows its debt, however large or fast the limits in between were.
//
// A single unlimited rule must have followed the old one. It leaves the debts as they are.
func Change(dst, old []Debt, next Set, now int64) []Debt {
	historyStart := len(dst) + len(next)
	n := 0 // old[:n] are in force, and old[n:] are the history
	for n < len(old) && old[n].Role == InForce {
		n++
	}
	sameLimits := slices.EqualFunc(old[:n], next, func(d Debt, r Rule) bool { return d.Rule.Limit == r.Limit })
	if sameLimits || next.Limiting() == 0 {
		for i := range next {
			dst = append(dst, Debt{Rule: &next[i], State: next[i].Convert(old[i].Rule, old[i].State, now)})
		}
		return append(dst, old[n:]...)
	}

	// Find the debts that a new rule may continue.
	var open uint64 // a bit for each of them, by its index in old
	for j, d := range old {
		if j < n && d.Rule.Kind != Unlimited || d.Role == Parked && d.inDebt(now) {
			open |= 1 << j
		}
	}
	candidates := open // open loses the debts that are continued
	only := -1         // index of the old limit, if one limit replaces one
	inForce := open & (1<<n - 1)
	if bits.OnesCount64(inForce) == 1 && next.Limiting() == 1 && !next[0].SamePeriod {
		only = bits.TrailingZeros64(inForce)
	}

	// Give each new rule its state.
	for i := range next {
		r := &next[i]
		var state int64
		if j := r.predecessor(old, open, only); j >= 0 {
			state = r.Convert(old[j].Rule, old[j].State, now)
			open &^= 1 << j
		} else {
			state = r.leave(Fresh, r.MaxBurst-r.maxUsed(old, candidates, now), now)
		}
		dst = append(dst, Debt{Rule: r, State: r.Recall(state, old[n:], now)})
	}

	// The old debts that have not ended become the history.
	for k := range old {
		j := (n + k) % len(old) // the old history comes first
		if d := old[j]; d.inDebt(now) && !next.has(d.Rule.Limit) {
			d.Role = Replaced
			if open>>j&1 != 0 {
				d.Role = Parked
			}
			dst = append(dst, d)
		}
	}
	maxLen := maxHistory - 1 + max(1, n)
	excess := max(0, len(dst)-historyStart-maxLen)
	return slices.Delete(dst, historyStart, historyStart+excess)
}

// predecessor returns the index of the open debt that r continues, or -1. It is the one with the same
// limit, or else the first with the same period, or else only.
func (r *Rule) predecessor(old []Debt, open uint64, only int) int {
	if r.Kind == Unlimited {
		return -1
	}
	found := only
	for j, d := range slices.Backward(old) {
		switch {
		case open>>j&1 == 0: // not open
		case d.Rule.Limit == r.Limit:
			return j
		case d.Rule.Limit.Period == r.Limit.Period:
			found = j
		}
	}
	return found
}

// maxUsed returns the number of used events with which r begins if it has no predecessor. candidates
// has a bit for each debt of old that is in force or parked.
func (r *Rule) maxUsed(old []Debt, candidates uint64, now int64) (used int64) {
	for j, d := range old {
		if candidates>>j&1 != 0 && (d.Role == InForce || !r.outpaces(d.Rule)) {
			used = max(used, d.used(now))
		}
	}
	return used
}

// outpaces reports whether r gives events back sooner than old: at a higher rate, or in shorter windows.
func (r *Rule) outpaces(old *Rule) bool {
	if r.Kind != Bucket && r.Limit.Period < old.Limit.Period {
		return true
	}
	hi, lo := bits.Mul64(uint64(r.Limit.Events), uint64(old.Limit.Period))
	oldHi, oldLo := bits.Mul64(uint64(old.Limit.Events), uint64(r.Limit.Period))
	return hi > oldHi || hi == oldHi && lo > oldLo
}

// Recall raises a state so that the events of the replaced debts in history count against r too. A
// debt never leaves fewer events than its own rule would let pass.
//
// A debt does not count against a rule that outpaces its own. The debt of a slow limit may last for
// days, and would empty a fast bucket again at every change.
func (r *Rule) Recall(state int64, history []Debt, now int64) int64 {
	for _, d := range history {
		if used := d.used(now); used > 0 && d.Role == Replaced && !r.outpaces(d.Rule) {
			state = r.leave(state, max(r.MaxBurst, d.Rule.MaxBurst)-used, now)
		}
	}
	return state
}

// leave raises a state so that at most left events may pass.
func (r *Rule) leave(state, left, now int64) int64 {
	if more := r.Free(state, now) - max(0, left); more > 0 {
		state, _ = r.Step(state, now, more)
	}
	return state
}

func (d *Debt) inDebt(now int64) bool { return d.Rule.InDebt(d.State, now) }

// used returns the number of events that are missing from the whole limit.
func (d *Debt) used(now int64) int64 { return d.Rule.MaxBurst - d.Rule.Free(d.State, now) }

// has reports whether a rule of s has the limit l.
func (s Set) has(l Limit) bool {
	for i := range s {
		if s[i].Limit == l {
			return true
		}
	}
	return false
}
