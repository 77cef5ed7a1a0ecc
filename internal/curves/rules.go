package curves

import (
	"cmp"
	"fmt"
	"time"
)

// Rule is a rule of the package comment, or a part of the third.
type Rule string

// The rules, in the order of the package comment.
const (
	Serves    Rule = "1 (serves)"
	Goodput   Rule = "2 (goodput)"
	Steady    Rule = "3 (steady)"
	Waits     Rule = "3 (waits)"
	Work      Rule = "3 (work)"
	Calls     Rule = "3 (calls)"
	Recovers  Rule = "4 (recovers)"
	Neighbors Rule = "5 (neighbors)"
	promise   Rule = "of the scenario"
)

const (
	// growth is the factor between two quarters that counts as growing. A queue that grows at an even
	// pace has 7/3.
	growth = 1.5
	// dearer is the factor by which distkit may exceed plain code.
	dearer = 3
	// A ratio says nothing about figures near 0, so differences up to these are ignored.
	slackTime = 5 * time.Millisecond
	slackWork = 4
)

// fault is a rule that is broken, with the figures that show it.
type fault struct {
	rule    Rule
	figures string
}

func (f fault) String() string { return fmt.Sprintf("rule %s: %s", f.rule, f.figures) }

// verdict collects the faults of one point.
type verdict struct {
	Curve
	faults []fault
}

// faults returns the rules that r breaks. Within the bounds of c.Except, a figure breaks no rule.
func (c Curve) faults(r, plain result) []fault {
	v := verdict{Curve: c}
	v.Except = c.Except.at(r.Load)
	if r.Load <= 1 {
		serves := float64(r.Failed-plain.Failed) <= v.Except.Failed*float64(r.Requests)
		v.want(Serves, serves, "%d of %d requests fail, and %d with plain code: %s", r.Failed, r.Requests, plain.Failed, r.Reason)
	} else {
		goodput := plain.Goodput
		if c.Limited {
			goodput = c.Capacity
		}
		share := cmp.Or(v.Except.Goodput, 0.9)
		v.want(Goodput, r.Goodput >= share*goodput, "%.4g requests a second succeed, want %g of %.4g: %s", r.Goodput, share, goodput, r.Reason)
		recovers := r.Recovered <= c.Recovery || (v.Except.Failed > 0 && r.After.Failed <= v.Except.Failed)
		v.want(Recovers, recovers, "a request fails %v after the overload, want at most %v; from then on %.1f %% fail", r.Recovered, c.Recovery, 100*r.After.Failed)
		v.compareWaits(Recovers, r.After, dearer, plain.After, "with plain code")
	}

	v.compareWaits(Steady, r.Late, growth, r.Early, "earlier")
	v.compareWork(Steady, r.Late, growth, r.Early, "earlier")
	v.compareWaits(Waits, r.Late, dearer, plain.Late, "with plain code")
	v.compareWork(Work, r.Late, dearer, plain.Late, "with plain code")
	v.want(Calls, r.Calls <= max(dearer*plain.Calls, v.Except.Calls), "a request makes %.3g calls, and %.3g with plain code", r.Calls, plain.Calls)

	v.Except = Exception{} // nothing excuses harm to a neighbor
	v.want(Neighbors, r.NeighborFailed <= plain.NeighborFailed, "%d of its requests fail, and %d with plain code", r.NeighborFailed, plain.NeighborFailed)
	v.compareWaits(Neighbors, r.Neighbor, dearer, plain.Neighbor, "with plain code")
	v.want(promise, r.Broken == "", "%s", r.Broken)
	return v.faults
}

func (v *verdict) want(rule Rule, holds bool, format string, args ...any) {
	if !holds {
		v.faults = append(v.faults, fault{rule, fmt.Sprintf(format, args...)})
	}
}

// compareWaits also accepts a mean that is low enough. Where about half of the requests are refused at
// once, a few of them move the median from the time of a refusal to that of an answer.
func (v *verdict) compareWaits(rule Rule, p period, factor float64, other period, when string) {
	within := func(d, others time.Duration) bool { return d <= time.Duration(factor*float64(others))+slackTime }
	holds := v.RealTime || within(p.Wait, other.Wait) || within(p.Mean, other.Mean) || (v.Except.Wait > 0 && p.Wait <= v.Except.Wait)
	v.want(rule, holds, "the median wait is %v, and %v %s", p.Wait, other.Wait, when)
}

func (v *verdict) compareWork(rule Rule, p period, factor float64, other period, when string) {
	compare := func(what string, n, others float64) {
		// In real time, a pause of the process lets requests pile up.
		v.want(rule, v.RealTime || n <= max(factor*others+slackWork, v.Except.Work), "%.0f %s, and %.0f %s", n, what, others, when)
	}
	compare("requests are open", p.Work.Requests, other.Work.Requests)
	compare("calls are in progress", p.Work.Calls, other.Work.Calls)
	compare("sockets are open", p.Work.Sockets, other.Work.Sockets)
}
