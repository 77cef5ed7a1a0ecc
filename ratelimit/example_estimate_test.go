package ratelimit_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"time"

	"github.com/distkit/distkit/ratelimit"
)

const tokenEstimate = 4096

// errRateLimited stands for the error that the provider's client returns after a 429.
var errRateLimited = errors.New("429 Too Many Requests")

func runJob(ctx context.Context, tokens *ratelimit.Plans, callModel func(context.Context) (int64, error)) error {
	if err := ratelimit.Wait(ctx, tokens, "model", tokenEstimate); err != nil { // ctx has no deadline
		return err
	}
	call, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	used, err := callModel(call) // 0 tokens if the call failed and was not billed
	if errors.Is(err, errRateLimited) {
		return err // after a 429, a refund would start the next job immediately, and it would fail too
	}
	settle, difference := tokens.Refund, tokenEstimate-used
	if used > tokenEstimate {
		settle, difference = tokens.Charge, used-tokenEstimate
	}
	if err := settle(context.WithoutCancel(ctx), "model", difference); err != nil {
		log.Print(err) // retrying the job would pay for the call twice
	}
	return err
}

// An LLM client waits for a call's maximum cost, then refunds the surplus. It uses Plans because
// Keyed and Limiter discard most of a refund while callers are waiting, and the default burst because
// a refund does not wake a waiter. If the provider counts per window, use 90% of its rate with a 10%
// burst instead.
func ExampleWait_refund() {
	plan, err := ratelimit.NewPlan(ratelimit.PerMinute(100_000))
	if err != nil {
		panic(err)
	}
	tokens, err := ratelimit.NewPlans(func(string) *ratelimit.Plan { return plan })
	if err != nil {
		panic(err)
	}

	callModel := func(context.Context) (used int64, err error) { return 400, nil }
	for range 100 {
		if err := runJob(context.Background(), tokens, callModel); err != nil {
			panic(err)
		}
	}
	fmt.Println("100 jobs are done, although the burst holds only", 100_000/tokenEstimate, "estimates")
	// Output:
	// 100 jobs are done, although the burst holds only 24 estimates
}
