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
	"google.golang.org/grpc/codes"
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
				"alone":          must(grpclimit.New(broken, grpclimit.WithFailOpen())),
				"before a meter": must(grpclimit.New(broken, grpclimit.WithFailOpen(), grpclimit.WithMeter(nil, healthy))),
				"as a meter":     must(grpclimit.New(healthy, grpclimit.WithFailOpen(), grpclimit.WithMeter(nil, broken))),
				"for messages":   must(grpclimit.New(healthy, grpclimit.WithFailOpen(), grpclimit.WithMessages(broken, 0))),
			} {
				assert.Equal(t, want, inMemoryServer(t, limit).dial(t).upload(t.Context(), 1).code, "%v, %s", err, name)
			}
		}
	})
}

// A result that comes with an error other than ErrDegraded is not a decision.
func TestAllowedResultWithError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		limit := must(grpclimit.New(stubDecider{Result: ratelimit.Result{Allowed: true}, err: errors.New("down")}))
		assert.Equal(t, codes.Unavailable, inMemoryServer(t, limit).dial(t).call(t.Context(), get, 1).code)
	})
}
