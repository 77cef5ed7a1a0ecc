package ratelimit

import (
	"cmp"
	"slices"
	"time"

	"github.com/anishathalye/porcupine"
	"github.com/distkit/distkit/ratelimit"
)

// This file defines the sequential models that concurrent histories are checked against. Bucket
// state is measured in half nanoseconds and periods are powers of two, so the only rounding is in
// SetLimit's conversion.

// op is one client operation. Times are in nanoseconds relative to the epoch variable.
type op struct {
	kind   opKind
	client int // each client has at most one reservation to cancel
	at, n  int64
	limit  ratelimit.Limit // for opSetLimit
	key    uint64          // used only with Keyed
}

type opKind uint8

const (
	opTake opKind = iota
	opTakeUpTo
	opPeek
	opReserve
	opCancel
	opReset
	opSetLimit
	opKinds
)

// outcome is the result of an operation.
type outcome struct {
	result  ratelimit.Result
	granted int64
	ok      bool          // set only by opReserve
	delay   time.Duration // set only by opReserve
}

const (
	modelClients = 4
	unused       = -1 << 40 // value of bucketState.full for a new bucket
)

// bucketState models a token bucket. Its full field is the time at which the bucket will have
// refilled, in half nanoseconds.
type bucketState struct {
	limit    ratelimit.Limit
	full     int64
	era      int
	reserved [modelClients]struct {
		act, n int64 // act is in nanoseconds
		era    int
	}
	history   [8]pastLimit
	gaps      [64]gap // sorted by start, followed by unused entries
	gapsLimit ratelimit.Limit
}

// gap is a canceled reservation that cannot be refunded yet, because later reservations follow it.
type gap struct{ start, units, refunded, until int64 }

// pastLimit is the usage recorded under a limit that has since been replaced. A zero limit marks an
// unused entry.
type pastLimit struct {
	limit ratelimit.Limit
	full  int64
}

func newBucketState(limit ratelimit.Limit) bucketState {
	return bucketState{limit: limit, full: unused}
}

func (s *bucketState) token() int64 { return 2 * int64(s.limit.Period) / s.limit.Events }
func (s *bucketState) size() int64  { return s.token() * s.limit.Burst }
func (s *bucketState) balance(at int64) int64 {
	return s.size() - max(0, s.full-2*at)
}

// nanoseconds converts half nanoseconds to nanoseconds, rounding up.
func nanoseconds(u int64) int64 { return (u + 1) / 2 }

// step applies one operation and returns the new state and the result.
func (s bucketState) step(o op) (bucketState, outcome) {
	var out outcome
	switch o.kind {
	case opTake:
		out.result = s.take(o.at, o.n)
	case opTakeUpTo:
		out.granted = min(o.n, max(0, s.balance(o.at))/s.token())
		out.result = s.take(o.at, max(1, out.granted))
	case opPeek:
		look := s
		out.result = look.take(o.at, 1)
		if out.result.Allowed {
			out.result = s.take(o.at, 0)
		}
	case opReserve:
		out.ok = o.n <= s.limit.Burst
		if out.ok {
			s.full = max(s.full, 2*o.at) + o.n*s.token()
			act := max(o.at, nanoseconds(s.full-s.size()))
			out.delay = time.Duration(act - o.at)
			s.reserved[o.client].act = act
			s.reserved[o.client].n = o.n
			s.reserved[o.client].era = s.era
		}
	case opCancel:
		if r := s.reserved[o.client]; r.n > 0 && r.act >= o.at && r.era == s.era {
			s.cancel(o.at, r.act, r.n)
		}
		s.reserved[o.client].n = 0
	case opReset:
		s.full = unused
		s.history = [8]pastLimit{}
		s.gaps = [64]gap{}
		s.era++
	case opSetLimit:
		s.setLimit(o.at, o.limit)
	}
	return s, out
}

func (s *bucketState) take(at, n int64) ratelimit.Result {
	next := max(s.full, 2*at) + n*s.token()
	r := ratelimit.Result{Allowed: n <= s.limit.Burst && next-2*at <= s.size(), Limit: s.limit.Burst}
	switch {
	case r.Allowed && n > 0:
		s.full = next
	case n > s.limit.Burst:
		r.RetryAfter = ratelimit.InfDuration
	case !r.Allowed:
		r.RetryAfter = time.Duration(nanoseconds(next-s.size()) - at)
	}
	r.Remaining = max(0, s.balance(at)) / s.token()
	r.ResetAfter = time.Duration(max(0, nanoseconds(s.full)-at))
	return r
}

// cancel cancels a reservation of n events for time act, and refunds every gap that no live
// reservation follows.
func (s *bucketState) cancel(at, act, n int64) {
	if s.full == unused {
		return
	}
	gaps := slices.DeleteFunc(slices.Clone(s.gaps[:]), func(g gap) bool { return g == gap{} || s.gapsLimit != s.limit })
	for len(gaps) > 0 && gaps[0].until < at {
		gaps = gaps[1:]
	}
	g := gap{start: s.size() + 2*act - n*s.token(), units: n * s.token(), until: act}
	switch later := max(0, s.full-s.size()-2*act); {
	case len(gaps) == 0 && later == 0:
		s.full -= g.units
	case len(gaps) == 0:
		if later < g.units {
			g = gap{g.start, later, g.units - later, nanoseconds(s.full - s.size())}
		}
		s.full = s.full - g.refunded
		gaps = []gap{g}
	default:
		gaps = append([]gap{g}, gaps...)
		slices.SortStableFunc(gaps, func(a, b gap) int { return cmp.Compare(a.start, b.start) })
		for i, gap0 := range slices.Backward(gaps) {
			var given, units int64
			for _, g := range gaps[:i] {
				given += g.refunded
			}
			for _, g := range gaps[i:] {
				units += g.units
			}
			// Gaps can overlap when timestamps are out of order. A gap that cannot be refunded
			// still blocks all earlier ones, unless there was a partial refund.
			anyRefunded := slices.ContainsFunc(gaps, func(g gap) bool { return g.refunded > 0 })
			if s.full-units > gap0.start && !anyRefunded {
				break
			}
			if s.full+given-units <= gap0.start {
				s.full = s.full - units
				gaps = gaps[:i]
			}
		}
	}
	s.gaps = [64]gap{}
	s.gapsLimit = s.limit
	copy(s.gaps[:], gaps)
}

// setLimit switches to a new limit, keeping the available tokens up to the new burst. It then caps
// them at what the usage under each earlier limit would allow, skipping limits that are slower than
// the new one.
func (s *bucketState) setLimit(at int64, limit ratelimit.Limit) {
	last := *s
	if limit == last.limit {
		return
	}
	s.limit = limit
	s.full = unused
	if left := floorDiv(last.balance(at)*s.token(), last.token()); last.full > 2*at && left < s.size() {
		s.full = 2*at + s.size() - left
	}
	n := 0
	for i, f := range append(last.history[:], pastLimit{last.limit, last.full}) {
		if f.limit == (ratelimit.Limit{}) {
			continue
		}
		faster := limit.Events*int64(f.limit.Period) > f.limit.Events*int64(limit.Period)
		if i < len(last.history) && f.full > 2*at && !faster {
			old := bucketState{limit: f.limit, full: f.full}
			leaves := min(limit.Burst, max(old.remaining(at), limit.Burst-(f.limit.Burst-old.remaining(at))))
			if more := s.remaining(at) - leaves; more > 0 {
				s.full = max(s.full, 2*at) + more*s.token()
			}
		}
		if f.limit != limit && nanoseconds(f.full) > at {
			s.history[n] = f
			n++
		}
	}
	clear(s.history[n:])
}

// remaining returns the number of whole events that would be allowed at the given time.
func (s *bucketState) remaining(at int64) int64 { return max(0, s.balance(at)) / s.token() }

func floorDiv(a, b int64) int64 {
	if a < 0 {
		return -((-a + b - 1) / b)
	}
	return a / b
}

// bucketModel returns a porcupine model of a token bucket. It checks each key separately,
// and an opSetLimit counts as an operation on every key.
func bucketModel(limit ratelimit.Limit) porcupine.Model {
	return porcupine.Model{
		Init: func() any { return newBucketState(limit) },
		Step: func(state, in, out any) (bool, any) {
			next, want := state.(bucketState).step(in.(op))
			return out.(outcome) == want, next
		},
		Partition: func(history []porcupine.Operation) [][]porcupine.Operation {
			by := map[uint64][]porcupine.Operation{}
			for _, o := range history {
				by[o.Input.(op).key] = nil
			}
			for key := range by {
				for _, o := range history {
					if in := o.Input.(op); in.key == key || in.kind == opSetLimit {
						by[key] = append(by[key], o)
					}
				}
			}
			var parts [][]porcupine.Operation
			for _, part := range by {
				parts = append(parts, part)
			}
			return parts
		},
	}
}

// windowState models a sliding or fixed window. A fixed window ignores prev.
type windowState struct {
	limit            ratelimit.Limit
	sliding          bool
	index, prev, cur int64
}

func (s windowState) step(o op) (windowState, bool, int64) {
	period := int64(s.limit.Period)
	index, into := o.at/period, o.at%period
	switch {
	case index == s.index+1:
		s.index = index
		s.prev = s.cur
		s.cur = 0
	case index > s.index:
		s.index = index
		s.prev = 0
		s.cur = 0
	case index < s.index: // treat earlier times as the start of the current window
		into = 0
	}
	weightedPrev := int64(0)
	if s.sliding {
		weightedPrev = s.prev * (period - into)
	}
	ok := weightedPrev+(s.cur+o.n)*period <= s.limit.Events*period
	if ok {
		s.cur += o.n
	}
	return s, ok, max(0, s.limit.Events-s.cur-(weightedPrev+period-1)/period)
}

func windowModel(limit ratelimit.Limit, sliding bool) porcupine.Model {
	return porcupine.Model{
		Init: func() any { return windowState{limit: limit, sliding: sliding, index: -2} },
		Step: func(state, in, out any) (bool, any) {
			next, ok, remaining := state.(windowState).step(in.(op))
			if !ok { // a rejected event changes nothing, and does not advance the window
				next = state.(windowState)
			}
			r := out.(outcome).result
			return r.Allowed == ok && r.Remaining == remaining, next
		},
	}
}
