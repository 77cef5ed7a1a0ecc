package curves

import (
	"cmp"
	"fmt"
	"strings"
	"time"
)

// Exception relaxes the rules that a curve cannot satisfy. It cannot disable a rule: each nonzero
// field sets an alternative bound, and zero fields have no effect.
type Exception struct {
	Reason      string
	From, Until float64 // inclusive range of loads that the exception covers; 0 means unbounded

	Failed  float64       // rules 1 and 4: fraction of requests that may fail (for rule 1, beyond the baseline)
	Goodput float64       // rule 2: required fraction of goodput, instead of 90%
	Wait    time.Duration // rules 3 and 4: median latency that is always acceptable
	Work    float64       // rule 3: in-flight requests, in-flight calls and sockets that are always acceptable
	Calls   float64       // rule 3: calls per request that are always acceptable
}

// at returns e if it covers the given load, or the zero Exception otherwise.
func (e Exception) at(load float64) Exception {
	if load < e.From || (e.Until > 0 && load > e.Until) {
		return Exception{}
	}
	return e
}

// String describes the bounds and their reason.
func (e Exception) String() string {
	var bounds []string
	add := func(isSet bool, format string, bound any) {
		if isSet {
			bounds = append(bounds, fmt.Sprintf(format, bound))
		}
	}
	add(e.Failed > 0, "%.3g%% more failures", 100*e.Failed)
	add(e.Goodput > 0, "%.3g%% goodput", 100*e.Goodput)
	add(e.Wait > 0, "a median wait of %v", e.Wait)
	add(e.Work > 0, "work of %g", e.Work)
	add(e.Calls > 0, "%g calls per request", e.Calls)
	from, until := max(e.From, loads[0]), cmp.Or(e.Until, loads[len(loads)-1])
	return fmt.Sprintf("From %gx to %gx the rules allow %s, because %s.", from, until, strings.Join(bounds, " and "), e.Reason)
}
