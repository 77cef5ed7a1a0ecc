package ratelimit

import (
	"context"
	"errors"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distkit/distkit/internal/dev/curves"
	"github.com/distkit/distkit/internal/dev/memnet"
	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/internal/dev/testkit/llmsim"
	"github.com/distkit/distkit/ratelimit"
	"github.com/distkit/distkit/ratelimit/llmlimit"
	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// These tests run batch jobs on Redis against simulated providers, as llmlimit's tests do in memory.

// startJobRedis is like startRedis, but skips the test in the builds that skip the curves.
func startJobRedis(t *testing.T) *realRedis {
	testkit.SkipIfShortOrInstrumented(t)
	return startRedis(t)
}

func (r *realRedis) newJobStore(t *testing.T) *store {
	return r.newStore(t, &curves.World{Network: &memnet.Network{RoundTrip: ms}}, fastCommand)
}

func newLLMFleet(t *testing.T, s redis.Scripter, limits llmlimit.Limits, processes int) (fleet []*llmlimit.Limiter) {
	for range processes {
		fleet = append(fleet, newSharedLLM(t, s, limits))
	}
	return fleet
}

func TestLLMJobWithChangingWorkload(t *testing.T) {
	curves.SkipUnlessLong(t)
	server := startJobRedis(t)
	calls := llmsim.Changing(0)
	for _, p := range llmsim.Providers() {
		t.Run(p.Name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := p.WithRequests(120)
				result := p.Run(t.Context(), calls, newLLMFleet(t, server.newJobStore(t), p.Limits, 3)...)
				t.Logf("%+v", result)
				assert.Zero(t, result.Lost)
				assert.Less(t, result.Rejected, len(calls)/200)
				assert.Greater(t, result.QuotaUsed, 0.82)
			})
		})
	}
}

// flakyStore is down for the last two minutes of every ten.
type flakyStore struct {
	redis.Scripter
	start time.Time
}

func (s flakyStore) down() bool { return time.Since(s.start)%(10*time.Minute) >= 8*time.Minute }

func (s flakyStore) Eval(ctx context.Context, script string, keys []string, args ...any) *redis.Cmd {
	if s.down() {
		return redis.NewCmdResult(nil, net.ErrClosed)
	}
	return s.Scripter.Eval(ctx, script, keys, args...)
}

func (s flakyStore) EvalSha(ctx context.Context, hash string, keys []string, args ...any) *redis.Cmd {
	if s.down() {
		return redis.NewCmdResult(nil, net.ErrClosed)
	}
	return s.Scripter.EvalSha(ctx, hash, keys, args...)
}

func TestLLMJobWithOutages(t *testing.T) {
	server := startJobRedis(t)
	calls := llmsim.Documents(0, testkit.Size(t, 400, 1000))
	for _, p := range []llmsim.Provider{llmsim.SeparateOutput, llmsim.WeightedOutput} {
		t.Run(p.Name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := p.WithRequests(1200)
				s := flakyStore{server.newJobStore(t), time.Now()}
				result := p.Run(t.Context(), calls, newLLMFleet(t, s, p.Limits, 3)...)
				t.Logf("%+v", result)
				assert.Greater(t, result.Took, 10*time.Minute, "the job must include an outage")
				assert.Zero(t, result.Lost)
				assert.LessOrEqual(t, result.Rejected, 1)
				assert.Greater(t, result.QuotaUsed, 0.5)
			})
		})
	}
}

// Each process holds one call's tokens while it competes for a request. Those must not expire before the call starts.
func TestLLMJobWithManyProcesses(t *testing.T) {
	const processes, calls, inputPerMinute = 12, 300, 100_000
	server := startJobRedis(t)
	synctest.Test(t, func(t *testing.T) {
		limits := llmlimit.Limits{RequestsPerMinute: 20, InputTokensPerMinute: inputPerMinute}
		fleet := newLLMFleet(t, server.newJobStore(t), limits, processes)
		provider, err := ratelimit.NewRolling([]ratelimit.Limit{ratelimit.PerMinute(inputPerMinute)})
		require.NoError(t, err)

		rejected, _ := testkit.RunJob(calls, 2*processes, func(i int) error {
			prompt := int64(1000 + i*7919%10_000)
			if _, err := fleet[i%processes].Wait(t.Context(), prompt, 1); err != nil {
				return err
			}
			if r, err := provider.Decide(t.Context(), "account", prompt); !r.Allowed {
				return errors.Join(errors.New("too many tokens"), err)
			}
			return nil
		})
		assert.Zero(t, rejected)
	})
}

// Three processes together leave room for the account's other users.
func TestLLMJobOnSharedAccount(t *testing.T) {
	server := startJobRedis(t)
	for _, p := range []llmsim.Provider{llmsim.SeparateOutput, llmsim.LargerOfInputAndMax} {
		t.Run(p.Name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := p.WithRequests(600)
				job := llmsim.SharedJob{Calls: testkit.Size(t, 400, 1000), Workers: 1000, Stream: true, PerToken: 20 * ms}
				result := p.RunShared(t.Context(), 0, job, newLLMFleet(t, server.newJobStore(t), p.Limits, 3)...)
				t.Logf("%+v", result)
				assert.Zero(t, result.Batch)
				assert.Zero(t, result.Team)
				assert.Zero(t, result.Chat)
				assert.Greater(t, result.QuotaUsed, 0.58)
			})
		})
	}
}
