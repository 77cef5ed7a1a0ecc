package curves

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

const service = 100 * time.Millisecond

// shedding returns a well-behaved Program that serves 100 requests per second and rejects the
// excess.
func shedding(_ *testing.T, w *World) Program {
	pool := w.NewPool(10, 5)
	return Program{
		Request:  func(ctx context.Context, _ int) error { return pool.Do(ctx, service) },
		Neighbor: func(context.Context, int) error { return nil },
	}
}

// Each case injects one common overload bug into shedding, and checks that the corresponding rule
// detects it.
func TestRuleViolations(t *testing.T) {
	for name, x := range map[string]struct {
		load      float64
		injectBug func(w *World, p *Program)
		want      Rule
	}{
		"concurrency limit too low": {0.9, func(w *World, p *Program) { p.Request = viaPool(w.NewPool(5, 0)) }, Serves},
		"queue of expired requests": {4, func(w *World, p *Program) { p.Request = viaPool(w.NewPool(10, 10_000)) }, Goodput},
		"growing queue":             {1.1, func(w *World, p *Program) { p.Request = viaPool(w.NewPool(10, 10_000)) }, Steady},
		"long queue":                {2, func(w *World, p *Program) { p.Request = viaPool(w.NewPool(10, 100)) }, Waits},
		"abandoned work": {0.5, func(w *World, p *Program) {
			p.Request = withHook(p.Request, func() { time.AfterFunc(2*time.Second, w.Begin()) })
		}, Work},
		"call amplification": {0.5, func(w *World, p *Program) {
			p.Request = withHook(p.Request, func() {
				for range 5 {
					w.Begin()()
				}
			})
		}, Calls},
		"stuck circuit breaker": {2, func(_ *World, p *Program) { p.Request = withStuckBreaker(p.Request) }, Recovers},
		"shared pool":           {4, func(_ *World, p *Program) { p.Neighbor = p.Request }, Neighbors},
		"broken promise":        {0.5, func(_ *World, p *Program) { p.Promise = func() error { return ErrBusy } }, promise},
	} {
		t.Run(name, func(t *testing.T) {
			c := Curve{Capacity: 100, Deadline: 3 * time.Second, Duration: 12 * time.Second, Recovery: time.Second}
			baseline := c.measureAll(t, shedding, []float64{x.load})[0]
			require.Empty(t, c.violations(baseline, baseline))
			require.InEpsilon(t, 100*min(x.load, 1), baseline.Goodput, 0.02)

			buggy := c.measureAll(t, func(t *testing.T, w *World) Program {
				p := shedding(t, w)
				x.injectBug(w, &p)
				return p
			}, []float64{x.load})[0]
			isWanted := func(f violation) bool { return f.rule == x.want }
			require.True(t, slices.ContainsFunc(c.violations(buggy, baseline), isWanted), "%v", c.violations(buggy, baseline))

			c.Except = Exception{Failed: 0.01, Goodput: 0.8, Wait: 200 * time.Millisecond, Work: 20, Calls: 4}
			require.True(t, slices.ContainsFunc(c.violations(buggy, baseline), isWanted), "an exception must not apply once its own bound is exceeded")

			c.Except = Exception{Failed: 1, Goodput: 0.01, Wait: time.Minute, Work: 10_000, Calls: 10}
			isExcused := x.want != Neighbors && x.want != promise && x.want != Goodput // the Goodput case serves nothing, which no bound allows
			require.Equal(t, isExcused, !slices.ContainsFunc(c.violations(buggy, baseline), isWanted))

			c.Except.From = x.load + 0.1
			require.True(t, slices.ContainsFunc(c.violations(buggy, baseline), isWanted), "an exception must not apply below its From load")
		})
	}
}

type request = func(context.Context, int) error

func viaPool(pool *Pool) request {
	return func(ctx context.Context, _ int) error { return pool.Do(ctx, service) }
}

func withHook(next request, f func()) request {
	return func(ctx context.Context, i int) error {
		f()
		return next(ctx, i)
	}
}

func withStuckBreaker(next request) request {
	var open atomic.Bool
	return func(ctx context.Context, i int) error {
		if open.Load() || next(ctx, i) != nil {
			open.Store(true)
			return errors.New("the breaker is open")
		}
		return nil
	}
}
