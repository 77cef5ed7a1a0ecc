package redislimit_test

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distkit/distkit/internal/dev/testkit/rollingtest"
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
	onCheck func() // if not nil, runs while the password is checked
}

// login returns the decision for the attempt.
func (l *lockout) login(t *testing.T, correct bool) ratelimit.Result {
	return l.loginContext(t.Context(), t, correct)
}

func (l *lockout) loginContext(ctx context.Context, t *testing.T, correct bool) ratelimit.Result {
	ctx = context.WithoutCancel(ctx)
	attempt, err := l.attempts.Decide(ctx, "ann", 1)
	if !errors.Is(err, ratelimit.ErrDegraded) && !assert.NoError(t, err) || !attempt.Allowed {
		return attempt
	}
	l.checked.Add(1)
	if l.onCheck != nil {
		l.onCheck()
	}
	if correct {
		assert.NoError(t, l.attempts.Refund(ctx, "ann", 1))
	} else if attempt.Remaining == 0 {
		if err := l.attempts.Charge(ctx, "ann", 1); !errors.Is(err, ratelimit.ErrDegraded) {
			assert.NoError(t, err)
		}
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

// Correct logins must not lock the account if their clients disconnect before the refund.
func TestLockoutWithAbandonedLogins(t *testing.T) {
	c, prefix := connect(t)
	l := &lockout{attempts: newLimiter(t, c, lockoutLimit, redislimit.WithPrefix(prefix))}
	for range 10 {
		request, disconnect := context.WithCancel(t.Context())
		l.onCheck = disconnect
		assert.EqualValues(t, 4, l.loginContext(request, t, true).Remaining)
	}
}

// This is the recipe's variant for a hard cap. Correct logins overlap the guesses.
func TestLockoutWithRolling(t *testing.T) {
	c, prefix := connect(t)
	limits := []ratelimit.Limit{ratelimit.PerHour(5)}
	for _, attempts := range []rollingtest.Limiter{
		must[*ratelimit.Rolling](t)(ratelimit.NewRolling(limits)),
		newRolling(t, c, limits, redislimit.WithPrefix(prefix), redislimit.WithoutDenyCache()),
	} {
		var failures atomic.Int64
		login := func(correct bool) {
			charged := attempts.Now()
			attempt, err := attempts.Decide(ctx, "ann", 1)
			switch {
			case !assert.NoError(t, err) || !attempt.Allowed:
			case correct:
				assert.NoError(t, attempts.RefundCharge(ctx, "ann", 1, charged))
			default:
				failures.Add(1)
			}
		}
		var logins sync.WaitGroup
		for i := range 100 {
			logins.Go(func() { login(i%10 != 0) })
		}
		logins.Wait()
		for range 10 {
			login(false)
		}
		assert.EqualValues(t, 5, failures.Load(), "%T", attempts)
		assert.NoError(t, ratelimit.Reset(ctx, attempts, "ann"))
		assert.True(t, must[ratelimit.Result](t)(attempts.Decide(ctx, "ann", 5)).Allowed, "%T", attempts)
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

// With a fallback, correct passwords keep working during an outage, and guesses are still limited.
func TestLockoutDuringOutage(t *testing.T) {
	inBubble(t, func(t *testing.T, s *bubbleStore) {
		s.fault = unreachable
		l := &lockout{attempts: newLimiter(t, s, lockoutLimit, redislimit.WithPrefix(s.prefix), redislimit.WithFallback(1))}
		for range 10 {
			assert.True(t, l.login(t, true).Allowed)
		}
		l.checked.Store(0)
		for range 10 {
			l.login(t, false)
		}
		assert.EqualValues(t, 5, l.checked.Load())
	})
}
