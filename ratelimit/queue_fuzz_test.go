package ratelimit_test

import (
	"context"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distkit/distkit/ratelimit"
	"github.com/stretchr/testify/require"
)

// waitOutcome is when a call to Queue.Wait returns, and with what error.
type waitOutcome struct {
	at  time.Duration
	err error
}

// queueDefinition is a sequential leaky bucket. Callers are identified by number.
type queueDefinition struct {
	interval time.Duration
	capacity int

	next     time.Duration // earliest time of the next release
	waiting  []int
	outcomes map[int]waitOutcome
}

// advance releases the callers that are due by now.
func (q *queueDefinition) advance(now time.Duration) {
	for len(q.waiting) > 0 && q.next <= now {
		q.outcomes[q.waiting[0]] = waitOutcome{q.next, nil}
		q.waiting = q.waiting[1:]
		q.next += q.interval
	}
}

func (q *queueDefinition) arrive(caller int, now time.Duration) {
	switch {
	case q.next <= now:
		q.outcomes[caller] = waitOutcome{now, nil}
		q.next = now + q.interval
	case len(q.waiting) == q.capacity:
		q.outcomes[caller] = waitOutcome{now, ratelimit.ErrQueueFull}
	default:
		q.waiting = append(q.waiting, caller)
	}
}

// cancel removes and returns the caller at a position in the queue.
func (q *queueDefinition) cancel(position int, now time.Duration) int {
	caller := q.waiting[position]
	q.waiting = slices.Delete(q.waiting, position, position+1)
	q.outcomes[caller] = waitOutcome{now, context.Canceled}
	return caller
}

// FuzzQueue compares the outcome of every Wait with the definition. Each step is two bytes: the
// milliseconds since the previous one, and an action. An odd action cancels a waiter, if there is
// one, and any other adds a caller.
func FuzzQueue(f *testing.F) {
	f.Add(uint8(9), uint8(3), []byte{0, 0, 0, 0, 1, 0, 1, 0, 1, 0, 1, 3, 6, 0, 200, 0, 0, 0, 1, 1, 1, 0})
	f.Add(uint8(1), uint8(0), []byte{0, 0, 1, 0, 1, 0})
	f.Fuzz(func(t *testing.T, milliseconds, capacity uint8, steps []byte) {
		synctest.Test(t, func(t *testing.T) {
			want := queueDefinition{
				interval: (1 + time.Duration(milliseconds)) * time.Millisecond,
				capacity: int(capacity),
				outcomes: map[int]waitOutcome{},
			}
			q := must(ratelimit.NewQueue(ratelimit.Every(want.interval), want.capacity))
			got := make([]waitOutcome, min(len(steps)/2, 300))
			cancels := make([]context.CancelFunc, len(got))
			var running sync.WaitGroup
			start := time.Now()
			for i := range got {
				// The extra microsecond keeps a step from coinciding with a release.
				time.Sleep(time.Duration(steps[2*i])*time.Millisecond + time.Microsecond)
				now := time.Since(start)
				want.advance(now)
				if action := int(steps[2*i+1]); action%2 == 1 && len(want.waiting) > 0 {
					caller := want.cancel(action/2%len(want.waiting), now)
					cancels[caller]()
				} else {
					want.arrive(i, now)
					ctx, cancel := context.WithCancel(t.Context())
					cancels[i] = cancel
					running.Go(func() {
						err := q.Wait(ctx)
						got[i] = waitOutcome{time.Since(start), err}
					})
				}
				synctest.Wait()
				require.Equal(t, len(want.waiting), q.Len(), "Len after step %d", i)
			}

			running.Wait()
			want.advance(ratelimit.InfDuration)
			const rounding = 10 // nanoseconds
			for i, outcome := range got {
				require.ErrorIs(t, outcome.err, want.outcomes[i].err, "caller %d", i)
				require.InDelta(t, want.outcomes[i].at, outcome.at, rounding, "caller %d", i)
			}
		})
	})
}
