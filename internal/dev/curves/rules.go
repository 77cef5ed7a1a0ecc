package curves

import (
	"cmp"
	"fmt"
	"time"
)

// Rule identifies one of the rules in the package comment. Rule 3 is split into four checks.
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
	// maxGrowth limits how much latency and in-flight work may grow from the second quarter of the
	// load to the last. A linearly growing queue has a ratio of 7/3.
	maxGrowth = 1.5
	// maxBaselineRatio is the largest allowed ratio between distkit and the baseline.
	maxBaselineRatio = 3
	// Ratios are meaningless near zero, so comparisons also allow these absolute differences.
	slackTime = 5 * time.Millisecond
	slackWork = 4
)

// violation records a violated rule and the measurements that violate it.
type violation struct {
	rule    Rule
	details string
}

func (f violation) String() string { return fmt.Sprintf("rule %s: %s", f.rule, f.details) }

// ruleChecker collects the violations at one point.
type ruleChecker struct {
	Curve
	violations []violation
}

// violations checks a result against the rules, as relaxed by c.Except.
func (c Curve) violations(r, baseline result) []violation {
	v := ruleChecker{Curve: c}
	v.Except = c.Except.at(r.Load)
	if r.Load <= 1 {
		serves := float64(r.Failed-baseline.Failed) <= v.Except.Failed*float64(r.Requests)
		v.expect(Serves, serves, "%d of %d requests failed, vs. %d for the baseline: %s", r.Failed, r.Requests, baseline.Failed, r.Reason)
	} else {
		goodput := baseline.Goodput
		if c.Limited {
			goodput = c.Capacity
		}
		fraction := cmp.Or(v.Except.Goodput, 0.9)
		v.expect(Goodput, r.Goodput >= fraction*goodput, "goodput is %.4g/s, want at least %g times %.4g/s: %s", r.Goodput, fraction, goodput, r.Reason)
		recovers := r.Recovered <= c.Recovery || (v.Except.Failed > 0 && r.After.Failed <= v.Except.Failed)
		v.expect(Recovers, recovers, "a request failed %v after the overload, want recovery within %v; %.1f%% failed after that", r.Recovered, c.Recovery, 100*r.After.Failed)
		v.compareWaits(Recovers, r.After, maxBaselineRatio, baseline.After, "for the baseline")
	}

	v.compareWaits(Steady, r.Late, maxGrowth, r.Early, "earlier")
	v.compareWork(Steady, r.Late, maxGrowth, r.Early, "earlier")
	v.compareWaits(Waits, r.Late, maxBaselineRatio, baseline.Late, "for the baseline")
	v.compareWork(Work, r.Late, maxBaselineRatio, baseline.Late, "for the baseline")
	v.expect(Calls, r.Calls <= max(maxBaselineRatio*baseline.Calls, v.Except.Calls), "%.3g calls per request, vs. %.3g for the baseline", r.Calls, baseline.Calls)

	v.Except = Exception{} // exceptions never apply to neighbors
	v.expect(Neighbors, r.NeighborFailed <= baseline.NeighborFailed, "%d neighbor requests failed, vs. %d for the baseline", r.NeighborFailed, baseline.NeighborFailed)
	v.compareWaits(Neighbors, r.Neighbor, maxBaselineRatio, baseline.Neighbor, "for the baseline")
	v.expect(promise, r.Broken == "", "%s", r.Broken)
	return v.violations
}

// expect records a violation of the rule unless holds is true.
func (v *ruleChecker) expect(rule Rule, holds bool, format string, args ...any) {
	if !holds {
		v.violations = append(v.violations, violation{rule, fmt.Sprintf(format, args...)})
	}
}

// compareWaits checks that the latency in p is at most factor times that in other. Either the
// median or the mean may satisfy the bound, because the median is unstable when about half the
// requests are rejected immediately.
func (v *ruleChecker) compareWaits(rule Rule, p period, factor float64, other period, when string) {
	within := func(d, others time.Duration) bool { return d <= time.Duration(factor*float64(others))+slackTime }
	holds := v.RealTime || within(p.Wait, other.Wait) || within(p.Mean, other.Mean) || (v.Except.Wait > 0 && p.Wait <= v.Except.Wait)
	v.expect(rule, holds, "median wait is %v, vs. %v %s", p.Wait, other.Wait, when)
}

// compareWork checks that the in-flight work in p is at most factor times that in other.
func (v *ruleChecker) compareWork(rule Rule, p period, factor float64, other period, when string) {
	compare := func(what string, n, others float64) {
		// Skip the check on the real clock, where requests pile up whenever the process is paused.
		v.expect(rule, v.RealTime || n <= max(factor*others+slackWork, v.Except.Work), "%.0f %s, vs. %.0f %s", n, what, others, when)
	}
	compare("requests in flight", p.Work.Requests, other.Work.Requests)
	compare("calls in flight", p.Work.Calls, other.Work.Calls)
	compare("open sockets", p.Work.Sockets, other.Work.Sockets)
}
