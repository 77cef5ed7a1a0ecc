package gate

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"sync/atomic"

	"github.com/distkit/distkit/ratelimit"
)

// SetCost sets the cost of the request of ctx for all meters that it has passed, other than those with a
// cost of their own. found is false if it has passed none. The text of the error begins without the name of
// a package.
func SetCost(ctx context.Context, n int64) (found bool, err error) {
	return report(ctx, n, func(_ ratelimit.Charger, m *taken) {
		if !m.ownCost {
			m.cost = n
		}
	})
}

// SetMeterCost is SetCost for one meter. It is an error if the request has passed only other meters.
func SetMeterCost(ctx context.Context, meter ratelimit.Charger, n int64) (found bool, err error) {
	passed := false
	found, err = report(ctx, n, func(c ratelimit.Charger, m *taken) {
		if Same(c, meter) {
			passed = true
			m.cost = n
			m.ownCost = true
		}
	})
	if found && err == nil && !passed {
		err = fmt.Errorf("meter is a %T that the request has not passed, want an argument of WithMeter", meter)
	}
	return found, err
}

// Same reports whether a and b are the same limiter. Values that cannot be compared are not.
func Same(a, b any) bool { return reflect.ValueOf(a).Comparable() && a == b }

// report calls set for each meter that the request of ctx has passed, if the cost n is valid.
func report(ctx context.Context, n int64, set func(ratelimit.Charger, *taken)) (found bool, err error) {
	if n < 0 {
		return true, fmt.Errorf("cost is %d, want at least 0", n)
	}
	for t := innermost(ctx); t != nil; t = innermost(t.Context) {
		if len(t.stack.config.Meters) == 0 {
			continue
		}
		found = true
		if !t.report(set) {
			err = errors.New("cost is settled already, want SetCost before the handler returns")
		}
	}
	return found, err
}

// report calls set for each meter of t. It returns false if it is too late.
func (t *Ticket) report(set func(ratelimit.Charger, *taken)) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.settled {
		return false
	}
	t.reported = true
	for i, meter := range t.stack.config.Meters {
		set(meter, t.meter(i))
	}
	return true
}

// metered is set when the process has a Stack with meters. Until then Passed need not search a context.
var metered atomic.Bool

// Passed tells the tickets in ctx that a middleware further in has let their request pass.
func Passed(ctx context.Context, middleware any) {
	if metered.Load() {
		noteInner(ctx, middleware, true)
	}
}

// Refused tells the tickets in ctx that a middleware further in has refused their request.
func Refused(ctx context.Context, middleware any) {
	if metered.Load() {
		noteInner(ctx, middleware, false)
	}
}

// inner is a middleware that a request has reached after it got its ticket.
type inner struct {
	middleware any
	passed     bool // at least once
}

func noteInner(ctx context.Context, middleware any, passed bool) {
	for t := innermost(ctx); t != nil; t = innermost(t.Context) {
		t.mu.Lock()
		if i := slices.IndexFunc(t.inner, func(in inner) bool { return in.middleware == middleware }); i >= 0 {
			t.inner[i].passed = t.inner[i].passed || passed
		} else {
			t.inner = append(t.inner, inner{middleware, passed})
		}
		t.mu.Unlock()
	}
}

// unserved reports whether the request has ended at a middleware further in. A handler may also make
// requests of its own with its context. It has begun if it has reported a cost, or if the middleware that
// refused one of them has let another pass. The caller holds the lock.
func (t *Ticket) unserved() bool {
	return !t.reported && len(t.inner) > 0 && !t.inner[len(t.inner)-1].passed
}

// innermost returns the ticket of the last stack that ctx has passed, or nil.
func innermost(ctx context.Context) *Ticket {
	t, _ := ctx.Value(ticketKey{}).(*Ticket)
	return t
}
