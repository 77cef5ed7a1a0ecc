package waitline

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distkit/distkit/ratelimit/internal/rule"
	"github.com/stretchr/testify/assert"
)

// recordingBucket is a Bucket that records how far each reservation is backdated, and reserves
// nothing.
type recordingBucket struct{ ago []time.Duration }

func (b *recordingBucket) Reserve(_ string, _ int64, ago time.Duration) Reservation {
	b.ago = append(b.ago, ago)
	return nil
}

func TestReservationsAreBackdated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := new(recordingBucket)
		lim := &Limiter{Bucket: b}
		w := newWaiter(t.Context(), "key", 1, time.Minute, 0)
		for _, late := range []time.Duration{3 * time.Millisecond, time.Second} {
			time.Sleep(late)
			lim.reserve(t.Context(), new(queue), w)
		}
		assert.Equal(t, []time.Duration{3 * time.Millisecond, maxBackdate}, b.ago)
	})
}

// rejectOnce is a Source that rejects the first poll with a retry delay of 500 ms, and records the
// time of each poll.
type rejectOnce struct {
	start time.Time
	polls []time.Duration
}

func (r *rejectOnce) Decide(context.Context, string, int64) Decision {
	r.polls = append(r.polls, time.Since(r.start))
	return Decision{Decided: true, Result: rule.Result{Allowed: len(r.polls) > 1, RetryAfter: 500 * time.Millisecond}}
}

func (*rejectOnce) Pace(context.Context, string, int64, rule.Result) Pace { return Pace{Batch: 1} }

// Jitter extends a wait by up to 10%.
func TestJitterRange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		times := map[time.Duration]bool{}
		for range 50 {
			r := &rejectOnce{start: time.Now()}
			lim := &Limiter{Source: r, Owner: r, Jitter: true}
			assert.True(t, lim.Wait(t.Context(), "key", 1, time.Minute).Result.Allowed)
			assert.InDelta(t, 525*time.Millisecond, r.polls[1], float64(25*time.Millisecond))
			times[r.polls[1]] = true
		}
		assert.Greater(t, len(times), 40)
	})
}
