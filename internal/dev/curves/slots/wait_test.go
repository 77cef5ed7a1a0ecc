package slots

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/distkit/distkit/internal/dev/curves"
	"github.com/distkit/distkit/internal/sleep"
	"github.com/distkit/distkit/ratelimit"
	"github.com/stretchr/testify/require"
)

const busyKey = "busy"

type waitFunc func(ctx context.Context, key string) (release func(), err error)

// waitingCalls returns a program that waits up to maxWait for a slot, and then makes a call.
func waitingCalls(w *curves.World, wait waitFunc, maxWait, callTime time.Duration) curves.Program {
	call := func(ctx context.Context, key string) error {
		waitCtx, cancel := context.WithTimeout(ctx, maxWait)
		defer cancel()
		release, err := wait(waitCtx, key)
		if err != nil {
			return err
		}
		defer release()
		defer w.Begin()()
		sleep.For(ctx, callTime)
		return ctx.Err()
	}
	return curves.Program{
		Request:  func(ctx context.Context, _ int) error { return call(ctx, busyKey) },
		Neighbor: func(ctx context.Context, i int) error { return call(ctx, fmt.Sprint(i)) },
	}
}

// channelSemaphore limits only the busy key, because each of the other keys makes a single call.
func channelSemaphore(size int) waitFunc {
	held := make(chan struct{}, size)
	return func(ctx context.Context, key string) (func(), error) {
		if key != busyKey {
			return func() {}, nil
		}
		select {
		case held <- struct{}{}:
			return func() { <-held }, nil
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// A single customer makes calls at a fixed rate. As Slots.Wait advises, the wait has a deadline well
// below the caller's timeout.
func TestWait(t *testing.T) {
	for name, x := range map[string]struct {
		size              int
		callTime, maxWait time.Duration
		curves.Curve
	}{
		"one slot":   {1, 10 * time.Second, 25 * time.Second, curves.Curve{Duration: time.Hour}},
		"two slots":  {2, 2 * time.Second, 5 * time.Second, curves.Curve{Duration: 5 * time.Minute, Gate: []float64{0.9, 4}}},
		"many slots": {100, 100 * ms, 100 * ms, curves.Curve{Duration: 2 * time.Second, Gate: []float64{4}}},
	} {
		t.Run(name, func(t *testing.T) {
			curve := x.Curve
			curve.Capacity = float64(x.size) / x.callTime.Seconds()
			curve.Limited = true
			curve.Deadline = 4 * x.maxWait
			curve.Recovery = x.maxWait + x.callTime
			curve.Distkit = func(t *testing.T, w *curves.World) curves.Program {
				slots, err := ratelimit.NewSlots(func(context.Context, string) (int, error) { return x.size, nil })
				require.NoError(t, err)
				return waitingCalls(w, slots.Wait, x.maxWait, x.callTime)
			}
			curve.Plain = func(_ *testing.T, w *curves.World) curves.Program {
				return waitingCalls(w, channelSemaphore(x.size), x.maxWait, x.callTime)
			}
			curves.Check(t, curve)
		})
	}
}
