package curves

import (
	"cmp"
	"fmt"
	"strings"
	"time"
)

// Exception loosens the rules that cannot hold for a curve. It cannot switch a rule off: each field is a
// bound that holds instead, and a field that is 0 leaves its rules as they are.
type Exception struct {
	Reason      string
	From, Until float64 // the first and the last load to which the exception applies, by default all

	Failed  float64       // rules 1 and 4: the share of the requests that may fail, beyond those of plain code
	Goodput float64       // rule 2: the share that takes the place of nine tenths
	Wait    time.Duration // rules 3 and 4: the median wait that is always allowed
	Work    float64       // rule 3: the open requests, calls in progress and sockets that are always allowed
	Calls   float64       // rule 3: the calls for each request that are always allowed
}

// at returns e if it applies to a load, and otherwise no exception.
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
	add(e.Failed > 0, "%.3g %% more failures", 100*e.Failed)
	add(e.Goodput > 0, "%.3g %% of the goodput", 100*e.Goodput)
	add(e.Wait > 0, "a median wait of %v", e.Wait)
	add(e.Work > 0, "work of %g", e.Work)
	add(e.Calls > 0, "%g calls for each request", e.Calls)
	from, until := max(e.From, loads[0]), cmp.Or(e.Until, loads[len(loads)-1])
	return fmt.Sprintf("From %gx to %gx the rules allow %s, because %s.", from, until, strings.Join(bounds, " and "), e.Reason)
}
