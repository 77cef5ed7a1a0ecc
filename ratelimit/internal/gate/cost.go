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

// SetCost sets a request's cost on the meters of every ticket in ctx, except those whose cost was
// set by SetMeterCost. found is false if the request has no meters. Errors have no package prefix.
func SetCost(ctx context.Context, n int64) (found bool, err error) {
	return updateCosts(ctx, n, func(_ ratelimit.Charger, m *stageState) {
		if !m.costPinned {
			m.report(n)
		}
	})
}

// SetMeterCost is like SetCost for a single meter. It returns an error if the request has meters
// but meter is not one of them.
func SetMeterCost(ctx context.Context, meter ratelimit.Charger, n int64) (found bool, err error) {
	matched := false
	found, err = updateCosts(ctx, n, func(c ratelimit.Charger, m *stageState) {
		if Same(c, meter) {
			matched = true
			m.report(n)
			m.costPinned = true
		}
	})
	if found && err == nil && !matched {
		err = fmt.Errorf("meter of type %T does not apply to this request; use one that was passed to WithMeter", meter)
	}
	return found, err
}

// Same reports whether a and b are the same limiter. Unlike ==, it returns false instead of
// panicking if they are not comparable.
func Same(a, b any) bool { return reflect.ValueOf(a).Comparable() && a == b }

// updateCosts validates the cost n, then calls set for each meter of every ticket in ctx.
func updateCosts(ctx context.Context, n int64, set func(ratelimit.Charger, *stageState)) (found bool, err error) {
	if n < 0 {
		return true, fmt.Errorf("cost is %d, want at least 0", n)
	}
	for t := innermost(ctx); t != nil; t = innermost(t.Context) {
		if len(t.stack.config.Meters) == 0 {
			continue
		}
		found = true
		if !t.updateCosts(set) {
			err = errors.New("cost is already settled; call SetCost before the handler returns")
		}
	}
	return found, err
}

// updateCosts calls set for each of the ticket's meters. If the ticket is already settled, it does
// nothing and returns false.
func (t *Ticket) updateCosts(set func(ratelimit.Charger, *stageState)) bool {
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

// anyMeters is set once the process creates a Stack with meters. Until then, Passed and Refused
// skip the context lookup.
var anyMeters atomic.Bool

// Passed records on every ticket in ctx that an inner middleware allowed the request.
func Passed(ctx context.Context, middleware any) {
	if anyMeters.Load() {
		recordInner(ctx, middleware, true)
	}
}

// Refused records on every ticket in ctx that an inner middleware rejected the request, so that
// Settle can refund the meters.
func Refused(ctx context.Context, middleware any) {
	if anyMeters.Load() {
		recordInner(ctx, middleware, false)
	}
}

// innerMiddleware is a middleware that a request reached after its ticket was issued.
type innerMiddleware struct {
	middleware any
	allowed    bool // it allowed the request or at least one subrequest
}

func recordInner(ctx context.Context, middleware any, allowed bool) {
	for t := innermost(ctx); t != nil; t = innermost(t.Context) {
		t.mu.Lock()
		if i := slices.IndexFunc(t.inner, func(in innerMiddleware) bool { return in.middleware == middleware }); i >= 0 {
			t.inner[i].allowed = t.inner[i].allowed || allowed
		} else {
			t.inner = append(t.inner, innerMiddleware{middleware, allowed})
		}
		t.mu.Unlock()
	}
}

// rejectedByInner reports whether an inner middleware rejected the request before it reached the
// handler. A handler can also send subrequests with the same context, and their rejection should
// not count. The handler is assumed to have run if it reported a cost, or if the rejecting
// middleware also allowed a request. The caller must hold t.mu.
func (t *Ticket) rejectedByInner() bool {
	return !t.reported && len(t.inner) > 0 && !t.inner[len(t.inner)-1].allowed
}

// innermost returns the most recently added Ticket in ctx, or nil.
func innermost(ctx context.Context) *Ticket {
	t, _ := ctx.Value(ticketKey{}).(*Ticket)
	return t
}
