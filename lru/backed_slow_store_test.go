package lru_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distkit/distkit/internal/testkit"
	"github.com/distkit/distkit/lru"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// timestampStore is a slow store whose rows change constantly: each value is the time at which it
// was read, in seconds since the store was created. It discards writes.
type timestampStore struct {
	created time.Time
	latency time.Duration
	fail    func(key, now int) error // optional
	loads   atomic.Int64
}

func (s *timestampStore) now() int                             { return int(time.Since(s.created) / time.Second) }
func (s *timestampStore) Save(context.Context, int, int) error { return nil }
func (s *timestampStore) Delete(context.Context, int) error    { return nil }

func (s *timestampStore) Load(_ context.Context, key int) (int, error) {
	defer time.Sleep(s.latency)
	return s.read(key)
}

func (s *timestampStore) read(key int) (int, error) {
	s.loads.Add(1)
	if s.fail != nil {
		return s.now(), s.fail(key, s.now())
	}
	return s.now(), nil
}

type timestampBatchStore struct{ *timestampStore }

func (s timestampBatchStore) LoadAll(_ context.Context, keys []int) (map[int]int, error) {
	defer time.Sleep(s.latency)
	values := map[int]int{}
	for _, key := range keys {
		if value, err := s.read(key); err == nil {
			values[key] = value
		} else if !errors.Is(err, lru.ErrNotFound) {
			return nil, err
		}
	}
	return values, nil
}

// New keys become due for a refresh about three times as fast as the store can load them.
func TestRefreshBacklog(t *testing.T) {
	testkit.SkipIfShortOrInstrumented(t)
	const capacity, perSecond, hot = 500, 50, -1
	for name, fail := range map[string]func(key, now int) error{
		"slow": nil,
		"slow and failing": func(key, now int) error {
			if key%3 == 0 || (key == hot && now/30 == 4) {
				return errors.New("too many connections")
			}
			return nil
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := &timestampStore{created: time.Now(), latency: 900 * time.Millisecond, fail: fail}
				c := must(lru.NewBacked(capacity, s, lru.Backing[int]{RefreshAhead: time.Second}, lru.WithPolicy(lru.LRU)))
				oldest := 0
				for key := range testkit.Size(t, 300, 600) * perSecond {
					require.NoError(t, c.Set(t.Context(), key, s.now()))
					if _, ok := c.Peek(key - 2*perSecond); ok {
						must(c.Get(t.Context(), key-2*perSecond))
					}
					oldest = max(oldest, s.now()-must(c.Get(t.Context(), hot)))
					time.Sleep(time.Second / perSecond)
				}
				assert.Less(t, oldest, 90, "age of the hot key in seconds")

				before := s.loads.Load()
				time.Sleep(time.Hour)
				assert.LessOrEqual(t, s.loads.Load()-before, int64(2*capacity), "loads after the traffic stopped")
				assert.NoError(t, c.Close(t.Context()))
			})
		})
	}
}

// A periodic job queues all of its keys at once, and most expire before their turn. They must still
// be refreshed, or the next run would block on each one.
func TestRefreshOfKeysThatExpireInQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const keys = 300
		s := &timestampStore{created: time.Now(), latency: 900 * time.Millisecond}
		c := must(lru.NewBacked(keys, s, lru.Backing[int]{RefreshAhead: 10 * time.Second}, lru.WithTTL(time.Minute)))
		for key := range keys {
			require.NoError(t, c.Set(t.Context(), key, 0))
		}
		for run := range 3 {
			time.Sleep(58 * time.Second)
			began := time.Now()
			for key := range keys {
				must(c.Get(t.Context(), key))
			}
			assert.Zero(t, time.Since(began), "duration of run %d", run)
		}
		assert.NoError(t, c.Close(t.Context()))
	})
}

// While Redis is down, redislru calls ExpireAll every two seconds, which invalidates every slower
// load. The stale values must still follow the store.
func TestStaleValuesWhileEveryLoadIsExpired(t *testing.T) {
	const deleted, deletedAt = 3, 60
	for _, batch := range []bool{false, true} {
		t.Run(fmt.Sprint("LoadAll=", batch), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := &timestampStore{created: time.Now(), latency: 2500 * time.Millisecond}
				s.fail = func(key, now int) error {
					if key == deleted && now >= deletedAt {
						return lru.ErrNotFound
					}
					return nil
				}
				var store lru.Store[int, int] = s
				if batch {
					store = timestampBatchStore{s}
				}
				c := must(lru.NewBacked(10_000, store,
					lru.Backing[int]{StaleIfError: time.Hour, StaleAfter: time.Second, NegativeTTL: time.Minute},
					lru.WithTTL(time.Minute), lru.WithWeigher(func(_, value int) uint32 { return uint32(1 + value) })))
				keys := []int{1, 2, deleted}
				last := must(c.GetMany(t.Context(), keys))

				var expirer sync.WaitGroup
				expirer.Go(func() {
					for s.now() < 2*deletedAt {
						time.Sleep(2 * time.Second)
						c.ExpireAll()
					}
				})
				oldest := 0
				for s.now() < 2*deletedAt {
					time.Sleep(130 * time.Millisecond)
					values := must(c.GetMany(t.Context(), keys))
					for key, value := range values {
						assert.GreaterOrEqual(t, value, last[key], "key %d moved backward", key)
						oldest = max(oldest, s.now()-value)
					}
					last = values
				}
				assert.Less(t, oldest, 10, "age in seconds")
				assert.NotContains(t, last, deleted)

				expirer.Wait()
				time.Sleep(time.Minute)
				assert.NoError(t, c.Close(t.Context()))
				assert.NoError(t, c.Check())
			})
		})
	}
}
