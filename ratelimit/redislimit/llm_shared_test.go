package redislimit_test

import (
	"testing"
	"time"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/internal/dev/testkit/llmsim"
	"github.com/distkit/distkit/internal/dev/testkit/logtest"
	"github.com/distkit/distkit/ratelimit"
	"github.com/distkit/distkit/ratelimit/llmlimit"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// These tests share a provider's account between processes, and with users that the limiter does not count.

func (s llmStore) newFleet(t *testing.T, limits llmlimit.Limits) []*llmlimit.Limiter {
	return []*llmlimit.Limiter{s.newLLM(t, limits), s.newLLM(t, limits), s.newLLM(t, limits)}
}

// Interactive limiters share their per-minute counts only with each other, and their daily counts with the workers.
func TestLLMInteractiveCounts(t *testing.T) {
	for limits, shared := range map[llmlimit.Limits]bool{
		{RequestsPerMinute: 1, TokenBucket: true}:        false,
		{TokensPerMinute: 2000, TokenBucket: true}:       false,
		{InputTokensPerMinute: 1000, TokenBucket: true}:  false,
		{OutputTokensPerMinute: 2000, TokenBucket: true}: false,
		{RequestsPerDay: 1, TokenBucket: true}:           true,
		{TokensPerDay: 2000, TokenBucket: true}:          true,
		{RequestsPerMinute: 1}:                           true,
		{TokensPerMinute: 2000}:                          true,
	} {
		inBubble(t, func(t *testing.T, s *bubbleStore) {
			waitInNewProcess := func() error {
				return tryWaitLLM(llmStore{bubbleStore: s}.newLLM(t, limits), time.Second, 1000, 1000)
			}
			require.NoError(t, waitInNewProcess())
			limits.Interactive = true
			assert.Equal(t, shared, waitInNewProcess() != nil, "%+v", limits)
			assert.ErrorIs(t, waitInNewProcess(), ratelimit.ErrWaitTooLong, "%+v", limits)
		})
	}
}

// Three batch processes leave room for an Interactive chat under their prefix, and nothing is logged.
func TestLLMChatBesideJob(t *testing.T) {
	// With a limit below the provider's, the workers never pause, and keep their own bucket empty.
	lenient := llmsim.LargerOfInputAndMax
	lenient.Limits.TokensPerMinute /= 2
	providers := map[string]llmsim.Provider{
		"organization": lenient,
		"project":      llmsim.LargerOfInputAndMax.InProject(),
		"workspace":    llmsim.SeparateOutput.InProject(),
	}
	if !testkit.Long(t) {
		delete(providers, "project") // a workspace also has its own limits
	}
	for name, p := range providers {
		t.Run(name, func(t *testing.T) {
			logs := logtest.Capture(t)
			inBubble(t, func(t *testing.T, s *bubbleStore) {
				store, p := llmStore{bubbleStore: s}, p.WithRequests(600)
				chat := p.Limits
				chat.Interactive = true
				job := llmsim.SharedJob{
					Calls: testkit.Size(t, 80, 600), Workers: 64, Stream: true, PerToken: 20 * time.Millisecond,
					Prompt: 5000, TeamShare: 0.1, ChatShare: 0.3, ChatLimiter: store.newLLM(t, chat),
				}
				result := p.RunShared(t.Context(), 0, job, store.newFleet(t, p.Limits)...)
				assert.Zero(t, result.Lost)
				assert.Zero(t, result.Chat)
				assert.Zero(t, result.Team)
			})
			assert.Empty(t, logs.String())
		})
	}
}

// The 15,000 tokens that the bucket gains during a pause are gone for every process.
func TestLLMPauseDiscardsRefill(t *testing.T) {
	inBubble(t, func(t *testing.T, s *bubbleStore) {
		fleet := llmStore{bubbleStore: s}.newFleet(t, pausingLLM)
		header := fiveSecondsShort.Clone()
		header.Set("X-Ratelimit-Remaining-Tokens", "15000")
		must[*llmlimit.Reservation](t)(fleet[0].Wait(t.Context(), 50_000, 1)).Observe(200, header)
		assert.InDelta(t, 15, secondsWaited(t, fleet[1]), 0.1)
		assert.ErrorIs(t, tryWaitLLM(fleet[2], time.Second, 11_000, 1), ratelimit.ErrWaitTooLong)
		assert.NoError(t, tryWaitLLM(fleet[2], time.Second, 9000, 1))
	})
}

// The provider's day is used up before the limiters', or the provider is merely busy. Neither is logged.
func TestLLMDailyJob(t *testing.T) {
	for name, job := range map[string]llmsim.DailyJob{
		// With one uncounted call, the job must also wait for the limiters' own day, which is slow to simulate.
		"uncounted calls": {Limits: llmlimit.Limits{RequestsPerDay: 50}, Calls: testkit.Size(t, 50, 80), Uncounted: testkit.Size(t, int64(30), 1)},
		"whole day spent": {Limits: llmlimit.Limits{TokensPerDay: 50 * llmsim.DailyCallTokens}, Calls: 50, Uncounted: 50},
		"busy":            {Limits: llmlimit.Limits{RequestsPerDay: 50}, Calls: 50, Busy: 0.3},
	} {
		t.Run(name, func(t *testing.T) {
			logs := logtest.Capture(t)
			inBubble(t, func(t *testing.T, s *bubbleStore) {
				job.Workers, job.Midnight, job.Latency = 8, 3*time.Hour, 200*time.Millisecond
				result := job.Run(t.Context(), 0, llmStore{bubbleStore: s}.newFleet(t, job.Limits)...)
				assert.Zero(t, result.Lost)
				assert.Less(t, result.Resumed, 61*time.Minute)
				if job.Busy > 0 {
					assert.Less(t, result.Took, 10*time.Minute)
				}
			})
			assert.NotContains(t, logs.String(), "redislimit: ") // llmlimit logs a spent day
		})
	}
}
