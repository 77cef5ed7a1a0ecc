package quorum

import (
	"context"
	"fmt"
	"net/http"
	"sync"
	"testing"
	"time"

	"github.com/distkit/distkit/internal/dev/curves"
	"github.com/distkit/distkit/internal/sleep"
	"github.com/distkit/distkit/quorum"
	"github.com/distkit/distkit/quorum/hints"
	"github.com/distkit/distkit/quorum/httpquorum"
	"github.com/stretchr/testify/require"
)

// Replica c has recovered from a one-hour outage, during which three nodes each stored one hint per
// second for it.
const (
	senders        = 3
	hintsPerSender = 3600
)

// The measured requests are reads from replica c, which compete with hint replay.
func TestHandoff(t *testing.T) {
	const faster = "replay uses the replica's spare capacity to finish sooner than the baseline"
	const probing = "a load-shedding replica reveals its capacity only by rejecting calls, so the manual recommends WithRate"
	for name, x := range map[string]struct {
		queue int
		opts  []hints.ReplayOption
		curves.Curve
	}{
		"near": {queue: 100, Curve: curves.Curve{
			// In about 20% of runs, reads still take 420 ms instead of 120 ms ten seconds after an
			// overload.
			Distance: ms, Gate: []float64{0.5}, Except: curves.Exception{Reason: faster, Goodput: 0.8, Wait: 500 * ms, Work: 55},
		}},
		"200 ms away": {queue: 100, Curve: curves.Curve{Distance: 200 * ms, Except: curves.Exception{Reason: faster, Failed: 0.06, Work: 130}}},
		"to a replica that sheds": {queue: 10, Curve: curves.Curve{
			// At half capacity, 5% to 13% of reads fail. Up to 40% may fail in the three seconds
			// after an overload.
			Distance: ms, Except: curves.Exception{Reason: probing, Failed: 0.45, Goodput: 0.75},
		}},
		"the same with WithRate": {queue: 10, opts: []hints.ReplayOption{hints.WithRate(5)}, Curve: curves.Curve{Distance: ms}},
	} {
		t.Run(name, func(t *testing.T) {
			c := cluster{workers: 10, queue: x.queue, service: 50 * ms}
			curve := x.Curve
			curve.Capacity = c.capacity()
			curve.Deadline = time.Second
			curve.Duration = 12 * time.Second
			curve.Recovery = 10 * time.Second
			curve.Plain = c.handOffBaseline
			curve.Distkit = func(t *testing.T, w *curves.World) curves.Program {
				program, delivered := c.handOff(t, w, x.opts...)
				if w.Load <= 0.5 && x.opts == nil {
					program.Promise = func() error {
						if serial := senders * int(curve.Duration/(c.service+curve.Distance)); delivered() < serial {
							return fmt.Errorf("delivered %d hints, but sequential replay would deliver %d", delivered(), serial)
						}
						return nil
					}
				}
				return program
			}
			curves.Check(t, curve)
		})
	}
}

func (c cluster) handOff(t *testing.T, w *curves.World, opts ...hints.ReplayOption) (_ curves.Program, delivered func() int) {
	client := c.startCoordinator(t, w).client
	var stores []*hints.Memory
	for range senders {
		missed := hints.NewMemory(1 << 30)
		for i := range hintsPerSender {
			require.NoError(t, missed.Put(hints.Hint{Owner: "c", Key: key(i), Value: value}))
		}
		stores = append(stores, missed)
		background(t, func(ctx context.Context) { _ = httpquorum.HandOff(ctx, client, missed, time.Second, opts...) })
	}

	read := func(ctx context.Context, i int) error {
		_, err := client.Get(ctx, quorum.Target{Node: "c", Owner: "c"}, key(i))
		return err
	}
	return curves.Program{Request: read}, func() (n int) {
		for _, s := range stores {
			n += int(s.Stats().Delivered)
		}
		return n
	}
}

// handOffBaseline has each sender replay its hints sequentially, pausing for a second after each
// failure.
func (c cluster) handOffBaseline(t *testing.T, w *curves.World) curves.Program {
	p := c.startBaseline(t, w)
	for range senders {
		background(t, func(ctx context.Context) {
			for left := hintsPerSender; left > 0 && ctx.Err() == nil; {
				if p.call(ctx, http.MethodPut, "c", value) == nil {
					left--
				} else {
					sleep.For(ctx, time.Second)
				}
			}
		})
	}
	return curves.Program{Request: func(ctx context.Context, _ int) error { return p.call(ctx, http.MethodGet, "c", nil) }}
}

// background runs f in a goroutine. When the test ends, it cancels f's context and waits for f to
// return.
func background(t *testing.T, f func(context.Context)) {
	var running sync.WaitGroup
	running.Go(func() { f(t.Context()) })
	t.Cleanup(running.Wait)
}
