package llmsim

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/ratelimit/llmlimit"
)

// maxAttempts is from the retry loop in llmlimit's package comment.
const maxAttempts = 10

// Result describes a finished job.
type Result struct {
	Lost      int // calls that never succeeded
	Rejected  int // 429 responses
	Took      time.Duration
	QuotaUsed float64 // the ideal completion time divided by Took
}

// Run makes the calls on 64 workers, with the retry loop from llmlimit's package comment. Each limiter
// stands for a process, and gets an equal share of the calls.
func (p Provider) Run(ctx context.Context, calls []Call, limiters ...*llmlimit.Limiter) Result {
	return p.newAccount().run(ctx, calls, 64, true, limiters)
}

func (a *account) run(ctx context.Context, calls []Call, workers int, observe bool, limiters []*llmlimit.Limiter) Result {
	var rejected atomic.Int64
	lost, took := testkit.RunJob(len(calls), workers, func(i int) error {
		c := calls[i]
		for range maxAttempts {
			reservation, err := limiters[i%len(limiters)].Wait(ctx, c.Input+c.CacheRead, c.MaxTokens)
			if err != nil {
				return err
			}
			if a.call(ctx, c, observer(reservation, observe)) {
				_ = reservation.Settle(c.Input, c.Output) // fails while Redis is down, but the call has succeeded
				return nil
			}
			rejected.Add(1)
			time.Sleep(time.Minute)
		}
		return errors.New("too many 429 responses")
	})
	return Result{Lost: lost, Rejected: int(rejected.Load()), Took: took, QuotaUsed: a.idealMinutes(calls) / took.Minutes()}
}

func observer(r *llmlimit.Reservation, observe bool) func(response) {
	return func(resp response) {
		if observe {
			r.Observe(resp.status, resp.header)
		}
	}
}

// idealMinutes returns how long the calls take if each phase uses all of its tightest limit.
func (p Provider) idealMinutes(calls []Call) (minutes float64) {
	for phase := range slices.Chunk(calls, PhaseCalls) {
		var tokens, output int64
		for _, c := range phase {
			tokens += p.final(c)
			if p.separateOutput {
				output += c.Output
			}
		}
		minutes += max(float64(len(phase))/float64(p.requestsPerMinute), float64(tokens)/tokensPerMinute, float64(output)/outputPerMinute)
	}
	return minutes
}
