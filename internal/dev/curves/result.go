package curves

import (
	"slices"
	"time"
)

// result holds the measurements of one program at one point.
type result struct {
	Load     float64
	Requests int     // requests sent during the load, excluding the recovery phase
	Failed   int     // how many of those failed
	Reason   string  // error text of the first failure
	Goodput  float64 // successes per second during the second half of the load
	Calls    float64 // dependency calls per request

	// Early and Late cover the second and last quarters of the load. The first quarter is a warm-up
	// in which queues fill.
	Early, Late period

	Recovered time.Duration // from the end of the overload until the last failed request arrived
	After     period        // starts Curve.Recovery after the overload ends

	NeighborFailed int
	Neighbor       period

	Broken string // error text from Program.Promise, if it failed
}

// period summarizes the requests that arrived during a time interval.
type period struct {
	Wait   time.Duration // median latency, including failed and rejected requests
	Mean   time.Duration // mean latency of the same requests
	Failed float64       // fraction of requests that failed
	Work   work
}

func (c Curve) summarize(during, after, neighbor []sample) result {
	quarter := c.Duration / 4
	r := result{
		Requests: len(during),
		Early:    periodOf(during, quarter, 2*quarter),
		Late:     periodOf(during, 3*quarter, c.Duration),
		After:    periodOf(after, c.Duration+c.Recovery, maxRequestTime),
		Neighbor: periodOf(neighbor, 0, c.Duration),
	}
	for _, s := range slices.Backward(during) {
		switch {
		case s.err != nil:
			r.Failed++
			r.Reason = s.err.Error()
		case s.ended >= 2*quarter && s.ended < c.Duration:
			r.Goodput += 1 / (2 * quarter).Seconds()
		}
	}
	for _, s := range after {
		if s.err != nil {
			r.Recovered = s.arrived - c.Duration
		}
	}
	for _, s := range neighbor {
		if s.err != nil {
			r.NeighborFailed++
		}
	}
	return r
}

// periodOf summarizes the samples that arrived in [from, to).
func periodOf(samples []sample, from, to time.Duration) period {
	var waits []time.Duration
	var waited time.Duration
	var failed float64
	var sum work
	for _, s := range samples {
		if s.arrived >= from && s.arrived < to {
			waits = append(waits, s.ended-s.arrived)
			waited += s.ended - s.arrived
			sum.Requests += s.work.Requests
			sum.Calls += s.work.Calls
			sum.Sockets += s.work.Sockets
			if s.err != nil {
				failed++
			}
		}
	}
	if len(waits) == 0 {
		return period{}
	}
	slices.Sort(waits)
	n := float64(len(waits))
	return period{waits[len(waits)/2], waited / time.Duration(len(waits)), failed / n, work{sum.Requests / n, sum.Calls / n, sum.Sockets / n}}
}
