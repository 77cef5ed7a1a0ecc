package llmsim

import (
	"context"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/distkit/distkit/internal/sleep"
	"github.com/distkit/distkit/ratelimit"
	"github.com/distkit/distkit/ratelimit/llmlimit"
)

// SharedJob is a batch job whose account has two other users, neither of which has a limiter. Another
// team uses about 30% of the token limit, and a chat service 10%.
type SharedJob struct {
	Calls, Workers int
	Stream         bool
	PerToken       time.Duration // to generate each of 50 to 250 output tokens
	Deaf           bool          // the job does not call Observe
}

// SharedResult holds the fraction of each user's attempts that got a 429 response.
type SharedResult struct {
	Batch, Team, Chat float64
	Lost              int     // the job's calls that never succeeded
	QuotaUsed         float64 // by the job alone
}

// RunShared is like Run for a SharedJob.
func (p Provider) RunShared(ctx context.Context, seed uint64, job SharedJob, limiters ...*llmlimit.Limiter) SharedResult {
	a := p.newAccount()
	a.requests = bucket(ratelimit.PerMinute(p.requestsPerMinute)) // no header reports a per-second limit
	newCall := func(rnd *rand.Rand) Call {
		output := 50 + rnd.Int64N(200)
		return Call{
			Input: 500 + rnd.Int64N(2000), MaxTokens: 300, Output: output,
			Network: networkDelay(rnd), Generation: time.Duration(output) * job.PerToken, Stream: job.Stream,
		}
	}
	const meanTokens = 1500

	var result SharedResult
	var users sync.WaitGroup
	running, stop := context.WithCancel(ctx)
	addUser := func(stream uint64, share float64, rejectedShare *float64) {
		users.Go(func() {
			rnd := rand.New(rand.NewPCG(seed, stream))
			gap := float64(time.Minute) * meanTokens / (share * tokensPerMinute)
			var calls sync.WaitGroup
			var attempts float64
			var rejected atomic.Int64
			for ; sleep.For(running, time.Duration(gap*rnd.ExpFloat64())); attempts++ {
				c := newCall(rnd)
				calls.Go(func() {
					if !a.call(ctx, c, func(response) {}) {
						rejected.Add(1)
					}
				})
			}
			calls.Wait()
			*rejectedShare = float64(rejected.Load()) / attempts
		})
	}
	addUser(1, 0.3, &result.Team)
	addUser(2, 0.1, &result.Chat)

	rnd := rand.New(rand.NewPCG(seed, 0))
	calls := make([]Call, job.Calls)
	for i := range calls {
		calls[i] = newCall(rnd)
	}
	batch := a.run(ctx, calls, job.Workers, !job.Deaf, limiters)
	stop()
	users.Wait()
	result.Batch = float64(batch.Rejected) / float64(batch.Rejected+job.Calls-batch.Lost)
	result.Lost, result.QuotaUsed = batch.Lost, batch.QuotaUsed
	return result
}

// RunDeaf is like Run, but never calls Observe.
func (p Provider) RunDeaf(ctx context.Context, calls []Call, limiters ...*llmlimit.Limiter) Result {
	return p.newAccount().run(ctx, calls, 64, false, limiters)
}
