package redislimit_test

import (
	"context"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/distkit/distkit/ratelimit/llmlimit"
	"github.com/distkit/distkit/ratelimit/redislimit"
	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
)

var pausingLLM = llmlimit.Limits{TokensPerMinute: 60_000, TokenBucket: true}

// fiveSecondsShort is a header that pauses pausingLLM for five seconds.
var fiveSecondsShort = http.Header{"X-Ratelimit-Limit-Tokens": {"60000"}, "X-Ratelimit-Remaining-Tokens": {"25000"}}

// secondsWaited returns how long a small call waits.
func secondsWaited(t *testing.T, l *llmlimit.Limiter) float64 {
	start := time.Now()
	must[*llmlimit.Reservation](t)(l.Wait(t.Context(), 1, 1))
	return time.Since(start).Seconds()
}

// Simultaneous pauses do not add up, and hold back every process that is not Interactive.
func TestLLMSharesPause(t *testing.T) {
	inBubble(t, func(t *testing.T, s *bubbleStore) {
		s.delay = 5 * time.Millisecond
		store := llmStore{bubbleStore: s}
		var observers sync.WaitGroup
		observeAt := time.Now().Add(200 * time.Millisecond)
		for range 3 {
			l := store.newLLM(t, pausingLLM)
			for range 4 {
				r := must[*llmlimit.Reservation](t)(l.Wait(t.Context(), 1, 1))
				observers.Go(func() {
					time.Sleep(time.Until(observeAt))
					r.Observe(200, fiveSecondsShort)
				})
			}
		}
		observers.Wait()

		interactive := pausingLLM
		interactive.Interactive = true
		assert.Less(t, secondsWaited(t, store.newLLM(t, interactive)), 0.1)
		assert.InDelta(t, 4.8, secondsWaited(t, store.newLLM(t, pausingLLM)), 0.3)
	})
}

func TestLLMRetryAfterStaysInProcess(t *testing.T) {
	inBubble(t, func(t *testing.T, s *bubbleStore) {
		store := llmStore{bubbleStore: s}
		l := store.newLLM(t, pausingLLM)
		must[*llmlimit.Reservation](t)(l.Wait(t.Context(), 1, 1)).Observe(429, http.Header{"Retry-After": {"3600"}})
		assert.Zero(t, secondsWaited(t, store.newLLM(t, pausingLLM)))
		assert.InDelta(t, 60, secondsWaited(t, l), 0.1)
	})
}

// failingStore fails every command after a number of them.
type failingStore struct {
	llmStore
	left *atomic.Int64
}

func (s failingStore) Eval(ctx context.Context, script string, keys []string, args ...any) *redis.Cmd {
	if s.left.Add(-1) < 0 {
		return redis.NewCmdResult(nil, errDown)
	}
	return s.llmStore.Eval(ctx, script, keys, args...)
}

// Whenever Redis fails during Observe, other processes pause either for the right time or not at all.
func TestLLMPauseWithRedisFailure(t *testing.T) {
	for commands, want := range []float64{0, 0, 5, 5} {
		inBubble(t, func(t *testing.T, s *bubbleStore) {
			store := failingStore{llmStore{bubbleStore: s}, new(atomic.Int64)}
			store.left.Store(100)
			l := must[*llmlimit.Limiter](t)(redislimit.NewLLM(store, pausingLLM, redislimit.WithPrefix(s.prefix), ignoreErrors))
			r := must[*llmlimit.Reservation](t)(l.Wait(t.Context(), 1, 1))
			store.left.Store(int64(commands))
			r.Observe(200, fiveSecondsShort)
			assert.InDelta(t, want, secondsWaited(t, store.newLLM(t, pausingLLM)), 0.1, "after %d commands", commands)
		})
	}
}
