package redislimit_test

import (
	"testing"
	"time"

	"github.com/distkit/distkit/ratelimit"
	"github.com/distkit/distkit/ratelimit/redislimit"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// A refund restores exactly what was charged, in both the short and long forms of the stored value,
// and with fractional rates.
func TestRefund(t *testing.T) {
	c, prefix := connect(t)
	for name, limits := range map[string][]ratelimit.Limit{
		"whole": {ratelimit.PerDay(100)}, "parts": {ratelimit.PerDay(7).WithBurst(100)}, "two": {ratelimit.PerDay(100), {Events: 7, Period: 7 * 24 * time.Hour, Burst: 200}},
	} {
		l := must[*redislimit.Limiter](t)(redislimit.NewMulti(c, limits, redislimit.WithPrefix(prefix+name), longTimeout))
		assert.True(t, must[ratelimit.Result](t)(l.Decide(ctx, "alice", 30)).Allowed)
		before := c.Get(ctx, prefix+name+"alice").Val()
		assert.True(t, must[ratelimit.Result](t)(l.Decide(ctx, "alice", 50)).Allowed)
		assert.False(t, must[ratelimit.Result](t)(l.Decide(ctx, "alice", 50)).Allowed)
		require.NoError(t, l.Refund(ctx, "alice", 50))
		assert.Equal(t, before, c.Get(ctx, prefix+name+"alice").Val(), name)
		assert.True(t, must[ratelimit.Result](t)(l.Decide(ctx, "alice", 50)).Allowed, "a refund should clear the cached rejection")
		require.NoError(t, l.Refund(ctx, "nobody", 50))
		require.NoError(t, l.Refund(ctx, "alice", -1))
		require.NoError(t, l.Refund(ctx, "alice", 1e15))
		assert.Equal(t, int64(100), must[ratelimit.Result](t)(l.Decide(ctx, "alice", 0)).Remaining, "a refund must not overfill the bucket")
		assert.True(t, must[ratelimit.Result](t)(l.Decide(ctx, "alice", 100)).Allowed)
		assert.False(t, must[ratelimit.Result](t)(l.Decide(ctx, "alice", 1)).Allowed)
	}
}

func TestRefundAfterLimitChange(t *testing.T) {
	c := newCustomer(t)
	before, after := ratelimit.PerDay(100_000), ratelimit.PerDay(1_000_000)
	c.take(limits(before), 62_000)
	c.refund(limits(after), 31_000)
	assert.Equal(t, inBoth(969_000), c.take(limits(after), 0))

	_, client, _ := startMini(t)
	l := newLimiter(t, client, before)
	must[ratelimit.Result](t)(l.Decide(ctx, "alice", 62_000))
	require.NoError(t, l.SetLimit(after))
	require.NoError(t, l.Refund(ctx, "alice", 31_000))
	assert.EqualValues(t, 969_000, must[ratelimit.Result](t)(l.Decide(ctx, "alice", 0)).Remaining)
	require.NoError(t, l.Refund(ctx, "nobody", 1))
	assert.Len(t, client.Keys(ctx, "*").Val(), 1, "a refund must not create a key")
}
