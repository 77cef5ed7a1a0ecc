package lru_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distkit/distkit/lru"
	"github.com/stretchr/testify/assert"
)

// An explicit timeout appears as the context's deadline and cause, so that it propagates to a
// database or gRPC server and shows up in logs.
func TestTimeoutSetsContextDeadline(t *testing.T) {
	const timeout = 10 * time.Second
	for name, call := range map[string]func(*testing.T, *fakeStore) (lru.Stats, error){
		"GetOrLoad": func(t *testing.T, s *fakeStore) (lru.Stats, error) {
			c := must(lru.NewConcurrent[int, int](10, lru.WithLoadTimeout(timeout)))
			_, err := c.GetOrLoad(timeoutCtx(t, time.Hour), 1, s.Load)
			return c.Stats(), err
		},
		"Get": func(t *testing.T, s *fakeStore) (lru.Stats, error) {
			c := newBacked(t, 10, s, lru.Backing[int]{LoadTimeout: timeout})
			_, err := c.Get(bg, 1)
			return c.Stats(), err
		},
		"Set": func(t *testing.T, s *fakeStore) (lru.Stats, error) {
			c := newBacked(t, 10, s, lru.Backing[int]{SaveTimeout: timeout})
			err := c.Set(timeoutCtx(t, time.Hour), 1, 1)
			return c.Stats(), err
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newFakeStore(t, nil)
				s.beforeCall = func(ctx context.Context, _ string, _ int) error {
					deadline, _ := ctx.Deadline()
					assert.Equal(t, timeout, time.Until(deadline))
					query, cancel := context.WithCancel(ctx)
					defer cancel()
					<-query.Done()
					assert.Equal(t, context.DeadlineExceeded, query.Err())
					assert.Equal(t, context.DeadlineExceeded, context.Cause(ctx))
					return query.Err()
				}

				// The store returns at the exact moment of the timeout, which still counts as
				// timing out.
				stats, err := call(t, s)
				assert.ErrorIs(t, err, lru.ErrTimeout)
				assert.EqualValues(t, 1, stats.Timeouts)
			})
		})
	}
}

// A load may be shared by several callers, so it does not inherit the first caller's deadline.
func TestLoadIgnoresCallerDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		left := func(ctx context.Context, _ int) (int, error) {
			if deadline, ok := ctx.Deadline(); ok {
				return int(time.Until(deadline).Seconds()), nil
			}
			return -1, nil
		}
		for timeout, seconds := range map[time.Duration]int{time.Minute: 60, lru.NoTimeout: -1} {
			c := must(lru.NewConcurrent[int, int](10, lru.WithLoadTimeout(timeout)))
			assert.Equal(t, seconds, must(c.GetOrLoad(timeoutCtx(t, time.Second), 1, left)))
		}
	})
}

// The default timeout must not appear as a deadline, because many clients apply their own timeout
// only when the context has none.
func TestDefaultTimeoutSetsNoDeadline(t *testing.T) {
	for name, call := range map[string]func(*testing.T, *fakeStore) error{
		"GetOrLoad": func(t *testing.T, s *fakeStore) error {
			_, err := must(lru.NewConcurrent[int, int](10)).GetOrLoad(timeoutCtx(t, time.Hour), 1, s.Load)
			return err
		},
		"Get": func(t *testing.T, s *fakeStore) error {
			_, err := newBacked(t, 10, s, lru.Backing[int]{SaveTimeout: time.Second}).Get(timeoutCtx(t, time.Hour), 1)
			return err
		},
		"GetMany": func(t *testing.T, s *fakeStore) error {
			_, err := newBacked(t, 10, fakeBatchStore{s}, lru.Backing[int]{}).GetMany(bg, []int{1, 2})
			return err
		},
		"Set": func(t *testing.T, s *fakeStore) error {
			return newBacked(t, 10, s, lru.Backing[int]{LoadTimeout: time.Second}).Set(bg, 1, 1)
		},
		"Flush": func(t *testing.T, s *fakeStore) error {
			c := newBacked(t, 10, s, lru.Backing[int]{Writes: lru.WriteBehind})
			defer c.Close(timeoutCtx(t, 0))
			assert.NoError(t, c.Set(timeoutCtx(t, time.Hour), 1, 1))
			return c.Flush(bg)
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				start := time.Now()
				ended := make(chan error, 1)
				s := newFakeStore(t, nil)
				s.allowOverlap = true // Close retries the save that timed out
				s.beforeCall = func(ctx context.Context, _ string, _ int) error {
					isRetry := time.Since(start) > 0
					_, hasDeadline := ctx.Deadline()
					assert.False(t, hasDeadline)
					query, cancel := context.WithTimeout(ctx, time.Hour)
					defer cancel()
					<-query.Done()
					if !isRetry {
						assert.Equal(t, time.Minute, time.Since(start))
						ended <- query.Err()
					}
					return query.Err()
				}
				assert.ErrorIs(t, call(t, s), lru.ErrTimeout)
				assert.Equal(t, context.DeadlineExceeded, <-ended)
			})
		})
	}
}

func TestSaveInheritsCallerDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var left time.Duration
		s := newFakeStore(t, nil)
		s.beforeCall = func(ctx context.Context, _ string, _ int) error {
			deadline, _ := ctx.Deadline()
			left = time.Until(deadline)
			return nil
		}
		c := newBacked(t, 10, s, lru.Backing[int]{})
		for _, timeout := range []time.Duration{time.Second, time.Hour} {
			assert.NoError(t, c.Set(timeoutCtx(t, timeout), 1, 1))
			assert.Equal(t, timeout, left)
		}
	})
}
