package ratelimit_test

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/distkit/distkit/ratelimit"
)

// Each customer's limit comes from their plan, which can change at any time.
func ExamplePlans() {
	free, err := ratelimit.NewPlan(ratelimit.PerMinute(2))
	if err != nil {
		panic(err)
	}
	pro, err := ratelimit.NewPlan(ratelimit.PerMinute(600))
	if err != nil {
		panic(err)
	}
	var accounts sync.Map // lookups run concurrently with plan changes
	accounts.Store("alice", free)
	accounts.Store("bob", pro)
	customers, err := ratelimit.NewPlans(func(_ context.Context, key string) (*ratelimit.Plan, error) {
		if plan, ok := accounts.Load(key); ok {
			return plan.(*ratelimit.Plan), nil
		}
		return nil, nil
	})
	if err != nil {
		panic(err)
	}

	request := func(name string) {
		switch r, err := customers.Decide(context.Background(), name, 1); {
		case err != nil:
			fmt.Printf("%s: %v\n", name, err)
		case r.Allowed:
			fmt.Printf("%s: allowed, %d remaining\n", name, r.Remaining)
		default:
			fmt.Printf("%s: over the limit of %d\n", name, r.Limit)
		}
	}
	for _, name := range []string{"alice", "alice", "alice", "bob", "carol"} {
		request(name)
	}

	accounts.Store("alice", pro)
	customers.Reset("alice") // grant the full new limit
	request("alice")
	// Output:
	// alice: allowed, 1 remaining
	// alice: allowed, 0 remaining
	// alice: over the limit of 2
	// bob: allowed, 599 remaining
	// carol: ratelimit: key has no plan
	// alice: allowed, 599 remaining
}

func ExampleNewPlan() {
	plan, err := ratelimit.NewPlan(ratelimit.PerSecond(10), ratelimit.PerDay(1000))
	if err != nil {
		panic(err)
	}
	fmt.Println(plan.Limits())
	// Output:
	// [10/s 1000/day]
}

// Allow each account one export at a time.
func ExampleSlots() {
	ctx := context.Background()
	exports, err := ratelimit.NewSlots(func(_ context.Context, account string) (int, error) { return 1, nil })
	if err != nil {
		panic(err)
	}
	export := func(name string, work func()) {
		release, r, err := exports.Acquire(ctx, "alice")
		defer release() // safe even if no slot was acquired
		switch {
		case err != nil:
			fmt.Println(name, "failed:", err)
		case !r.Allowed:
			fmt.Println(name, "rejected: another export is running")
		default:
			fmt.Println(name, "started")
			work()
		}
	}
	export("first", func() {
		export("second", func() {}) // arrives while the first is running
	})
	export("third", func() {})
	// Output:
	// first started
	// second rejected: another export is running
	// third started
}

// Make at most two calls at a time for each customer. The other calls wait their turn.
func ExampleSlots_Wait() {
	calls, err := ratelimit.NewSlots(func(_ context.Context, customer string) (int, error) { return 2, nil })
	if err != nil {
		panic(err)
	}
	call := func(ctx context.Context, customer string) error {
		release, err := calls.Wait(ctx, customer) // in a server, wait with a shorter deadline
		if err != nil {
			return err
		}
		defer release()
		time.Sleep(20 * time.Millisecond) // the work
		return nil
	}

	start := time.Now()
	var wg sync.WaitGroup
	for range 6 {
		wg.Go(func() {
			if err := call(context.Background(), "alice"); err != nil {
				fmt.Println("call failed:", err)
			}
		})
	}
	wg.Wait()
	fmt.Println("six 20 ms calls took at least 60 ms:", time.Since(start) >= 60*time.Millisecond)
	// Output:
	// six 20 ms calls took at least 60 ms: true
}

func ExampleQuotas() {
	billingDays := map[string]int{"alice": 15, "bob": 31}
	month, err := ratelimit.NewQuotas(func(_ context.Context, account string) (ratelimit.Quota, error) {
		day, ok := billingDays[account]
		if !ok {
			return ratelimit.Quota{}, nil
		}
		return ratelimit.Monthly(10_000, day, time.UTC), nil
	})
	if err != nil {
		panic(err)
	}
	for _, account := range []string{"alice", "alice", "mallory"} {
		r, err := month.Decide(context.Background(), account, 6000)
		if err != nil {
			fmt.Printf("%s: %v\n", account, err)
			continue
		}
		fmt.Printf("%s allowed: %t, remaining: %d\n", account, r.Allowed, r.Remaining)
	}
	// Output:
	// alice allowed: true, remaining: 4000
	// alice allowed: false, remaining: 4000
	// mallory: ratelimit: key has no plan
}

func ExampleQuota() {
	fmt.Println(ratelimit.Daily(500, time.UTC))
	fmt.Println(ratelimit.Weekly(20_000, time.Monday, time.UTC))
	fmt.Println(ratelimit.Monthly(5_000_000, 31, time.UTC))
	// Output:
	// 500 a day in UTC
	// 20000 a week from Monday in UTC
	// 5000000 a month from day 31 in UTC
}

// This quota resets when a subscription renews, to the second. Create the zone once, when you load
// the account. Store the anchor instead of the quota, whose text format allows only whole minutes.
func ExampleMonthly_billingAnchor() {
	anchor := time.Unix(1_801_406_127, 0).UTC() // such as Stripe's billing_cycle_anchor; Clock and Day must use UTC
	hour, minute, second := anchor.Clock()
	zone := time.FixedZone("billing time", -(hour*3600 + minute*60 + second)) // its midnight is the renewal time
	quota := ratelimit.Monthly(5_000_000, anchor.Day(), zone)

	start, end := quota.Period(anchor)
	fmt.Println("starts:", start.UTC())
	fmt.Println("resets:", end.UTC())
	// Output:
	// starts: 2027-01-31 14:35:27 +0000 UTC
	// resets: 2027-02-28 14:35:27 +0000 UTC
}
