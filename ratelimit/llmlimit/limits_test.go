package llmlimit_test

import (
	"math"
	"testing"
	"testing/synctest"
	"time"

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
