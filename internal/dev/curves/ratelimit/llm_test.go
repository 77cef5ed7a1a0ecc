package ratelimit

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"github.com/distkit/distkit/internal/dev/curves"
	"github.com/distkit/distkit/internal/sleep"
	"github.com/distkit/distkit/ratelimit"
	"github.com/distkit/distkit/ratelimit/llmlimit"
	"github.com/distkit/distkit/ratelimit/redislimit"
	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"
)

const (
	llmDeadline = 30 * time.Second
	llmCallTime = 10 * time.Second
	llmPrompt   = 1000
)

func newSharedLLM(t *testing.T, s redis.Scripter, limits llmlimit.Limits) *llmlimit.Limiter {
	limiter, err := redislimit.NewLLM(s, limits, redislimit.WithPrefix("llm:"), redislimit.WithErrorHandler(func(error) {}))
	require.NoError(t, err)
	return limiter
}

func callModel(ctx context.Context, w *curves.World) error {
	defer w.Begin()()
	sleep.For(ctx, llmCallTime)
	return ctx.Err()
}

// A handler passes its own deadline to Wait, and then calls a model. The baseline waits for up to half
// of that time on a Limiter that has the same rate.
func TestLLMHandler(t *testing.T) {
	// Each of these allows 54 calls per minute, after llmlimit's margins.
	const callsPerMinute = 54
	bottlenecks := map[string]llmlimit.Limits{
		"requests": {RequestsPerMinute: 60, InputTokensPerMinute: 1e6, OutputTokensPerMinute: 1e6},
		"tokens":   {RequestsPerMinute: 600, InputTokensPerMinute: callsPerMinute * llmPrompt * 62 / 60, TokenBucket: true},
		// Other users take 25% of this limit, which only the provider's headers reveal.
		"headers": {RequestsPerMinute: 600, InputTokensPerMinute: callsPerMinute * llmPrompt * 4 / 3, TokenBucket: true},
	}
	handler := func(t *testing.T, w *curves.World, limiter *llmlimit.Limiter, bottleneck string) curves.Program {
		provider, err := ratelimit.NewKeyed(ratelimit.PerMinute(callsPerMinute * llmPrompt).WithBurst(bottlenecks["headers"].InputTokensPerMinute))
		require.NoError(t, err)
		var unfinished atomic.Int64
		return curves.Program{
			Request: func(ctx context.Context, _ int) error {
				reservation, err := limiter.Wait(ctx, llmPrompt, 1000)
				if err != nil {
					return err
				}
				if bottleneck == "headers" {
					tokens, _ := provider.Decide(ctx, "account", llmPrompt)
					if !tokens.Allowed {
						unfinished.Add(1)
						return errors.New("the provider rejected the call")
					}
					reservation.Observe(http.StatusOK, http.Header{
						"X-Ratelimit-Limit-Tokens":     {fmt.Sprint(tokens.Limit)},
						"X-Ratelimit-Remaining-Tokens": {fmt.Sprint(tokens.Remaining)},
					})
				}
				if err := callModel(ctx, w); err != nil {
					unfinished.Add(1)
					return err
				}
				return reservation.Settle(llmPrompt, 500)
			},
			Promise: func() error {
				if n := unfinished.Load(); n > 0 {
					return fmt.Errorf("%d calls started but did not finish", n)
				}
				return nil
			},
		}
	}
	baseline := func(t *testing.T, w *curves.World) curves.Program {
		limiter, err := ratelimit.New(ratelimit.PerMinute(callsPerMinute).WithBurst(1))
		require.NoError(t, err)
		return curves.Program{Request: func(ctx context.Context, _ int) error {
			waitCtx, cancel := context.WithTimeout(ctx, llmDeadline/2)
			defer cancel()
			if err := limiter.Wait(waitCtx); err != nil {
				return err
			}
			return callModel(ctx, w)
		}}
	}
	curve := curves.Curve{
		Plain:    baseline,
		Capacity: callsPerMinute / 60.0,
		Limited:  true,
		Distance: 5 * ms,
		Deadline: llmDeadline,
		Duration: 5 * time.Minute,
		Recovery: llmDeadline,
		Gate:     []float64{0.9, 4},
	}

	for name, limits := range bottlenecks {
		t.Run("memory/"+name, func(t *testing.T) {
			curve := curve
			curve.Distkit = func(t *testing.T, w *curves.World) curves.Program {
				limiter, err := llmlimit.New(limits)
				require.NoError(t, err)
				return handler(t, w, limiter, name)
			}
			curves.Check(t, curve)
		})
		t.Run("Redis/"+name, func(t *testing.T) {
			server := startRedis(t)
			curve := curve
			curve.Long = true
			curve.Distkit = func(t *testing.T, w *curves.World) curves.Program {
				// The baseline has no Redis calls to compare, so count them in a separate World.
				s := server.newStore(t, &curves.World{Network: w.Network}, fastCommand)
				return handler(t, w, newSharedLLM(t, s, limits), name)
			}
			curves.Check(t, curve)
		})
	}
}
