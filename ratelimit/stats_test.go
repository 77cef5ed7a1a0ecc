package ratelimit_test

import (
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/distkit/distkit/ratelimit"
	"github.com/stretchr/testify/assert"
)

func TestKeyedCountsEachDecisionOnce(t *testing.T) {
	hour := ratelimit.PerHour(2)
	day := ratelimit.PerDay(9)
	// AllowAt passes a time, and on a clock that runs another call could overtake it.
	at := time.Hour
	for name, decide := range map[string]func(*ratelimit.Keyed, string){
		"AllowString": func(k *ratelimit.Keyed, key string) { k.AllowString(key) },
		"AllowAt":     func(k *ratelimit.Keyed, key string) { k.KeyString(key).AllowAt(k.Now(), 1) },
		"TakeUpTo":    func(k *ratelimit.Keyed, key string) { k.KeyString(key).TakeUpTo(1) },
		"Decide":      func(k *ratelimit.Keyed, key string) { k.Decide(t.Context(), key, 1) },
	} {
		for _, limits := range [][]ratelimit.Limit{{hour}, {hour, day}} {
			counted := must(ratelimit.NewKeyedMulti(limits, ratelimit.WithStats(), standing(&at)))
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
	p := must(ratelimit.NewPlans(func(key string) *ratelimit.Plan { return plans[key] }, ratelimit.WithStats()))
	for _, key := range []string{"free", "free", "free", "own", "stranger"} {
		p.Decide(t.Context(), key, 1)
		p.Peek(key)
	}
	s := p.Stats()
	assert.Equal(t, ratelimit.Stats{Allowed: 3, Refused: 1, Keys: 1, Slots: s.Slots, Inserted: 1, Resized: s.Resized}, s)
	assert.Zero(t, new(ratelimit.Plans).Stats())
}
