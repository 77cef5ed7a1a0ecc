package llmlimit_test

import (
	"testing"
	"testing/synctest"

	"github.com/distkit/distkit/internal/testkit"
	"github.com/distkit/distkit/internal/testkit/llmsim"
	"github.com/distkit/distkit/ratelimit/llmlimit"
	"github.com/stretchr/testify/assert"
)

// These tests run jobs against simulated providers, and verify the table in docs/ratelimit/clients.md.
// internal/curves/ratelimit runs similar jobs on Redis.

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
				for _, requestsPerMinute := range []int64{30, 120, 600} {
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
			for _, keep := range []struct{ bucket, actual bool }{{false, false}, {true, false}, {false, true}} {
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
