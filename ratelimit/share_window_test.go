package ratelimit_test

import (
	"testing"
	"time"

	"github.com/distkit/distkit/ratelimit"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// burstlessLimiters has a constructor for each kind of limiter without a burst, by its name in errors.
var burstlessLimiters = map[string]func(ratelimit.Limit) error{
	"fixed window": func(l ratelimit.Limit) error {
		_, err := ratelimit.New(l, ratelimit.WithAlgorithm(ratelimit.FixedWindow))
		return err
	},
	"sliding window": func(l ratelimit.Limit) error {
		_, err := ratelimit.NewKeyed(l, ratelimit.WithAlgorithm(ratelimit.SlidingWindow))
		return err
	},
	"SlidingLog": func(l ratelimit.Limit) error {
		_, err := ratelimit.NewSlidingLog(l)
		return err
	},
}

// Raising the burst of an uneven share would multiply the limit, so the error must not ask for that.
func TestUnevenShareInWindow(t *testing.T) {
	for kind, create := range burstlessLimiters {
		err := create(must(ratelimit.PerDay(1000).Share(3)))
		require.ErrorIs(t, err, ratelimit.ErrInvalidLimit)
		assert.EqualError(t, err, "ratelimit: invalid limit: burst of 1000/3d;burst=333 is 333, but a "+kind+
			" has no burst and would allow all 1000 events immediately; if the limit comes from Share, divide the event count"+
			" by the number of servers instead, rounding down; otherwise, set the burst to 0")

		for events := int64(1); events <= 20; events++ {
			for servers := 1; int64(servers) <= events; servers++ {
				err := create(must(ratelimit.PerMinute(events).Share(servers)))
				if events%int64(servers) == 0 {
					assert.NoError(t, err)
				} else {
					assert.ErrorContains(t, err, "divide the event count")
				}
			}
		}
	}
}

// A fractional rate also has a burst below its event count, and there the burst should be raised.
func TestFractionalRateInWindow(t *testing.T) {
	for kind, create := range burstlessLimiters {
		assert.EqualError(t, create(ratelimit.Per(2.5, time.Second)),
			"ratelimit: invalid limit: burst of 5/2s;burst=3 is 3, want the number of events, or 0, because a "+kind+" has no burst")
		assert.ErrorContains(t, create(ratelimit.Per(2.4, time.Second)), "otherwise, set the burst to 0")
		assert.NoError(t, create(ratelimit.Per(2.5, time.Second).WithBurst(0)))
		assert.NoError(t, create(ratelimit.Per(2.4, time.Second).WithBurst(0)))
	}
}
