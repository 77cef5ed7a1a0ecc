package httplimit_test

import (
	"context"
	"net/http"
	"testing"
	"time"

	"github.com/distkit/distkit/ratelimit"
	"github.com/distkit/distkit/ratelimit/httplimit"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestBadOptions(t *testing.T) {
	d := keyed(t, ratelimit.PerSecond(1))
	for want, opts := range map[string][]httplimit.Option{
		"httplimit: WithShadow, WithSoft and WithDelay are mutually exclusive":   {httplimit.WithShadow(), httplimit.WithDelay(time.Second)},
		"httplimit: delay is 0s, want more than 0":                               {httplimit.WithDelay(0)},
		"httplimit: option 1 of New is nil":                                      {httplimit.WithShadow(), nil},
		"httplimit: concurrency is 0, want at least 1":                           {httplimit.WithConcurrency(0)},
		"httplimit: number of policy names is 2, want 1, one for each limit":     {httplimit.WithPolicy("a", "b")},
		`httplimit: name of policy 0 is "\n", want printable ASCII`:              {httplimit.WithPolicy("\n")},
		`httplimit: name of policy 0 is "", want printable ASCII`:                {httplimit.WithPolicy("")},
		"httplimit: WithoutHeaders and WithLegacyHeaders are mutually exclusive": {httplimit.WithoutHeaders(), httplimit.WithLegacyHeaders()},
	} {
		_, err := httplimit.New(d, append(opts, httplimit.WithKey(httplimit.KeyByIP()))...)
		assert.EqualError(t, err, want)
	}
	_, err := newByIP(nil)
	assert.EqualError(t, err, "httplimit: limiter is nil, want a Decider")
	var none *ratelimit.Keyed
	_, err = newByIP(none)
	assert.EqualError(t, err, "httplimit: limiter is a nil *ratelimit.Keyed, want a non-nil Decider")
	_, err = rulesByIP(httplimit.Rule{Pattern: "/", Limiter: none})
	assert.ErrorContains(t, err, "limiter is a nil *ratelimit.Keyed, want a non-nil Decider")
	_, err = newByIP(d, httplimit.WithSoft(ratelimit.Limit{}))
	assert.ErrorIs(t, err, ratelimit.ErrInvalidLimit)
	var zero httplimit.Middleware
	assert.Equal(t, http.StatusOK, get(zero.Handler(&recordingHandler{}), "/").Code)
}

// WithPolicy has no effect if it is given no names.
func TestWithPolicyWithoutNames(t *testing.T) {
	plan, err := ratelimit.NewPlan(ratelimit.PerSecond(1))
	require.NoError(t, err)
	plans, err := ratelimit.NewPlans(func(context.Context, string) (*ratelimit.Plan, error) { return plan, nil })
	require.NoError(t, err)
	_, err = newByIP(plans, httplimit.WithPolicy([]string{}...))
	require.NoError(t, err)
}
