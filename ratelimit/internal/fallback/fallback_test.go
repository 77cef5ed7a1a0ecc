package fallback

import (
	"math"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distkit/distkit/ratelimit"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// A Store tracks the remaining counts reported by the primary store, aligns its windows to the
// clock, and refunds only events from the current window.
func TestStore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { // fake time starts at midnight
		l, err := NewLimits([]ratelimit.Limit{ratelimit.PerMinute(10)}, ratelimit.FixedWindow, false)
		require.NoError(t, err)
		s := New()
		first := time.Now()
		time.Sleep(70 * time.Second)
		s.Follow(7, l, []int64{4})
		s.Follow(7, l, []int64{9})
		assert.Equal(t, ratelimit.Result{Allowed: true, Limit: 10, Remaining: 1, ResetAfter: 50 * time.Second}, s.Take(7, l, 3))
		s.Refund(7, 5, first)
		s.Refund(7, 2, time.Now())
		assert.EqualValues(t, 3, s.Take(7, l, 0).Remaining)
		s.Reset(7)
		assert.EqualValues(t, 10, s.Take(7, l, 0).Remaining)
		assert.Equal(t, 1, s.Len())
	})
	_, err := NewLimits([]ratelimit.Limit{ratelimit.PerSecond(1).WithBurst(math.MaxInt64)}, ratelimit.TokenBucket, true)
	assert.ErrorIs(t, err, ratelimit.ErrInvalidLimit)
}

func TestPeek(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, err := NewLimits([]ratelimit.Limit{ratelimit.PerMinute(2)}, ratelimit.TokenBucket, false)
		require.NoError(t, err)
		s := New()
		assert.Equal(t, ratelimit.Result{Allowed: true, Limit: 2, Remaining: 2}, s.Peek(7, l))
		assert.Zero(t, s.Len())
		require.True(t, s.Take(7, l, 2).Allowed)
		assert.Equal(t, ratelimit.Result{Limit: 2, RetryAfter: 30 * time.Second, ResetAfter: time.Minute}, s.Peek(7, l))
	})
}

func TestOverdrafts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := New()
		limits, err := NewLimits([]ratelimit.Limit{ratelimit.PerMinute(60)}, ratelimit.TokenBucket, false)
		require.NoError(t, err)
		retry := func(h uint64) float64 { return s.Take(h, limits, 1).RetryAfter.Seconds() }

		s.Charge(1, limits, 159)
		assert.InDelta(t, 100, retry(1), 1e-6)

		s.Follow(2, limits, []int64{0})
		for _, over := range []time.Duration{time.Minute, time.Second} { // the shorter overdraft has no effect
			s.FollowOverdraft(2, limits, []time.Duration{over})
			assert.InDelta(t, 61, retry(2), 1e-6)
		}
		s.Refund(2, 10, time.Time{})
		assert.InDelta(t, 51, retry(2), 1e-6)
	})
}
