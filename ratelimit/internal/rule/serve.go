package rule

import (
	"math"
	"time"
)

// Request is one decision to make, by one rule or by several at once.
type Request struct {
	Want Want
	Now  int64 // the instant of the decision
	N    int64 // number of events
	Last int64 // WantTurn: the latest acceptable instant
}

// Want is what a request asks for.
type Want uint8

const (
	WantAll     Want = iota // all N events or none
	WantPass                // the same, and only Allowed is set
	WantUpTo                // as many of N events as may pass
	WantTurn                // all N events, now or later; the figures are not set
	WantNothing             // only the figures, and the answer for one event
	WantCharge              // N events that have already happened; only for a Set, and only Act is set
)

// Result has the fields of ratelimit.Result.
type Result struct {
	Allowed    bool
	Index      int
	Limit      int64
	Remaining  int64
	RetryAfter time.Duration
	ResetAfter time.Duration
}

// Answer is the decision on a request.
type Answer struct {
	Result
	Granted int64 // WantUpTo: events that passed; WantTurn: events that were charged
	Act     int64 // WantTurn: when the events may pass; WantCharge: when the debt ends if it is an overdraft, or 0
}

// Serve answers q in a, and returns the next state. Returning an Answer through several calls would
// take a fifth of the time of a decision.
func (r *Rule) Serve(state int64, q Request, a *Answer) (next int64) {
	*a = Answer{}
	switch q.Want {
	case WantPass:
		next, a.Allowed = r.Step(state, q.Now, q.N)
	case WantTurn:
		next, a.Act, a.Allowed = r.Reserve(state, q.Now, q.N, q.Last)
		if a.Allowed && r.Kind != Unlimited {
			a.Granted = q.N
		}
	case WantNothing:
		allowed := r.Free(state, q.Now) > 0
		r.describe(&a.Result, state, q.Now, 1, allowed)
		return state
	case WantUpTo:
		if q.N > 0 {
			a.Granted = min(q.N, r.Free(state, q.Now))
			q.N = max(1, a.Granted)
		}
		fallthrough
	case WantAll:
		next, a.Allowed = r.Step(state, q.Now, q.N)
		if a.Allowed {
			state = next
		}
		r.describe(&a.Result, state, q.Now, q.N, a.Allowed)
	}
	if !a.Allowed {
		return state
	}
	return next
}

// describe sets the figures for n events that were refused, or that passed and left that state.
func (r *Rule) describe(a *Result, state, now, n int64, allowed bool) {
	a.Allowed = allowed
	a.Limit = r.MaxBurst
	a.Remaining = r.Free(state, now)
	a.ResetAfter = Until(r.Reset(state, now), now)
	a.RetryAfter = 0
	if !allowed {
		a.RetryAfter = Until(r.retry(state, now, n), now)
	}
}

// Until returns the time from now to the instant t, or the longest duration if t is Never.
func Until(t, now int64) time.Duration {
	if t == Never {
		return math.MaxInt64
	}
	return time.Duration(t - now)
}

// Set is a list of rules that apply at once. It has one state for each of them.
type Set []Rule

// Serve answers q in a. Either all rules admit the events and Serve raises the states, or nothing
// changes. Several rules cannot reserve for later, so they allow WantTurn only for events that pass
// now.
func (s Set) Serve(states []int64, q Request, a *Answer) {
	if q.Want == WantCharge {
		s.charge(states, q, a)
		return
	}
	if len(s) == 1 {
		states[0] = s[0].Serve(states[0], q, a)
		return
	}

	*a = Answer{Result: Result{Allowed: true}, Act: q.Now}
	switch {
	case q.Want == WantTurn:
		a.Granted = q.N
	case q.Want == WantNothing:
		q.N = 1
	case q.Want == WantUpTo && q.N > 0:
		a.Granted = q.N
		for i := range s {
			a.Granted = min(a.Granted, s[i].Free(states[i], q.Now))
		}
		q.N = max(1, a.Granted)
	}

	// If several rules refuse, the one with the longest wait decides.
	var b Result
	for i := range s {
		_, ok := s[i].Step(states[i], q.Now, q.N)
		if ok {
			continue
		}
		s[i].describe(&b, states[i], q.Now, q.N, ok)
		if a.Allowed || b.RetryAfter > a.RetryAfter {
			a.Result = b
			a.Index = i
		}
	}
	if !a.Allowed {
		return
	}

	// All rules admit the events. The one with the fewest remaining events decides.
	for i := range s {
		if q.Want != WantNothing {
			states[i], _ = s[i].Step(states[i], q.Now, q.N)
		}
		if q.Want == WantPass {
			continue
		}
		s[i].describe(&b, states[i], q.Now, q.N, a.Allowed)
		if i == 0 || b.Remaining < a.Remaining {
			a.Result = b
			a.Index = i
		}
	}
}

// End returns the instant from which all states mean the same as Fresh.
func (s Set) End(states []int64) (end int64) {
	for i := range s {
		end = max(end, s[i].End(states[i]))
	}
	return end
}

// Limiting returns the number of rules that are not unlimited.
func (s Set) Limiting() (n int) {
	for i := range s {
		if s[i].Kind != Unlimited {
			n++
		}
	}
	return n
}

// Check checks the state of each rule.
func (s Set) Check(states []int64) error {
	for i := range s {
		if err := s[i].Check(states[i]); err != nil {
			return err
		}
	}
	return nil
}
