package lru_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distkit/distkit/lru"
	"github.com/stretchr/testify/assert"
)

// A database or a gRPC server is told the timeout, and logs show that as the cause.
func TestDeadlineOfLoadsAndSaves(t *testing.T) {
	const timeout = 10 * time.Second
	for name, call := range map[string]func(*testing.T, *shelf) (lru.Stats, error){
		"GetOrLoad": func(t *testing.T, s *shelf) (lru.Stats, error) {
			c := must(lru.NewConcurrent[int, int](10, lru.WithLoadTimeout(timeout)))
			_, err := c.GetOrLoad(within(t, time.Hour), 1, s.Load)
			return c.Stats(), err
		},
		"Get": func(t *testing.T, s *shelf) (lru.Stats, error) {
			c := newBacked(t, 10, s, lru.Backing[int]{LoadTimeout: timeout})
			_, err := c.Get(bg, 1)
			return c.Stats(), err
		},
		"Set": func(t *testing.T, s *shelf) (lru.Stats, error) {
			c := newBacked(t, 10, s, lru.Backing[int]{SaveTimeout: timeout})
			err := c.Set(within(t, time.Hour), 1, 1)
			return c.Stats(), err
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newShelf(t, nil)
				s.meddle = func(ctx context.Context, _ string, _ int) error {
					deadline, _ := ctx.Deadline()
					assert.Equal(t, timeout, time.Until(deadline))
					query, cancel := context.WithCancel(ctx)
					defer cancel()
					<-query.Done()
					assert.Equal(t, context.DeadlineExceeded, query.Err())
					assert.Equal(t, context.DeadlineExceeded, context.Cause(ctx))
					return query.Err()
				}

				// The store returns at the very time of the timeout, which counts all the same.
				stats, err := call(t, s)
				assert.ErrorIs(t, err, lru.ErrTimeout)
				assert.EqualValues(t, 1, stats.Timeouts)
			})
		})
	}
}

// Other callers may wait for the same load, so it does not get the deadline of the first.
func TestDeadlineOfALoadIsNotThatOfItsCaller(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		left := func(ctx context.Context, _ int) (int, error) {
			if deadline, ok := ctx.Deadline(); ok {
				return int(time.Until(deadline).Seconds()), nil
			}
			return -1, nil
		}
		for timeout, seconds := range map[time.Duration]int{time.Minute: 60, lru.NoTimeout: -1} {
			c := must(lru.NewConcurrent[int, int](10, lru.WithLoadTimeout(timeout)))
			assert.Equal(t, seconds, must(c.GetOrLoad(within(t, time.Second), 1, left)))
		}
	})
}
