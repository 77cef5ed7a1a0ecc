package llmsim

import (
	"cmp"
	"context"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/distkit/distkit/internal/sleep"
	"github.com/distkit/distkit/ratelimit"
	"github.com/distkit/distkit/ratelimit/llmlimit"
)

// SharedJob is a batch job whose account has two other users: another team, and a chat service.
type SharedJob struct {
	Calls, Workers int
	Stream         bool
	PerToken       time.Duration // to generate each of 50 to 250 output tokens
	Deaf           bool          // the job does not call Observe

	Prompt               int64             // the mean length, by default 1,500 tokens
	TeamShare, ChatShare float64           // of the token limit; if both are 0, they are 30% and 10%
	ChatLimiter          *llmlimit.Limiter // if set, each chat call waits for it for up to 2 seconds
}

// RandomSharedJob returns a provider with token buckets, and a job that needs about ten minutes of its token limit.
// The job's calls take up to 20 seconds, and the other users take 10% to 50% of the limit.
func RandomSharedJob(seed uint64) (Provider, SharedJob) {
	rnd := rand.New(rand.NewPCG(seed, 3))
	job := SharedJob{
		Workers:   16 << rnd.IntN(6),
		Stream:    rnd.IntN(2) == 0,
		PerToken:  time.Duration(5+rnd.IntN(75)) * time.Millisecond,
		Prompt:    1000 + rnd.Int64N(5000),
		TeamShare: 0.25 * rnd.Float64(),
		ChatShare: 0.1 + 0.15*rnd.Float64(),
	}
	job.Calls = int(10 * tokensPerMinute / job.Prompt)
	p := []Provider{SeparateOutput, LargerOfInputAndMax}[rnd.IntN(2)]
	return p.WithRequests(300 << rnd.IntN(5)), job
}

// SharedResult holds the fraction of each user's attempts that got a 429 response, or that ChatLimiter shed.
type SharedResult struct {
	Batch, Team, Chat float64
	Lost              int     // the job's calls that never succeeded
	QuotaUsed         float64 // by the job alone
}

// RunShared is like Run for a SharedJob.
func (p Provider) RunShared(ctx context.Context, seed uint64, job SharedJob, limiters ...*llmlimit.Limiter) SharedResult {
	a := p.newAccount()
	a.requests = bucket(ratelimit.PerMinute(p.requestsPerMinute)) // no header reports a per-second limit
	prompt := cmp.Or(job.Prompt, 1500)
	if job.TeamShare == 0 && job.ChatShare == 0 {
		job.TeamShare, job.ChatShare = 0.3, 0.1
	}
	newCall := func(rnd *rand.Rand) Call {
		output := 50 + rnd.Int64N(200)
		return Call{
			Input: prompt/3 + rnd.Int64N(prompt*4/3), MaxTokens: 300, Output: output,
			Network: networkDelay(rnd), Generation: time.Duration(output) * job.PerToken, Stream: job.Stream,
		}
	}

	var result SharedResult
	var users sync.WaitGroup
	running, stop := context.WithCancel(ctx)
	addUser := func(stream uint64, share float64, l *llmlimit.Limiter, rejectedShare *float64) {
		users.Go(func() {
			rnd := rand.New(rand.NewPCG(seed, stream))
			gap := float64(time.Minute) * float64(prompt) / (share * tokensPerMinute)
			var calls sync.WaitGroup
			var attempts float64
			var rejected atomic.Int64
			for ; sleep.For(running, time.Duration(gap*rnd.ExpFloat64())); attempts++ {
				c := newCall(rnd)
				calls.Go(func() {
					if !a.serve(ctx, c, l) {
						rejected.Add(1)
					}
				})
			}
			calls.Wait()
			*rejectedShare = float64(rejected.Load()) / max(1, attempts)
		})
	}
	addUser(1, job.TeamShare, nil, &result.Team)
	addUser(2, job.ChatShare, job.ChatLimiter, &result.Chat)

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

// serve makes a call as a request handler does, without retries. l may be nil.
func (a *account) serve(ctx context.Context, c Call, l *llmlimit.Limiter) (ok bool) {
	if l == nil {
		return a.call(ctx, c, func(response) {})
	}
	waitCtx, cancel := context.WithTimeout(ctx, 4*time.Second)
	defer cancel()
	reservation, err := l.Wait(waitCtx, c.Input, c.MaxTokens)
	if err != nil || !a.call(ctx, c, observer(reservation, true)) {
		return false
	}
	check(reservation.Settle(c.Input, c.Output))
	return true
}

// RunDeaf is like Run, but never calls Observe.
func (p Provider) RunDeaf(ctx context.Context, calls []Call, limiters ...*llmlimit.Limiter) Result {
	return p.newAccount().run(ctx, calls, 64, false, limiters)
}
