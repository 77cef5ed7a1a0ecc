package llmlimit_test

import (
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/internal/dev/testkit/llmsim"
	"github.com/distkit/distkit/ratelimit/llmlimit"
	"github.com/stretchr/testify/assert"
)

// These tests run jobs against simulated providers, and verify the table in docs/ratelimit/clients.md.
// internal/dev/curves/ratelimit runs similar jobs on Redis.

// runJob makes the calls through a limiter with the provider's Limits, and checks that none is lost.
func runJob(t *testing.T, p llmsim.Provider, calls []llmsim.Call) (result llmsim.Result) {
	synctest.Test(t, func(t *testing.T) {
		result = p.Run(t.Context(), calls, must(llmlimit.New(p.Limits)))
	})
	assert.Zero(t, result.Lost)
	return result
}

// The request and token limits take turns being the bottleneck.
func TestChangingWorkload(t *testing.T) {
	for _, p := range llmsim.Providers() {
		t.Run(p.Name, func(t *testing.T) {
			var calls, rejected int
			for seed := range testkit.Seeds(t, testkit.Size(t, uint64(1), 5)) {
				workload := llmsim.Changing(seed)
				for _, requestsPerMinute := range testkit.Size(t, []int64{120}, []int64{30, 120, 600}) {
					result := runJob(t, p.WithRequests(requestsPerMinute), workload)
					assert.Greater(t, result.QuotaUsed, 0.82, "%d requests per minute", requestsPerMinute)
					calls += len(workload)
					rejected += result.Rejected
				}
			}
			t.Logf("%d of %d calls were rejected", rejected, calls)
			assert.LessOrEqual(t, rejected, calls/1000)
		})
	}
}

func TestDocumentsWithSeparateOutputLimit(t *testing.T) {
	result := runJob(t, llmsim.SeparateOutput.WithRequests(1200), llmsim.Documents(0, 5000))
	assert.Zero(t, result.Rejected)
	assert.Greater(t, result.QuotaUsed, 0.96)
}

func TestDifficultCalls(t *testing.T) {
	for _, test := range []struct {
		name         string
		provider     llmsim.Provider
		edit         func(i int, c *llmsim.Call)
		minQuotaUsed float64
	}{
		{"max_tokens far above the output", llmsim.SeparateOutput, func(_ int, c *llmsim.Call) { c.MaxTokens = 8192 }, 0.9},
		{"max_tokens above the output limit", llmsim.SeparateOutput, func(_ int, c *llmsim.Call) { c.MaxTokens = 64_000 }, 0.9},
		{"weighted max_tokens above the limit", llmsim.WeightedOutput, func(_ int, c *llmsim.Call) { c.MaxTokens = 64_000 }, 0.2},
		{"cached prompts", llmsim.SeparateOutput, func(_ int, c *llmsim.Call) { c.CacheRead = 30_000 }, 0.9},
		{"long prompts mixed with long outputs", llmsim.SeparateOutput, func(i int, c *llmsim.Call) {
			c.Input, c.MaxTokens, c.Output = 10_000, 2000, 50
			if i%2 == 0 {
				c.Input, c.Output = 250, 2000
			}
		}, 0.9},
	} {
		t.Run(test.name, func(t *testing.T) {
			calls := llmsim.Changing(0)
			for i := range calls {
				test.edit(i, &calls[i])
			}
			result := runJob(t, test.provider.WithRequests(600), calls)
			assert.Less(t, result.Rejected, len(calls)/100)
			assert.Greater(t, result.QuotaUsed, test.minQuotaUsed)
		})
	}
}

// Leaving either boolean false may cost throughput, but nothing else.
func TestBooleansLeftFalse(t *testing.T) {
	calls := llmsim.Changing(0)
	for _, p := range llmsim.Providers() {
		t.Run(p.Name, func(t *testing.T) {
			kept := []struct{ bucket, actual bool }{{false, false}, {true, false}, {false, true}}
			for _, keep := range testkit.Size(t, kept[:1], kept) {
				p := p.WithRequests(600)
				p.Limits.TokenBucket = p.Limits.TokenBucket && keep.bucket
				p.Limits.CountsActualOutput = p.Limits.CountsActualOutput && keep.actual
				result := runJob(t, p, calls)
				assert.Less(t, result.Rejected, len(calls)/200, "%+v", p.Limits)
				assert.Greater(t, result.QuotaUsed, 0.4, "%+v", p.Limits)
			}
		})
	}
}

// On a token bucket, a job that observes responses leaves room for the account's other users.
func TestSharedAccount(t *testing.T) {
	for _, p := range []llmsim.Provider{llmsim.SeparateOutput, llmsim.LargerOfInputAndMax} {
		t.Run(p.Name, func(t *testing.T) {
			p := p.WithRequests(600)
			run := func(job llmsim.SharedJob) (result llmsim.SharedResult) {
				job.Calls, job.PerToken = testkit.Size(t, 700, 1500), 20*time.Millisecond
				synctest.Test(t, func(t *testing.T) { result = p.RunShared(t.Context(), 0, job, must(llmlimit.New(p.Limits))) })
				t.Logf("%+v: %+v", job, result)
				return result
			}
			assert.Greater(t, run(llmsim.SharedJob{Workers: 64, Deaf: true}).Team, 0.1)
			for _, job := range []llmsim.SharedJob{{Workers: 64}, {Workers: 64, Stream: true}, {Workers: 1000, Stream: true}} {
				result := run(job)
				assert.Zero(t, result.Batch, "%+v", job)
				assert.Zero(t, result.Team, "%+v", job)
				assert.Zero(t, result.Chat, "%+v", job)
				assert.Greater(t, result.QuotaUsed, 0.58, "%+v", job)
			}
		})
	}
}

// These accounts verify the results under "Share an account" in the guide.
func TestRandomSharedAccounts(t *testing.T) {
	for name, test := range map[string]struct {
		edit        func(*llmsim.Provider, *llmsim.SharedJob)
		want, delta float64 // the mean fraction of the chat's calls that fail
	}{
		"without Observe": {func(_ *llmsim.Provider, job *llmsim.SharedJob) { job.Deaf = true }, 0.27, 0.1},
		"no limiter":      {func(*llmsim.Provider, *llmsim.SharedJob) {}, 0, 0.005},
		"Interactive": {func(p *llmsim.Provider, job *llmsim.SharedJob) {
			limits := p.Limits
			limits.Interactive = true
			job.ChatLimiter = must(llmlimit.New(limits))
		}, 0, 0.005},
		"project": {func(p *llmsim.Provider, _ *llmsim.SharedJob) { *p = p.InProject() }, 0, 0.005},
		"project with the organization's limits": {func(p *llmsim.Provider, _ *llmsim.SharedJob) {
			*p = p.InProject()
			p.Limits.TokensPerMinute *= 5
			p.Limits.InputTokensPerMinute *= 5
		}, 0, 0.02},
		"large prompts": {func(_ *llmsim.Provider, job *llmsim.SharedJob) { job.Prompt, job.Calls = 15_000, 130 }, 0.01, 0.02},
		"slow calls": {func(_ *llmsim.Provider, job *llmsim.SharedJob) {
			job.PerToken, job.Stream = 300*time.Millisecond, false
		}, 0.01, 0.025},
	} {
		t.Run(name, func(t *testing.T) {
			var mean, worst float64
			accounts := testkit.Size(t, uint64(8), 60)
			for seed := range testkit.Seeds(t, accounts) {
				synctest.Test(t, func(t *testing.T) {
					p, job := llmsim.RandomSharedJob(seed)
					test.edit(&p, &job)
					result := p.RunShared(t.Context(), seed, job, must(llmlimit.New(p.Limits)))
					assert.Zero(t, result.Lost)
					mean, worst = mean+result.Chat/float64(accounts), max(worst, result.Chat)
				})
			}
			t.Logf("%.2f%% of the chat's calls failed on average, and at most %.1f%%", 100*mean, 100*worst)
			assert.InDelta(t, test.want, mean, test.delta)
		})
	}
}

// On a fixed window, the job must be configured with only its share of the limit.
func TestSharedWindow(t *testing.T) {
	p := llmsim.WeightedOutput.WithRequests(600)
	p.Limits.TokensPerMinute /= 4
	synctest.Test(t, func(t *testing.T) {
		result := p.RunShared(t.Context(), 0, llmsim.SharedJob{Calls: 500, Workers: 64, PerToken: 20 * time.Millisecond}, must(llmlimit.New(p.Limits)))
		assert.Less(t, result.Team, 0.02)
		assert.Less(t, result.Chat, 0.02)
	})
}

// On an account of its own, a job that observes responses leaves half of the bucket unused, which takes about 30 seconds to refill.
func TestObserveOnOwnAccount(t *testing.T) {
	for _, p := range llmsim.Providers() {
		if !p.Limits.TokenBucket {
			continue
		}
		for seed := range testkit.Seeds(t, testkit.Size(t, uint64(1), 8)) {
			rnd := rand.New(rand.NewPCG(seed, 1))
			p := p.WithRequests(60 * (1 + rnd.Int64N(20)))
			calls := llmsim.Documents(seed, 600)
			slowdown := time.Duration(rnd.IntN(40)) * time.Second
			for i := range calls {
				calls[i].Generation += slowdown
				calls[i].Stream = seed%2 == 0
			}
			var deaf llmsim.Result
			synctest.Test(t, func(t *testing.T) { deaf = p.RunDeaf(t.Context(), calls, must(llmlimit.New(p.Limits))) })
			result := runJob(t, p, calls)
			assert.Less(t, result.Took, deaf.Took+35*time.Second, "%s, seed %d", p.Name, seed)
		}
	}
}

// The limiter counts the prompt plus max_tokens, although this provider counts only the larger.
func TestPromptAsLargeAsMaxTokens(t *testing.T) {
	calls := llmsim.Documents(0, 2000)
	for i := range calls {
		calls[i].Input = calls[i].MaxTokens
	}
	assert.InDelta(t, 0.49, runJob(t, llmsim.LargerOfInputAndMax.WithRequests(600), calls).QuotaUsed, 0.01)
}

// A job of ten ideal minutes shares a cached prompt of 100,000 tokens.
func TestLargeCachedPrompt(t *testing.T) {
	quotaUsed := func(passedToWait int64) float64 {
		call := llmsim.Call{Input: 2000, CacheRead: passedToWait, MaxTokens: 300, Output: 200, Generation: 10 * time.Second}
		used := runJob(t, llmsim.SeparateOutput.WithRequests(600), slices.Repeat([]llmsim.Call{call}, 1000)).QuotaUsed
		t.Logf("%d cached tokens passed to Wait: %.2f of the quota", passedToWait, used)
		return used
	}
	assert.Less(t, quotaUsed(100_000), 0.7)
	assert.Greater(t, quotaUsed(0), 0.95)
}
