package rule

import (
	"math"
	"time"
)

// Request describes an operation to apply to a Rule or a Set.
type Request struct {
	Op       Op
	Now      int64 // time of the decision
	N        int64 // number of events
	Deadline int64 // for OpReserve, the latest acceptable time for the events
}

// Op is the operation that a Request performs.
type Op uint8

const (
	OpTake     Op = iota // consume all N events or none
	OpAllow              // like OpTake, but only Decision.Allowed is valid
	OpTakeUpTo           // consume as many of the N events as are available
	OpReserve            // consume all N events, now or later; in Result, only Allowed is valid
	OpPeek               // consume nothing, and report whether one event would be allowed
	OpCharge             // record N past events; requires a Set, and sets only Decision.Time
)

// Result mirrors ratelimit.Result and converts to it.
type Result struct {
	Allowed    bool
	Index      int
	Limit      int64
	Remaining  int64
	RetryAfter time.Duration
	ResetAfter time.Duration
}

// Decision is the outcome of a Request.
type Decision struct {
	Result
	Granted int64 // number of events consumed by OpTakeUpTo or OpReserve
	// Time is when the events of an OpReserve may happen. For OpCharge, it is when all overdrawn
	// buckets will be full again, or 0 if none is overdrawn.
	Time int64
}

// Apply stores the decision for req in d and returns the next state. d is an output parameter
// because returning a Decision through several calls would account for 20% of a decision's time.
func (r *Rule) Apply(state int64, req Request, d *Decision) (next int64) {
	*d = Decision{}
	switch req.Op {
	case OpAllow:
		next, d.Allowed = r.Step(state, req.Now, req.N)
	case OpReserve:
		next, d.Time, d.Allowed = r.Reserve(state, req.Now, req.N, req.Deadline)
		if d.Allowed && r.Kind != Unlimited {
			d.Granted = req.N
		}
	case OpPeek:
		allowed := r.Remaining(state, req.Now) > 0
		r.fillResult(&d.Result, state, req.Now, 1, allowed)
		return state
	case OpTakeUpTo:
		if req.N > 0 {
			d.Granted = min(req.N, r.Remaining(state, req.Now))
			req.N = max(1, d.Granted)
		}
		fallthrough
	case OpTake:
		next, d.Allowed = r.Step(state, req.Now, req.N)
		if d.Allowed {
			state = next
		}
		r.fillResult(&d.Result, state, req.Now, req.N, d.Allowed)
	}
	if !d.Allowed {
		return state
	}
	return next
}

// fillResult fills in the result of a request for n events. state must already reflect any events
// that the request consumed.
func (r *Rule) fillResult(result *Result, state, now, n int64, allowed bool) {
	result.Allowed = allowed
	result.Limit = r.MaxBurst
	result.Remaining = r.Remaining(state, now)
	result.ResetAfter = Until(r.ResetTime(state, now), now)
	result.RetryAfter = 0
	if !allowed {
		result.RetryAfter = Until(r.retryTime(state, now, n), now)
	}
}

// Until returns the duration from now to t, or the maximum duration if t is Never.
func Until(t, now int64) time.Duration {
	if t == Never {
		return math.MaxInt64
	}
	return time.Duration(t - now)
}

// Set is a list of rules that are enforced together. Its methods take one state per rule.
type Set []Rule

// Apply stores the decision for req in d. It updates states only if every rule allows the events. A
// set of several rules cannot reserve future events, so OpReserve succeeds only if they are allowed
// now.
func (s Set) Apply(states []int64, req Request, d *Decision) {
	if req.Op == OpCharge {
		s.charge(states, req, d)
		return
	}
	if len(s) == 1 {
		states[0] = s[0].Apply(states[0], req, d)
		return
	}

	*d = Decision{Allowed: true, Time: req.Now}
	switch {
	case req.Op == OpReserve:
		d.Granted = req.N
	case req.Op == OpPeek:
		req.N = 1
	case req.Op == OpTakeUpTo && req.N > 0:
		d.Granted = req.N
		for i := range s {
			d.Granted = min(d.Granted, s[i].Remaining(states[i], req.Now))
		}
		req.N = max(1, d.Granted)
	}

	// If several rules reject the request, report the one with the longest wait. A paused rule wins
	// a tie with an exceeded burst, so that callers can recognize the pause.
	var result Result
	for i := range s {
		_, ok := s[i].Step(states[i], req.Now, req.N)
		if ok {
			continue
		}
		s[i].fillResult(&result, states[i], req.Now, req.N, ok)
		if d.Allowed || result.RetryAfter > d.RetryAfter || (result.Limit == 0 && d.Limit > 0) {
			d.Result = result
			d.Index = i
		}
	}
	if !d.Allowed {
		return
	}

	// Every rule allows the events. Report the one with the fewest remaining.
	for i := range s {
		if req.Op != OpPeek {
			states[i], _ = s[i].Step(states[i], req.Now, req.N)
		}
		if req.Op == OpAllow {
			continue
		}
		s[i].fillResult(&result, states[i], req.Now, req.N, d.Allowed)
		if i == 0 || result.Remaining < d.Remaining {
			d.Result = result
			d.Index = i
		}
	}
}

// ExpiresAt returns the time from which all states are equivalent to Fresh.
func (s Set) ExpiresAt(states []int64) (end int64) {
	for i := range s {
		end = max(end, s[i].ExpiresAt(states[i]))
	}
	return end
}

// NumLimiting returns the number of rules that are not unlimited.
func (s Set) NumLimiting() (n int) {
	for i := range s {
		if s[i].Kind != Unlimited {
			n++
		}
	}
	return n
}

// Check calls [Rule.Check] for each rule and its state.
func (s Set) Check(states []int64) error {
	for i := range s {
		if err := s[i].Check(states[i]); err != nil {
			return err
		}
	}
	return nil
}
