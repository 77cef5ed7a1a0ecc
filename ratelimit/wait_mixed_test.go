package ratelimit_test

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distkit/distkit/ratelimit"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// The first in line wants one event. Ten callers behind it want 100 each, and give up after a second.
func TestWaitCountsEachCallerAsOneEventWhoeverIsFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		plan, err := ratelimit.NewPlan(ratelimit.PerSecond(100))
		require.NoError(t, err)
		plans, err := ratelimit.NewPlans(func(string) *ratelimit.Plan { return plan })
		require.NoError(t, err)
		require.NoError(t, ratelimit.Wait(t.Context(), plans, "key", 100))

		var ahead sync.WaitGroup
		defer ahead.Wait()
		impatient, giveUp := context.WithCancel(t.Context())
		time.AfterFunc(time.Second, giveUp)
		ahead.Go(func() { assert.NoError(t, ratelimit.Wait(t.Context(), plans, "key", 1)) })
		synctest.Wait()
		for range 10 {
			ahead.Go(func() { assert.ErrorIs(t, ratelimit.Wait(impatient, plans, "key", 100), context.Canceled) })
		}
		synctest.Wait()

		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
		defer cancel()
		assert.NoError(t, ratelimit.Wait(ctx, plans, "key", 1))
	})
}
