package redislimit_test

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distkit/distkit/ratelimit"
	"github.com/distkit/distkit/ratelimit/redislimit"
	"github.com/stretchr/testify/assert"
)

var lockoutLimit = ratelimit.Every(30 * time.Minute).WithBurst(5)

// lockout follows the manual's login recipe for one account, and counts the passwords that it checks.
type lockout struct {
	attempts interface {
		ratelimit.Charger
		ratelimit.Refunder
	}
	checked atomic.Int64
}

// login returns the decision for the attempt.
func (l *lockout) login(t *testing.T, correct bool) ratelimit.Result {
	attempt, err := l.attempts.Decide(context.Background(), "ann", 1)
	if !assert.NoError(t, err) || !attempt.Allowed {
		return attempt
	}
	l.checked.Add(1)
	if correct {
		assert.NoError(t, l.attempts.Refund(context.Background(), "ann", 1))
	} else if attempt.Remaining == 0 {
		assert.NoError(t, l.attempts.Charge(context.Background(), "ann", 1))
	}
	return attempt
}

func TestLockoutWithParallelGuesses(t *testing.T) {
	c, prefix := connect(t)
	local := must[*ratelimit.Keyed](t)(ratelimit.NewKeyed(lockoutLimit))
	newServer := func() *lockout {
		return &lockout{attempts: newLimiter(t, c, lockoutLimit, redislimit.WithPrefix(prefix))}
	}
	// With Redis, check the lock on a second server, because the first may have cached a rejection
	// from before the lock was extended.
	for name, tc := range map[string]struct{ attacked, later *lockout }{
		"memory": {&lockout{attempts: local}, &lockout{attempts: local}},
		"Redis":  {newServer(), newServer()},
	} {
		l := tc.attacked
		for range 10 {
			assert.True(t, l.login(t, true).Allowed, "%s: successful logins should be free", name)
		}
		l.checked.Store(0)
		var guesses sync.WaitGroup
		for range 200 {
			guesses.Go(func() { l.login(t, false) })
		}
		guesses.Wait()
		assert.EqualValues(t, 5, l.checked.Load(), name)

		locked := tc.later.login(t, true)
		assert.False(t, locked.Allowed, name)
		assert.Greater(t, locked.RetryAfter, 30*time.Minute, name)
	}
}

// An attacker who never fails the last attempt avoids the lock, and gets the most guesses.
func TestLockoutGuessesPerDay(t *testing.T) {
	for spare, want := range map[int64]int64{0: 28, 1: 51} {
		synctest.Test(t, func(t *testing.T) {
			attempts := must[*ratelimit.Keyed](t)(ratelimit.NewKeyed(lockoutLimit))
			l := &lockout{attempts: attempts}
			for range 24 * 60 {
				if attempts.TakeString("ann", 0).Remaining > spare {
					l.login(t, false)
				}
				time.Sleep(time.Minute)
			}
			assert.Equal(t, want, l.checked.Load(), "with %d spare attempts", spare)
		})
	}
}
