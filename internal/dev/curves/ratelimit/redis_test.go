package ratelimit

import (
	"context"
	"errors"
	"strconv"
	"testing"
	"time"

	"github.com/distkit/distkit/internal/dev/curves"
	"github.com/distkit/distkit/internal/sleep"
	"github.com/distkit/distkit/ratelimit"
	"github.com/distkit/distkit/ratelimit/redislimit"
	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"
)

// fastCommand is the service time per command when Redis is not the bottleneck.
const fastCommand = 10 * time.Microsecond

var errRejected = errors.New("over the limit")

// gcra is the baseline limiter, which makes one script call per decision. The script returns the
// number of microseconds until the event would be allowed.
var gcra = redis.NewScript(`local time = redis.call('TIME')
local now = time[1] * 1000000 + time[2]
local full = math.max(now, tonumber(redis.call('GET', KEYS[1])) or 0) + ARGV[1]
if full - now > ARGV[1] * ARGV[2] then return full - now - ARGV[1] * ARGV[2] end
redis.call('SET', KEYS[1], string.format('%.0f', full))
return 0`)

// decider requests one event for key. It returns zero if the event is allowed, and the retry delay
// otherwise.
type decider func(ctx context.Context, key string) (time.Duration, error)

func scriptDecider(s *store, limit ratelimit.Limit) decider {
	return func(ctx context.Context, key string) (time.Duration, error) {
		args := []any{limit.Period.Microseconds() / limit.Events, limit.Burst}
		cmd := gcra.EvalSha(ctx, s, []string{key}, args...)
		if errors.Is(cmd.Err(), errNoScript) {
			cmd = gcra.Eval(ctx, s, []string{key}, args...)
		}
		wait, err := cmd.Int64()
		return time.Duration(wait) * time.Microsecond, err
	}
}

func newShared(t *testing.T, s *store, limit ratelimit.Limit) *redislimit.Limiter {
	limiter, err := redislimit.New(s, limit, redislimit.WithPrefix("ratelimit:"))
	require.NoError(t, err)
	t.Cleanup(func() { limiter.Close() })
	return limiter
}

func redislimitDecider(t *testing.T, s *store, limit ratelimit.Limit) decider {
	limiter := newShared(t, s, limit)
	return func(ctx context.Context, key string) (time.Duration, error) {
		r, err := limiter.Decide(ctx, key, 1)
		return r.RetryAfter, err
	}
}

func (d decider) once(ctx context.Context, key string) error {
	wait, err := d(ctx, key)
	if err == nil && wait > 0 {
		return errRejected
	}
	return err
}

// The per-key limit is the bottleneck, and the round-trip time to Redis is 200 ms.
func TestHighLatencyRedis(t *testing.T) {
	server := startRedis(t)
	distkit := func(t *testing.T, w *curves.World, limit ratelimit.Limit) curves.Program {
		return forBothKeys(redislimitDecider(t, server.newStore(t, w, fastCommand), limit).once)
	}
	plain := func(t *testing.T, w *curves.World, limit ratelimit.Limit) curves.Program {
		return forBothKeys(scriptDecider(server.newStore(t, w, fastCommand), limit).once)
	}
	check(t, distkit, plain, map[string]curves.Curve{
		"1 a minute":  {Distance: 200 * ms, Deadline: time.Second, Recovery: time.Minute},
		"10 a second": {Limited: true, Distance: 200 * ms, Deadline: time.Second, Recovery: time.Second},
		"2000 a second": {
			Limited: true, Distance: 200 * ms, Deadline: time.Second, Recovery: time.Second, Gate: []float64{1.1},
			Figure: "ratelimit-distant", Title: "redislimit, 2,000 per second, 200 ms round-trip time",
		},
	})
}

// Redis is the bottleneck, at 200 commands per second. Each request uses a different key.
func TestSlowRedis(t *testing.T) {
	server := startRedis(t)
	limit := ratelimit.PerMinute(60)
	manyKeys := func(d decider) curves.Program {
		return curves.Program{Request: func(ctx context.Context, i int) error { return d.once(ctx, strconv.Itoa(i)) }}
	}
	curves.Check(t, curves.Curve{
		Distkit: func(t *testing.T, w *curves.World) curves.Program {
			return manyKeys(redislimitDecider(t, server.newStore(t, w, 5*ms), limit))
		},
		Plain: func(t *testing.T, w *curves.World) curves.Program {
			return manyKeys(scriptDecider(server.newStore(t, w, 5*ms), limit))
		},
		Capacity: 200,
		Distance: ms,
		Deadline: time.Second,
		Duration: 12 * time.Second,
		Recovery: 3 * time.Second,
		Gate:     []float64{1.1},
		Figure:   "ratelimit-slow",
		Title:    "redislimit, Redis limited to 200 commands per second",
	})
}

// Like TestSlowRedis, but each request acquires and releases a slot. A call that times out leaves a
// slot to revoke, and those revocations must not prolong the overload.
//
// After -update, reset the wait/ms and open columns to "-". On a busy machine, about 1% of runs reject
// requests sooner, which halves the wait. That is too rare for -update to detect.
func TestSlotsOnSlowRedis(t *testing.T) {
	server := startRedis(t)
	curves.Check(t, curves.Curve{
		Distkit: func(t *testing.T, w *curves.World) curves.Program {
			slots, err := redislimit.NewSlots(server.newStore(t, w, 5*ms), func(context.Context, string) (int, error) { return 1, nil }, redislimit.WithPrefix("ratelimit:"))
			require.NoError(t, err)
			t.Cleanup(func() { slots.Close() })
			return curves.Program{Request: func(ctx context.Context, i int) error {
				release, _, err := slots.Acquire(ctx, strconv.Itoa(i))
				release()
				return err
			}}
		},
		Plain: func(t *testing.T, w *curves.World) curves.Program {
			s := server.newStore(t, w, 5*ms)
			return curves.Program{Request: func(ctx context.Context, i int) error {
				keys := []string{strconv.Itoa(i)}
				if err := s.Eval(ctx, "return redis.call('INCR', KEYS[1])", keys).Err(); err != nil {
					return err
				}
				return s.Eval(ctx, "return redis.call('DECR', KEYS[1])", keys).Err()
			}}
		},
		Capacity: 100,
		Distance: ms,
		Deadline: time.Second,
		Duration: 12 * time.Second,
		Recovery: 30 * time.Second,
		Gate:     []float64{2},
		Long:     true,
	})
}

// Jobs wait on a shared limit with a 20 ms round-trip time to Redis. In the baseline, each job
// polls independently.
func TestWaitForRedis(t *testing.T) {
	server := startRedis(t)
	distkit := func(t *testing.T, w *curves.World, limit ratelimit.Limit) curves.Program {
		limiter := newShared(t, server.newStore(t, w, fastCommand), limit)
		return forBothKeys(func(ctx context.Context, key string) error { return ratelimit.Wait(ctx, limiter, key, 1) })
	}
	plain := func(t *testing.T, w *curves.World, limit ratelimit.Limit) curves.Program {
		decide := scriptDecider(server.newStore(t, w, fastCommand), limit)
		return forBothKeys(func(ctx context.Context, key string) error {
			for {
				wait, err := decide(ctx, key)
				if err != nil || wait == 0 {
					return err
				}
				if !sleep.For(ctx, wait) {
					return ctx.Err()
				}
			}
		})
	}
	const polls = "the head of the queue polls once per second to detect limit changes"
	check(t, distkit, plain, map[string]curves.Curve{
		"1 a minute": {Limited: true, Distance: 20 * ms, Deadline: 5 * time.Minute, Recovery: 10 * time.Minute, Except: curves.Exception{Reason: polls, Calls: 57}},
		"10 a second": {
			Limited: true, Distance: 20 * ms, Deadline: time.Second, Recovery: 2 * time.Second, Gate: []float64{1.1},
		},
		"2000 a second": {Limited: true, Distance: 20 * ms, Deadline: 500 * ms, Recovery: time.Second, Except: curves.Exception{Reason: stillFilling, Until: 1.1, Wait: 370 * ms, Work: 730}},
	})
}
