package llmlimit_test

import (
	"context"
	"math"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distkit/distkit/ratelimit"
	"github.com/distkit/distkit/ratelimit/llmlimit"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// A call that can never start must fail without waiting for its turn.
func TestImpossibleCalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := must(llmlimit.New(llmlimit.Limits{TokensPerMinute: 2000, InputTokensPerMinute: 1000}))
		must(l.Wait(t.Context(), 1000, 1000))
		go l.Wait(t.Context(), 1000, 1000) // holds the turn
		synctest.Wait()

		start := time.Now()
		_, err := l.Wait(t.Context(), 1001, 1)
		assert.EqualError(t, err, "ratelimit: exceeds burst: promptTokens is 1001, but InputTokensPerMinute is 1000")
		for _, maxTokens := range []int64{1001, math.MaxInt64} {
			_, err = l.Wait(t.Context(), 1000, maxTokens)
			assert.ErrorIs(t, err, ratelimit.ErrExceedsBurst)
		}
		_, err = l.Wait(t.Context(), -1, 1)
		assert.ErrorContains(t, err, "promptTokens is -1")
		_, err = l.Wait(t.Context(), 1, -1)
		assert.ErrorContains(t, err, "maxTokens is -1")
		assert.Zero(t, time.Since(start))
	})
}

// With CountsActualOutput, the output reservation follows recent outputs, between 4,096 tokens and maxTokens.
func TestOutputReservationFollowsOutputs(t *testing.T) {
	for output, want := range map[int64]int{200: 90_000 / 4096, 10_000: 90_000 / 10_000, 40_000: 90_000 / 30_000} {
		synctest.Test(t, func(t *testing.T) {
			l := afterOutputs(t, llmlimit.Limits{OutputTokensPerMinute: 100_000, CountsActualOutput: true}, output)
			assert.Equal(t, want, startAll(l, 1, 30_000), "output %d", output)
		})
	}
}

// Without maxTokens, the reservation follows recent outputs, down to none for embeddings.
func TestUnsetMaxTokens(t *testing.T) {
	limits := llmlimit.Limits{OutputTokensPerMinute: 100_000}
	synctest.Test(t, func(t *testing.T) {
		assert.Equal(t, 90_000/4096, startAll(must(llmlimit.New(limits)), 1, 0))
		assert.Equal(t, 90_000/10_000, startAll(afterOutputs(t, limits, 10_000), 1, 0))
		assert.Equal(t, 100, startAll(afterOutputs(t, limits, 0), 1, 0))
	})
}

// afterOutputs returns an idle limiter whose recent calls all had the given output.
func afterOutputs(t *testing.T, limits llmlimit.Limits, output int64) *llmlimit.Limiter {
	l := must(llmlimit.New(limits))
	for range 200 {
		require.NoError(t, must(l.Wait(t.Context(), 1, 0)).Settle(1, output))
	}
	time.Sleep(time.Hour)
	return l
}

// A chat server that is far below its limits must not shed calls because its maxTokens is generous.
func TestGenerousMaxTokens(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := must(llmlimit.New(llmlimit.Limits{OutputTokensPerMinute: 90_000, CountsActualOutput: true, TokenBucket: true}))
		var wg sync.WaitGroup
		for range 120 {
			wg.Go(func() {
				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				defer cancel()
				r, err := l.Wait(ctx, 1000, 64_000)
				if assert.NoError(t, err) {
					time.Sleep(7 * time.Second)
					assert.NoError(t, r.Settle(1000, 400))
				}
			})
			time.Sleep(time.Second)
		}
		wg.Wait()
	})
}

func TestUnusedMaxTokensCountByDefault(t *testing.T) {
	for maxTokens, remaining := range map[int64]int64{500: 400, 0: 850} {
		synctest.Test(t, func(t *testing.T) {
			l := must(llmlimit.New(llmlimit.Limits{TokensPerMinute: 1000}))
			require.NoError(t, must(l.Wait(t.Context(), 300, maxTokens)).Settle(100, 50))
			assert.ErrorIs(t, tryWait(l, time.Second, remaining, 1), ratelimit.ErrWaitTooLong)
			assert.NoError(t, tryWait(l, time.Second, remaining-1, 1))
		})
	}
}

func TestHugeCountsDoNotOverflow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := must(llmlimit.New(llmlimit.Limits{TokensPerMinute: 1000, OutputWeight: 1000}))
		require.NoError(t, must(l.Wait(t.Context(), 1, 1)).Settle(math.MaxInt64, math.MaxInt64))
		assert.ErrorIs(t, tryWait(l, time.Second, 1, 1), ratelimit.ErrWaitTooLong)

		l = must(llmlimit.New(llmlimit.Limits{InputTokensPerMinute: 1000, OutputTokensPerMinute: 1000}))
		assert.NoError(t, must(l.Wait(t.Context(), 1, math.MaxInt64)).Settle(1, 1))
	})
}
