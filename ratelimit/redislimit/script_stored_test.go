package redislimit_test

// The values in this file are what past releases stored at 09:00, and must never change.

import (
	"context"
	"testing"
	"time"

	"github.com/distkit/distkit/ratelimit"
	"github.com/distkit/distkit/ratelimit/redislimit"
	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// storeWith returns a store in which a Redis key has value until expiry, a Unix time in milliseconds.
func storeWith(t *testing.T, key, value string, expiry int64) manualClockStore {
	s := newMorningStore(t)
	require.NoError(t, s.Scripter.(redis.Cmdable).HSet(ctx, s.prefix+key, "value", value, "expiry", expiry).Err())
	return s
}

// The first release did not record the limits in a value. Each of these has 30 events.
func TestStoredBucketWithoutLimits(t *testing.T) {
	const week = 7 * 24 * time.Hour
	for _, c := range []struct {
		limits []ratelimit.Limit
		value  string
		expiry int64
	}{
		{[]ratelimit.Limit{ratelimit.PerDay(100)}, "1767370320000000", 1767370320002},
		{[]ratelimit.Limit{ratelimit.PerDay(7).WithBurst(100)}, "1767714685714285 5", 1767714685716},
		{[]ratelimit.Limit{ratelimit.PerDay(100), ratelimit.Per(7, week).WithBurst(200)}, "1767370320000000 0 1769936400000000 0", 1769936400002},
	} {
		limiter := storeWith(t, "alice", c.value, c.expiry).limiter(t, ratelimit.TokenBucket, c.limits...)
		assert.Equal(t, 70, allowedInTurn(t, limiter), c.value)

		s := storeWith(t, "alice", c.value, c.expiry)
		lookup := func(context.Context, string) (*redislimit.Plan, error) { return redislimit.NewPlan(c.limits...) }
		plans := must[*redislimit.Plans](t)(redislimit.NewPlans(s, lookup, s.options()...))
		assert.Equal(t, 70, allowedInTurn(t, plans), c.value)
	}
}

// Release 3b758925 stored three events.
func TestStoredWindow(t *testing.T) {
	s := storeWith(t, "alice", "86400000 20455 0 3 3600000 490929 0 3", 1767484800001)
	assert.Equal(t, 7, allowedInTurn(t, s.limiter(t, ratelimit.SlidingWindow, ratelimit.PerDay(1000), ratelimit.PerHour(10))))
}

// Release 0584c502's window took a bucket's time for a period. The next write by either script repairs the key.
func TestStoredWindowThatMisreadBucket(t *testing.T) {
	const value = "86400000 20455 0 26062 3600000 490929 0 26062 1767344486400000 0 1 0 86400000000 20 0 26062 10 176734440000 0 0"
	for _, a := range bucketAndWindow {
		s := storeWith(t, "alice", value, 3534688972800001)
		assert.Equal(t, 10, allowedInTurn(t, s.limiter(t, a, ratelimit.PerDay(1000), ratelimit.PerHour(10))), a)
		_, hours := s.stored(t)
		assert.Less(t, hours, 48.0, a)
	}
}

// Release 7a3dcd2b stored 30 events.
func TestStoredQuota(t *testing.T) {
	s := storeWith(t, "alice{}quota", "30 1767344400000000 1767398400000000", 1767398400002)
	assert.Equal(t, 70, allowedInTurn(t, newQuotas(t, s, new(ratelimit.Daily(100, time.UTC)), s.options()...)))
}
