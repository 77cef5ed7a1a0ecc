package lru_test

import (
	"context"
	"fmt"
	"maps"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/lru"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// fakeStore is an in-memory Store that records its calls. It fails the test if writes to the same
// key overlap.
type fakeStore struct {
	t            testing.TB
	latency      time.Duration                                       // duration of each call
	beforeCall   func(ctx context.Context, op string, key int) error // an error fails the call before it takes effect
	afterWrite   func(op string, key int) error                      // an error fails the write after it has taken effect
	mu           sync.Mutex
	values       map[int]int
	journal      []string
	writing      map[int]bool
	allowOverlap bool // permit overlapping writes to a key, which can occur after a timeout
}

func newFakeStore(t testing.TB, values map[int]int) *fakeStore {
	s := &fakeStore{t: t, values: map[int]int{}, writing: map[int]bool{}}
	maps.Copy(s.values, values)
	return s
}

func (s *fakeStore) call(ctx context.Context, op string, keys ...int) error {
	s.mu.Lock()
	s.journal = append(s.journal, fmt.Sprintf("%s %v", op, keys))
	s.mu.Unlock()
	if s.latency > 0 {
		select {
		case <-time.After(s.latency):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	if s.beforeCall != nil {
		for _, key := range keys {
			if err := s.beforeCall(ctx, op, key); err != nil {
				return err
			}
		}
	}
	return nil
}

func (s *fakeStore) Load(ctx context.Context, key int) (int, error) {
	if err := s.call(ctx, "load", key); err != nil {
		return 0, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	v, ok := s.values[key]
	if !ok {
		return 0, fmt.Errorf("key %d: %w", key, lru.ErrNotFound)
	}
	return v, nil
}

// change performs the write operation op, calling effect for each key in m.
func (s *fakeStore) change(ctx context.Context, op string, m map[int]int, effect func(key int)) error {
	s.mu.Lock()
	var keys []int
	for key := range m {
		assert.False(s.t, s.writing[key] && !s.allowOverlap, "writes of %d overlap", key)
		s.writing[key] = true
		keys = append(keys, key)
	}
	s.mu.Unlock()
	defer func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		for key := range m {
			s.writing[key] = false
		}
	}()
	if err := s.call(ctx, op, keys...); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, key := range keys {
		effect(key)
	}
	if s.afterWrite != nil {
		return s.afterWrite(op, keys[0])
	}
	return nil
}

func (s *fakeStore) Save(ctx context.Context, key, value int) error {
	return s.change(ctx, "save", map[int]int{key: value}, func(int) { s.values[key] = value })
}

func (s *fakeStore) Delete(ctx context.Context, key int) error {
	return s.change(ctx, "delete", map[int]int{key: 0}, func(int) { delete(s.values, key) })
}

// calls returns the journal and resets it.
func (s *fakeStore) calls() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	j := s.journal
	s.journal = nil
	return j
}

// count returns the number of op calls in the journal.
func (s *fakeStore) count(op string) (n int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, c := range s.journal {
		if len(c) > len(op) && c[:len(op)+1] == op+" " {
			n++
		}
	}
	return n
}

// loaded returns the total number of keys passed to Load and LoadAll.
func (s *fakeStore) loaded() (n int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, c := range s.journal {
		if strings.HasPrefix(c, "load") {
			n += len(strings.Fields(c)) - 1
		}
	}
	return n
}

func (s *fakeStore) get(key int) (int, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	v, ok := s.values[key]
	return v, ok
}

func (s *fakeStore) put(key, value int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.values[key] = value
}

// fakeBatchStore adds the BatchStore methods to fakeStore.
type fakeBatchStore struct{ *fakeStore }

func (s fakeBatchStore) SaveAll(ctx context.Context, m map[int]int) error {
	return s.change(ctx, "saveall", m, func(key int) { s.values[key] = m[key] })
}

func (s fakeBatchStore) LoadAll(ctx context.Context, keys []int) (map[int]int, error) {
	if err := s.call(ctx, "loadall", keys...); err != nil {
		return nil, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	m := map[int]int{}
	for _, key := range keys {
		if v, ok := s.values[key]; ok {
			m[key] = v
		}
	}
	return m, nil
}

// newBacked returns a cache for s. With RefreshAhead, its values do not expire unless opts say so.
func newBacked(t testing.TB, capacity int, s lru.Store[int, int], b lru.Backing[int], opts ...lru.Option) *lru.Backed[int, int] {
	if b.RefreshAhead > 0 {
		opts = append([]lru.Option{lru.WithTTL(0)}, opts...)
	}
	c, err := lru.NewBacked(capacity, s, b, opts...)
	require.NoError(t, err)
	return c
}

// assertGet asserts that Get returns want, or ErrNotFound if want is negative.
func assertGet(t testing.TB, c *lru.Backed[int, int], key, want int) {
	t.Helper()
	v, err := c.Get(context.Background(), key)
	if want < 0 {
		assert.ErrorIs(t, err, lru.ErrNotFound)
		return
	}
	assert.NoError(t, err)
	assert.Equal(t, want, v)
}

func assertClose(t testing.TB, c *lru.Backed[int, int]) {
	t.Helper()
	assert.NoError(t, c.Close(context.Background()))
}

// hangNext makes the next n op calls hang, ignoring cancellation. Other calls are unaffected.
func hangNext(t testing.TB, s *fakeStore, op string, n int64) {
	hang := testkit.Misbehave(t, testkit.Hangs, nil)
	var left atomic.Int64
	left.Store(n)
	s.beforeCall = func(_ context.Context, called string, _ int) error {
		if called == op && left.Add(-1) >= 0 {
			return hang()
		}
		return nil
	}
}

// errorRecorder collects the errors passed to OnError.
type errorRecorder struct {
	mu   sync.Mutex
	errs []error
}

func (r *errorRecorder) onError(_ int, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.errs = append(r.errs, err)
}

func (r *errorRecorder) all() []error {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.errs
}
