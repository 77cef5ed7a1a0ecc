package llmlimit_test

import (
	"context"
	"math"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/ratelimit"
	"github.com/distkit/distkit/ratelimit/llmlimit"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestInvalidLimits(t *testing.T) {
	for text, limits := range map[string]llmlimit.Limits{
		"are all 0":                                {TokenBucket: true},
		"RequestsPerMinute is -1":                  {RequestsPerMinute: -1, TokensPerMinute: 1},
		": TokensPerMinute is 9223":                {TokensPerMinute: math.MaxInt64},
		"InputTokensPerMinute is -1":               {InputTokensPerMinute: -1},
		"OutputTokensPerMinute is -1":              {OutputTokensPerMinute: -1},
		"RequestsPerDay is -1":                     {RequestsPerDay: -1},
		"TokensPerDay is -1":                       {TokensPerDay: -1},
		"OutputWeight is -1":                       {TokensPerMinute: 1, OutputWeight: -1},
		"OutputWeight is 1001":                     {TokensPerMinute: 1, OutputWeight: 1001},
		"OutputWeight is 5, but it does not apply": {OutputTokensPerMinute: 1, OutputWeight: 5},
	} {
		_, err := llmlimit.New(limits)
		assert.ErrorIs(t, err, ratelimit.ErrInvalidLimit)
		assert.ErrorContains(t, err, text)
	}
}

// Every valid combination of fields must let calls start, even with the smallest and largest numbers.
func TestEveryCombinationOfLimits(t *testing.T) {
	values := []int64{0, 1, 1000, 10_000_000_000}
	for i := range 1 << 10 {
		limits := llmlimit.Limits{
			RequestsPerMinute:     values[i&3],
			TokensPerMinute:       values[i>>2&3],
			InputTokensPerMinute:  values[i>>4&3],
			OutputTokensPerMinute: values[i>>6&3],
			TokenBucket:           i>>8&1 == 1,
			CountsActualOutput:    i>>9&1 == 1,
		}
		if i&255 == 0 { // no limit is set
			continue
		}
		synctest.Test(t, func(t *testing.T) {
			l, err := llmlimit.New(limits)
			require.NoError(t, err, "%+v", limits)
			start := time.Now()
			for range 3 {
				require.NoError(t, must(l.Wait(t.Context(), 1, 0)).Settle(1, 0), "%+v", limits)
			}
			assert.Less(t, time.Since(start), 10*time.Minute, "%+v", limits)
		})
	}
}

func TestRequestsAreSpacedEvenly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := must(llmlimit.New(llmlimit.Limits{RequestsPerMinute: 1000}))
		time.Sleep(time.Hour) // idle time must not allow a burst
		start := time.Now()
		for i := range 901 {
			must(l.Wait(t.Context(), 1, 1))
			require.InDelta(t, time.Duration(i)*time.Minute/900, time.Since(start), float64(time.Microsecond))
		}
	})
}

// A job uses nearly all of a daily limit, never exceeds it, and continues a day later.
func TestDailyLimits(t *testing.T) {
	const callsPerDay, cost = 1000, 1100
	for _, limits := range []llmlimit.Limits{
		{RequestsPerDay: callsPerDay},
		{TokensPerDay: callsPerDay * cost, CountsActualOutput: true},
		{TokensPerDay: callsPerDay * cost, CountsActualOutput: true, TokensPerMinute: 200_000, TokenBucket: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			limits.RequestsPerMinute = 600
			l := must(llmlimit.New(limits))
			ctx, cancel := context.WithCancel(t.Context())
			time.AfterFunc(time.Hour, cancel)
			failed, _ := testkit.RunJob(2*callsPerDay, 64, func(int) error {
				r, err := l.Wait(ctx, 1000, 4000)
				if err != nil {
					return err
				}
				time.Sleep(10 * time.Second)
				r.Observe(200, nil)
				return r.Settle(1000, 100)
			})
			assert.GreaterOrEqual(t, failed, callsPerDay, "%+v", limits)
			assert.LessOrEqual(t, failed, callsPerDay*101/100, "%+v", limits)

			start := time.Now()
			must(l.Wait(t.Context(), 1000, 4000))
			assert.InDelta(t, 23.05, time.Since(start).Hours(), 0.05, "%+v", limits)
		})
	}
}

func TestErrorNamesDailyLimit(t *testing.T) {
	for text, limits := range map[string]llmlimit.Limits{
		"RequestsPerDay (1) is used up":  {RequestsPerDay: 1, TokensPerDay: 1e6},
		"TokensPerDay (1000) is used up": {RequestsPerDay: 9, TokensPerDay: 1000},
	} {
		synctest.Test(t, func(t *testing.T) {
			l := must(llmlimit.New(limits))
			_, err := l.Wait(t.Context(), limits.TokensPerDay, 1)
			assert.ErrorIs(t, err, ratelimit.ErrExceedsBurst)
			assert.ErrorContains(t, err, "but TokensPerDay is")

			must(l.Wait(t.Context(), 900, 100))
			err = tryWait(l, time.Minute, 1, 1)
			assert.ErrorIs(t, err, ratelimit.ErrWaitTooLong)
			assert.ErrorContains(t, err, text)

			ctx, cancel := context.WithCancel(t.Context())
			time.AfterFunc(time.Second, func() {
				assert.ErrorContains(t, tryWait(l, time.Minute, 1, 1), text, "a queued call")
				cancel()
			})
			_, err = l.Wait(ctx, 1, 1)
			assert.ErrorIs(t, err, context.Canceled)
			assert.ErrorContains(t, err, text)
		})
	}
}
