package ratelimit_test

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distkit/distkit/ratelimit"
	"github.com/stretchr/testify/assert"
)

func TestKeyedCountsEachDecisionOnce(t *testing.T) {
	hour := ratelimit.PerHour(2)
	day := ratelimit.PerDay(9)
	// Freeze the clock. Otherwise, a concurrent call could overtake the timestamp passed to
	// AllowAt.
	at := time.Hour
	for name, decide := range map[string]func(*ratelimit.Keyed, string){
		"AllowString": func(k *ratelimit.Keyed, key string) { k.AllowString(key) },
		"AllowAt":     func(k *ratelimit.Keyed, key string) { k.KeyString(key).AllowAt(k.Now(), 1) },
		"TakeUpTo":    func(k *ratelimit.Keyed, key string) { k.KeyString(key).TakeUpTo(1) },
		"Decide":      func(k *ratelimit.Keyed, key string) { k.Decide(t.Context(), key, 1) },
	} {
		for _, limits := range [][]ratelimit.Limit{{hour}, {hour, day}} {
			counted := must(ratelimit.NewKeyedMulti(limits, ratelimit.WithStats(), manualClock(&at)))
			plain := must(ratelimit.NewKeyedMulti(limits))
			var group sync.WaitGroup
			for i := range 100 {
				group.Go(func() {
					key := fmt.Sprint(i % 20)
					decide(counted, key)
					decide(plain, key)
					counted.KeyString(key).Peek()
				})
			}
			group.Wait()
			assert.Equal(t, [2]uint64{40, 60}, [2]uint64{counted.Stats().Allowed, counted.Stats().Refused}, name)
			assert.Zero(t, plain.Stats().Allowed+plain.Stats().Refused, name)
		}
	}

	k := must(ratelimit.NewKeyed(hour, ratelimit.WithStats()))
	assert.NoError(t, k.WaitString(t.Context(), "a", 2))
	assert.False(t, k.KeyString("a").Reserve(3).OK())
	assert.Equal(t, [2]uint64{1, 1}, [2]uint64{k.Stats().Allowed, k.Stats().Refused})

	_, err := ratelimit.New(hour, ratelimit.WithStats())
	assert.ErrorContains(t, err, "WithStats")
}

func TestPlansCountDecisions(t *testing.T) {
	plans := map[string]*ratelimit.Plan{"free": must(ratelimit.NewPlan(ratelimit.PerHour(2))), "own": must(ratelimit.NewPlan(ratelimit.Unlimited))}
	p := must(ratelimit.NewPlans(func(_ context.Context, key string) (*ratelimit.Plan, error) { return plans[key], nil }, ratelimit.WithStats()))
	for _, key := range []string{"free", "free", "free", "own", "stranger"} {
		p.Decide(t.Context(), key, 1)
		p.Peek(t.Context(), key)
	}
	s := p.Stats()
	assert.Equal(t, ratelimit.Stats{Allowed: 3, Refused: 1, Keys: 1, Slots: s.Slots, Inserted: 1, Resized: s.Resized}, s)
	assert.Zero(t, new(ratelimit.Plans).Stats())
}

// Each Wait call counts as one decision, no matter how many times it polls the limiter.
func TestWaitCountsOnce(t *testing.T) {
	limit := ratelimit.PerSecond(10).WithBurst(1)
	check := func(t *testing.T, d ratelimit.Decider) {
		counts := func() [2]uint64 {
			s := d.(interface{ Stats() ratelimit.Stats }).Stats()
			return [2]uint64{s.Allowed, s.Refused}
		}
		for range 100 {
			assert.NoError(t, ratelimit.Wait(t.Context(), d, "key", 1))
		}
		assert.Equal(t, [2]uint64{100, 0}, counts())

		var callers sync.WaitGroup
		for range 20 {
			callers.Go(func() { assert.NoError(t, ratelimit.Wait(t.Context(), d, "key", 1)) })
		}
		callers.Wait()
		assert.Equal(t, [2]uint64{120, 0}, counts())

		shortCtx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		assert.ErrorIs(t, ratelimit.Wait(shortCtx, d, "key", 1), ratelimit.ErrWaitTooLong)
		assert.ErrorIs(t, ratelimit.Wait(t.Context(), d, "key", 11), ratelimit.ErrExceedsBurst)
		canceled, cancel := context.WithCancel(t.Context())
		time.AfterFunc(time.Millisecond, cancel)
		assert.ErrorIs(t, ratelimit.Wait(canceled, d, "key", 1), context.Canceled)
		assert.Equal(t, [2]uint64{120, 3}, counts())
	}

	forKeyedAndPlans(t, limit, func(t *testing.T, d adjustableDecider) { check(t, d.Decider) }, ratelimit.WithStats())
	synctest.Test(t, func(t *testing.T) {
		check(t, must(ratelimit.NewKeyedMulti([]ratelimit.Limit{limit, ratelimit.PerDay(1000)}, ratelimit.WithStats())))
		check(t, must(ratelimit.NewKeyed(ratelimit.PerSecond(10), ratelimit.WithAlgorithm(ratelimit.FixedWindow), ratelimit.WithStats())))

		none := must(ratelimit.NewPlans(func(context.Context, string) (*ratelimit.Plan, error) { return nil, nil }, ratelimit.WithStats()))
		assert.ErrorIs(t, ratelimit.Wait(t.Context(), none, "key", 1), ratelimit.ErrNoPlan)
		assert.Zero(t, none.Stats().Refused)
	})
}
