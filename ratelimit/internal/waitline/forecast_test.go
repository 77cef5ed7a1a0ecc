package waitline

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distkit/distkit/ratelimit/internal/rule"
	"github.com/stretchr/testify/assert"
)

// Both paces are 1,000 events a second.
var (
	bucketPace = Pace{Interval: float64(time.Millisecond), Batch: 1}
	windowPace = Pace{Interval: float64(time.Millisecond), Batch: 1000}
)

// pacedSource is a Source that only knows its pace.
type pacedSource struct {
	Source
	pace Pace
}

func (s pacedSource) Pace(string, int64, rule.Result) Pace { return s.pace }

func callerOfWait(n int64, timeout time.Duration) *waiter {
	w := newWaiter(context.Background(), n, timeout, 0)
	w.estimates = true
	return w
}

func requestAtGate(n int64) *waiter { return newWaiter(context.Background(), n, time.Hour, 0) }

// lineOf returns a line whose first waiter may pass in half a second.
func lineOf(p Pace, waiters ...*waiter) *line {
	lim := &Limiter{Source: pacedSource{pace: p}, Estimates: waiters[0].estimates}
	refusal := Decision{Decided: true, Result: rule.Result{RetryAfter: 500 * time.Millisecond}}
	l := &line{forecast: lim.newForecast("key", waiters[0].n, refusal)}
	for _, w := range waiters {
		l.join(w)
	}
	return l
}

func TestForecastOfASharedLine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const ms = time.Millisecond
		for name, x := range map[string]struct {
			line             *line
			forWait, forGate time.Duration // for a further n of 100
		}{
			"all have time": {
				lineOf(bucketPace, callerOfWait(500, time.Hour), requestAtGate(300), callerOfWait(500, time.Hour)),
				802 * ms, 1400 * ms,
			},
			"the second caller has time for 200 of its events": {
				lineOf(bucketPace, callerOfWait(500, time.Hour), callerOfWait(500, 700*ms)),
				502 * ms, 800 * ms,
			},
			"the third caller has no time at all": {
				lineOf(bucketPace, callerOfWait(500, time.Hour), callerOfWait(500, time.Hour), callerOfWait(500, 700*ms)),
				503 * ms, 1100 * ms,
			},
			"the callers leave before the second window": {
				lineOf(windowPace, callerOfWait(800, 1400*ms), callerOfWait(800, 1400*ms), callerOfWait(800, 1400*ms)),
				500 * ms, 1500 * ms,
			},
			"the pace is unknown": {
				lineOf(Pace{Batch: 1}, callerOfWait(500, time.Hour), callerOfWait(500, 100*ms)),
				500 * ms, 500 * ms,
			},
		} {
			assert.Equal(t, x.forWait, x.line.refusal(callerOfWait(100, time.Hour)).Result.RetryAfter, name)
			assert.Equal(t, x.forGate, x.line.refusal(requestAtGate(100)).Result.RetryAfter, name)
		}
	})
}

func TestForecastAfterWaitersHaveLeft(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		caller, request, late := callerOfWait(500, time.Hour), requestAtGate(300), callerOfWait(500, time.Second)
		first, last := requestAtGate(200), requestAtGate(100)
		l := lineOf(bucketPace, caller, request, late, first, last)
		assert.Equal(t, 1, l.needingRefunds)

		passed := Decision{Decided: true, Result: rule.Result{Allowed: true}}
		l.leave(caller, passed, 0)
		l.leave(request, passed, 0)
		l.leave(late, Decision{}, 0)
		assert.Zero(t, l.needingRefunds)
		assert.Equal(t, 1000*time.Millisecond, l.refusal(first).Result.RetryAfter)
		assert.Equal(t, 1100*time.Millisecond, l.refusal(last).Result.RetryAfter)
		assert.Equal(t, 1101*time.Millisecond, l.refusal(callerOfWait(50, time.Hour)).Result.RetryAfter)
	})
}
