// Package slots contains the load curves for httplimit.WithSlots and ratelimit.Slots.Wait.
package slots

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distkit/distkit/internal/dev/curves"
	"github.com/distkit/distkit/ratelimit"
	"github.com/distkit/distkit/ratelimit/httplimit"
	"github.com/stretchr/testify/require"
)

const ms = time.Millisecond

// store simulates a remote limiter by adding latency to an in-memory one and counting its round
// trips.
type store struct {
	world     *curves.World
	roundTrip time.Duration
}

// trip simulates a round trip, calling f at the halfway point.
func (s store) trip(f func()) {
	defer s.world.Begin()()
	time.Sleep(s.roundTrip / 2)
	f()
	time.Sleep(s.roundTrip / 2)
}

type remoteSlots struct {
	store
	slots *ratelimit.Slots
}

func (s remoteSlots) Acquire(ctx context.Context, key string) (_ func(), r ratelimit.Result, err error) {
	var release func()
	s.trip(func() { release, r, err = s.slots.Acquire(ctx, key) })
	if !r.Allowed {
		return release, r, err
	}
	return func() { s.trip(release) }, r, err
}

type remoteMeter struct {
	store
	ratelimit.Charger
}

func (m remoteMeter) Decide(ctx context.Context, key string, n int64) (r ratelimit.Result, err error) {
	m.trip(func() { r, err = m.Charger.Decide(ctx, key, n) })
	return r, err
}

func (m remoteMeter) Refund(ctx context.Context, key string, n int64) (err error) {
	m.trip(func() { err = m.Charger.Refund(ctx, key, n) })
	return err
}

func (s store) newSlots(t *testing.T, size int) remoteSlots {
	slots, err := ratelimit.NewSlots(func(context.Context, string) (int, error) { return size, nil })
	require.NoError(t, err)
	return remoteSlots{s, slots}
}

func unlimited(t *testing.T) *ratelimit.Keyed {
	k, err := ratelimit.NewKeyed(ratelimit.Unlimited)
	require.NoError(t, err)
	return k
}

func byPath(r *http.Request) (string, error) { return r.URL.Path, nil }

func get(ctx context.Context, h http.Handler, path string) error {
	w := httptest.NewRecorder()
	h.ServeHTTP(w, httptest.NewRequestWithContext(ctx, http.MethodGet, path, nil))
	if w.Code != http.StatusOK {
		return errors.New(http.StatusText(w.Code))
	}
	return nil
}

func program(h http.Handler) curves.Program {
	return curves.Program{
		Request:  func(ctx context.Context, _ int) error { return get(ctx, h, "/busy") },
		Neighbor: func(ctx context.Context, i int) error { return get(ctx, h, fmt.Sprint("/", i)) },
	}
}

// A single customer opens streams at a fixed rate. The baseline rejects a request immediately if no
// slot is free.
func TestSlots(t *testing.T) {
	for name, x := range map[string]struct {
		size              int
		stream, roundTrip time.Duration
		curves.Curve
	}{
		"one slot":     {1, 10 * time.Second, ms, curves.Curve{Duration: time.Hour}},
		"four slots":   {4, time.Second, ms, curves.Curve{Duration: 2 * time.Minute, Gate: []float64{0.9, 4}}},
		"many slots":   {100, 100 * ms, ms, curves.Curve{Duration: 4 * time.Second}},
		"short calls":  {4, 10 * ms, ms, curves.Curve{Duration: 4 * time.Second, Gate: []float64{4}}},
		"Redis is far": {4, time.Second, 200 * ms, curves.Curve{Duration: 2 * time.Minute}},
	} {
		t.Run(name, func(t *testing.T) {
			stream := http.HandlerFunc(func(http.ResponseWriter, *http.Request) { time.Sleep(x.stream) })
			curve := x.Curve
			curve.Capacity = float64(x.size) / (x.stream + x.roundTrip).Seconds()
			curve.Recovery = 2*x.stream + 50*ms // requests sent during the overload may wait this long for a slot
			curve.Distkit = func(t *testing.T, w *curves.World) curves.Program {
				slots := store{w, x.roundTrip}.newSlots(t, x.size)
				limit, err := httplimit.New(unlimited(t), httplimit.WithKey(byPath), httplimit.WithSlots(slots))
				require.NoError(t, err)
				return program(limit.Handler(stream))
			}
			curve.Plain = func(t *testing.T, w *curves.World) curves.Program {
				slots := store{w, x.roundTrip}.newSlots(t, x.size)
				return program(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
					release, result, _ := slots.Acquire(r.Context(), r.URL.Path)
					defer release()
					if !result.Allowed {
						w.WriteHeader(http.StatusTooManyRequests)
						return
					}
					stream(w, r)
				}))
			}
			curves.Check(t, curve)
		})
	}
}

// A client with one slot sends each request as soon as it receives the previous response, and must
// never be rejected. With two meters, as in the manual, the slot is released three round trips
// after the response. Retrying the acquisition also takes round trips, so the wait is long enough
// at any latency.
func TestSequentialClientWithOneSlot(t *testing.T) {
	for _, roundTrip := range []time.Duration{ms, 20 * ms, 200 * ms} {
		synctest.Test(t, func(t *testing.T) {
			s := store{new(curves.World), roundTrip}
			estimate := func(*http.Request) int64 { return 100 }
			limit, err := httplimit.New(remoteMeter{s, unlimited(t)}, httplimit.WithKey(httplimit.KeyByIP()), httplimit.WithSlots(s.newSlots(t, 1)),
				httplimit.WithMeter(estimate, remoteMeter{s, unlimited(t)}, remoteMeter{s, unlimited(t)}))
			require.NoError(t, err)
			responses := make(chan bool)
			h := limit.Handler(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
				responses <- httplimit.SetCost(r.Context(), 1) == nil
			}))

			rejected := 0
			for range 45 {
				go func() {
					if get(t.Context(), h, "/") != nil {
						responses <- false
					}
				}()
				if !<-responses {
					rejected++
				}
			}
			time.Sleep(time.Minute)
			require.Zero(t, rejected, "with a round trip of %v", roundTrip)
		})
	}
}
