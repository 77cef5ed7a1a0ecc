package grpclimit_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/distkit/distkit/ratelimit"
	"github.com/distkit/distkit/ratelimit/grpclimit"
	"github.com/stretchr/testify/assert"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// failingCharger is a Charger whose Decide method always fails with an error that wraps err.
type failingCharger struct {
	ratelimit.Charger
	err error
}

func (f failingCharger) Decide(context.Context, string, int64) (ratelimit.Result, error) {
	return ratelimit.Result{}, fmt.Errorf("wrapped: %w", f.err)
}

// Keep this test in sync with the one of the same name in httplimit.
func TestFailOpenOnlyOnOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		healthy := keyed(ratelimit.Unlimited)
		for err, want := range map[error]codes.Code{
			errors.New("down"):        codes.OK,
			ratelimit.ErrNoPlan:       codes.InvalidArgument,
			ratelimit.ErrInvalidLimit: codes.Unavailable,
			ratelimit.ErrQueueFull:    codes.Unavailable,
		} {
			broken := failingCharger{healthy, err}
			for name, limit := range map[string]*grpclimit.Interceptor{
				"alone":          must(grpclimit.New(broken, byPeer, grpclimit.WithFailOpen())),
				"before a meter": must(grpclimit.New(broken, byPeer, grpclimit.WithFailOpen(), grpclimit.WithMeter(nil, healthy))),
				"as a meter":     must(grpclimit.New(healthy, byPeer, grpclimit.WithFailOpen(), grpclimit.WithMeter(nil, broken))),
				"for messages":   must(grpclimit.New(healthy, byPeer, grpclimit.WithFailOpen(), grpclimit.WithMessages(broken, 0))),
			} {
				assert.Equal(t, want, inMemoryServer(t, limit).dial(t).upload(t.Context(), 1).code, "%v, %s", err, name)
			}
		}
	})
}

// A result that comes with an error other than ErrDegraded is not a decision.
func TestAllowedResultWithError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		limit := must(grpclimit.New(stubDecider{Allowed: true, err: errors.New("down")}, byPeer))
		assert.Equal(t, codes.Unavailable, inMemoryServer(t, limit).dial(t).call(t.Context(), get, 1).code)
	})
}

// A call makes one lookup, whether it is refunded or rejected, and a failed lookup never fails open.
func TestOneLookupPerCall(t *testing.T) {
	plan := must(ratelimit.NewPlan(ratelimit.PerHour(1)))
	lookups := 0
	var failure error
	limit := must(grpclimit.New(must(ratelimit.NewPlans(func(context.Context, string) (*ratelimit.Plan, error) {
		lookups++
		return plan, failure
	})), grpclimit.WithRefunds(), grpclimit.WithFailOpen(), grpclimit.WithKey(func(context.Context, string) (string, error) { return "ann", nil })))
	for i, want := range []codes.Code{codes.OK, codes.OK, codes.ResourceExhausted, codes.Unavailable} {
		if want == codes.Unavailable {
			failure = errors.New("the database is down")
		}
		_, err := limit.UnaryServer()(t.Context(), nil, &grpc.UnaryServerInfo{FullMethod: get}, func(ctx context.Context, _ any) (any, error) {
			if i == 0 {
				return nil, grpclimit.Refund(ctx)
			}
			return nil, nil
		})
		assert.Equal(t, want, status.Code(err), "call %d", i)
		assert.Equal(t, i+1, lookups, "call %d", i)
	}
}
