package redislimit

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distkit/distkit/ratelimit"
	"github.com/distkit/distkit/ratelimit/redislimit/internal/pipeline"
	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// When the store hangs, each caller waits exactly one timeout, even if it was queued behind other
// calls. After three failed round trips, the breaker opens and only probes wait.
func TestBreakerWithHungStore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, m := newMemoryLimiter(t, ratelimit.PerHour(1000), WithTimeout(time.Second))
		hang := make(chan struct{})
		m.hang = hang
		var group sync.WaitGroup
		for i := range 10 {
			group.Go(func() {
				start := time.Now()
				_, err := l.Decide(ctx, fmt.Sprint(i), 1)
				assert.ErrorIs(t, err, ErrUnavailable)
				assert.ErrorContains(t, err, "no response within 1s")
				assert.Equal(t, time.Second, time.Since(start), "caller %d", i)
			})
			time.Sleep(time.Millisecond)
		}
		group.Wait()
		trips := m.tripCount()
		assert.LessOrEqual(t, trips, 4, "want at most three failed round trips plus one for the queued calls")
		assert.True(t, l.Stats().Down)
		start := time.Now()
		for range 100 {
			_, err := l.Decide(ctx, "alice", 1)
			assert.ErrorIs(t, err, ErrUnavailable)
			assert.ErrorContains(t, err, "circuit breaker is open after: no response within 1s")
		}
		assert.Zero(t, time.Since(start))
		assert.Equal(t, trips, m.tripCount())

		// The backoff between probes grows to two seconds. Each probe also takes one second to time
		// out.
		var probes []time.Duration
		for last := time.Now(); len(probes) < 8; {
			time.Sleep(10 * time.Millisecond)
			before := m.tripCount()
			_, err := l.Decide(ctx, "probe", 1)
			if m.tripCount() > before {
				assert.ErrorIs(t, err, ErrUnavailable)
				probes = append(probes, time.Since(last)-time.Second)
				last = time.Now()
			}
		}
		for i, pause := range probes {
			longest := min(pipeline.MinBackoff<<i, pipeline.MaxBackoff)
			assert.GreaterOrEqual(t, pause, longest/2)
			assert.LessOrEqual(t, pause, longest+20*time.Millisecond)
		}

		// The store recovers, and the hung round trips finally return with no callers waiting for
		// them.
		close(hang)
		m.set(func() { m.hang = nil })
		time.Sleep(pipeline.MaxBackoff)
		r, err := l.Decide(ctx, "alice", 1)
		assert.NoError(t, err)
		assert.Equal(t, int64(999), r.Remaining)
		assert.False(t, l.Stats().Down)
		assert.NoError(t, l.Close())
	})
}

// While the breaker is open and a probe is in flight, no other call reaches the store.
func TestBreakerSingleProbe(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, m := newMemoryLimiter(t, ratelimit.PerHour(1000), WithoutBatching())
		m.err = errBroken
		for range pipeline.TripAfter {
			_, err := l.Decide(ctx, "alice", 1)
			assert.ErrorIs(t, err, errBroken)
		}
		assert.True(t, l.Stats().Down)
		time.Sleep(pipeline.MinBackoff)
		m.set(func() {
			m.err = nil
			m.latency = 100 * time.Millisecond
		})
		var group sync.WaitGroup
		failed := make(chan error, 10)
		for range 10 {
			group.Go(func() {
				if _, err := l.Decide(ctx, "alice", 1); err != nil {
					failed <- err
				}
			})
		}
		group.Wait()
		assert.Len(t, failed, 9)
		assert.Equal(t, pipeline.TripAfter+1, m.tripCount())
		assert.False(t, l.Stats().Down)
	})
}

// Only consecutive failures open the breaker.
func TestBreakerWithIntermittentFailures(t *testing.T) {
	l, m := newMemoryLimiter(t, ratelimit.PerHour(1000))
	for i := range 20 {
		m.set(func() { m.err = nil })
		if i%pipeline.TripAfter != 0 {
			m.set(func() { m.err = errBroken })
		}
		_, err := l.Decide(ctx, "alice", 1)
		assert.Equal(t, i%pipeline.TripAfter != 0, errors.Is(err, errBroken), "%v", err)
	}
	assert.False(t, l.Stats().Down)
}

// slowEngine replies to every round trip after a fixed delay.
type slowEngine struct{ time.Duration }

func (l slowEngine) run(_ context.Context, ops []op) {
	time.Sleep(l.Duration)
	for i := range ops {
		ops[i].debts = make([]span, len(ops[i].rules.rates))
	}
}

// With a 300 ms round-trip time and a 500 ms timeout, no call may time out, even though calls
// arrive faster than replies.
func TestSlowStoreUnderTraffic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		rules, err := newRules([]ratelimit.Limit{ratelimit.PerSecond(1000)}, ratelimit.TokenBucket)
		require.NoError(t, err)
		l, err := newLimiter(slowEngine{300 * time.Millisecond}, pipeline.Client{}, rules.limits, nil, []Option{testPrefix, WithoutDenyCache()})
		require.NoError(t, err)
		var wg sync.WaitGroup
		for i := range 200 {
			wg.Go(func() {
				_, err := l.Decide(t.Context(), fmt.Sprint(i), 1)
				assert.NoError(t, err)
			})
			time.Sleep(10 * time.Millisecond)
		}
		wg.Wait()
		require.NoError(t, l.Close())
	})
}

// If the host does not accept the connection, a caller waits only for the limiter's timeout.
func TestUnreachableStore(t *testing.T) {
	for _, honorDeadlines := range []bool{false, true} {
		c := redis.NewClient(&redis.Options{ContextTimeoutEnabled: honorDeadlines, DialerRetries: 1, Dialer: func(ctx context.Context, _, _ string) (net.Conn, error) {
			select {
			case <-ctx.Done():
			case <-time.After(5 * time.Second):
			}
			return nil, context.DeadlineExceeded
		}})
		l, err := New(c, ratelimit.PerSecond(1000), testPrefix, WithTimeout(50*time.Millisecond))
		require.NoError(t, err)
		start := time.Now()
		_, err = l.Decide(context.Background(), "a", 1)
		require.ErrorIs(t, err, ErrUnavailable)
		require.Less(t, time.Since(start), 3*time.Second, "ContextTimeoutEnabled %v", honorDeadlines)
		require.NoError(t, c.Close())
	}
}

// hangingEngine blocks until the round trip's context is done, then sends the context's error on
// the channel.
type hangingEngine chan error

func (s hangingEngine) run(ctx context.Context, ops []op) {
	child, cancel := context.WithCancel(ctx)
	defer cancel()
	<-child.Done()
	s <- child.Err()
}

// A round trip's context must expire at the timeout, so that the client also stops waiting.
func TestRoundTripContextTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		rules, err := newRules([]ratelimit.Limit{ratelimit.PerSecond(1000)}, ratelimit.TokenBucket)
		require.NoError(t, err)
		store := make(hangingEngine, 1)
		l, err := newLimiter(store, pipeline.Client{}, rules.limits, nil, []Option{testPrefix, WithTimeout(50 * time.Millisecond)})
		require.NoError(t, err)
		for range 2 {
			start := time.Now()
			_, err = l.Decide(t.Context(), "a", 1)
			assert.ErrorIs(t, err, ErrUnavailable)
			assert.ErrorIs(t, <-store, context.DeadlineExceeded)
			assert.Equal(t, 50*time.Millisecond, time.Since(start))
		}
		require.NoError(t, l.Close())
	})
}
