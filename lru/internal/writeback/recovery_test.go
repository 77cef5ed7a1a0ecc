package writeback_test

import (
	"context"
	"maps"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distkit/distkit/internal/sleep"
	"github.com/distkit/distkit/lru/internal/task"
	"github.com/distkit/distkit/lru/internal/writeback"
	"github.com/stretchr/testify/assert"
)

// A steadyLoad writes new keys, counting from 0, for as long as a test runs.
type steadyLoad struct {
	name     string
	batches  bool          // the store has SaveAll
	backlog  int           // number of keys that are kept waiting for their first attempt
	failures int           // watched key -n fails n times, for each n up to this number
	warmUp   time.Duration // how long the load runs before the watched keys are written
	within   time.Duration // time allowed for saving all of them
	maxCalls int           // limit on concurrent calls after the warm-up

	// save returns the latency and outcome of an attempt to save a key, counting attempts from 1.
	save func(key, attempt int) (latency time.Duration, ok bool)
}

func TestRetriesUnderSteadyLoad(t *testing.T) {
	const latency = 900 * time.Millisecond
	healthy := func(int, int) (time.Duration, bool) { return latency, true }
	for _, load := range []steadyLoad{
		{name: "every level", backlog: 30, failures: task.BackoffLevels, within: 4 * time.Minute, maxCalls: 10, save: healthy},
		{name: "batches", batches: true, backlog: 2500, failures: 2, within: 10 * time.Second, maxCalls: 10, save: healthy},
		{
			name: "rejected rows", backlog: 30, failures: 2, within: time.Minute, maxCalls: 10,
			save: func(key, _ int) (time.Duration, bool) { return latency, key < 0 || key >= 30 },
		},
		{
			// Each locked row hangs once as a first attempt, and from then on only one at a time.
			name: "locked rows", backlog: 30, warmUp: 2 * time.Minute, failures: 3, within: 20 * time.Second, maxCalls: 10,
			save: func(key, _ int) (time.Duration, bool) {
				if key >= 0 && key < 30 {
					return 50 * time.Second, false
				}
				return latency, true
			},
		},
		{
			name: "one slow failure beside hung rows", backlog: 30, warmUp: 2 * time.Minute, failures: 1, within: 3 * time.Minute, maxCalls: 11,
			save: func(key, _ int) (time.Duration, bool) {
				switch {
				case key < 0:
					return 2 * time.Second, true
				case key < 30:
					return time.Hour, false
				}
				return latency, true
			},
		},
		{
			name: "first retries never run out", backlog: 30, failures: 3, within: 5 * time.Minute, maxCalls: 10,
			save: func(key, attempt int) (time.Duration, bool) { return latency, key%3 != 0 || attempt > 1 },
		},
		{
			name: "only retries are busy", backlog: 3, failures: 3, within: 5 * time.Minute, maxCalls: 10,
			save: func(_, attempt int) (time.Duration, bool) {
				return time.Duration(min(1, attempt-1)) * latency, attempt > 1
			},
		},
		{
			name: "slow saves take every call", backlog: 30, warmUp: 4 * time.Minute, failures: 2, within: 5 * time.Minute, maxCalls: task.MaxCalls,
			save: func(key, _ int) (time.Duration, bool) {
				return 40*time.Second + time.Duration(key*7919%10_000)*time.Millisecond, true
			},
		},
	} {
		t.Run(load.name, func(t *testing.T) { synctest.Test(t, load.run) })
	}
}

func (l steadyLoad) run(t *testing.T) {
	store := &loadedStore{load: l, attempts: map[int]int{}}
	config := new(flakyStore).config()
	config.Interval = 10 * time.Millisecond
	config.Limit = 1 << 20
	config.Timeout = time.Minute
	config.Save = func(ctx context.Context, key, _ any) error { return store.save(ctx, key) }
	config.SaveAll = nil
	if l.batches {
		config.SaveAll = func(ctx context.Context, m map[any]any) error {
			return store.save(ctx, slices.Collect(maps.Keys(m))...)
		}
	}
	b := writeback.New(config)
	write := writeback.Write{Context: t.Context()}
	next := 0
	step := func() {
		for end := store.triedKeys() + l.backlog; next < end; next++ {
			b.Put(next, write, false)
		}
		time.Sleep(500 * time.Millisecond)
	}
	for start := time.Now(); time.Since(start) < max(l.warmUp, 5*time.Second); {
		step()
	}
	store.mu.Lock()
	store.peakCalls = 0
	store.mu.Unlock()

	var unsaved []int
	for n := 1; n <= l.failures; n++ {
		b.Put(-n, write, false)
		unsaved = append(unsaved, -n)
	}
	for start := time.Now(); len(unsaved) > 0 && time.Since(start) < l.within; {
		step()
		unsaved = slices.DeleteFunc(unsaved, func(key int) bool {
			_, dirty := b.Get(key)
			return !dirty
		})
	}
	assert.Empty(t, unsaved)

	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	b.Close(ctx, writeback.ErrClosed)
	synctest.Wait()
	assert.LessOrEqual(t, store.peakCalls, l.maxCalls)
}

// loadedStore is the store of a steadyLoad.
type loadedStore struct {
	load             steadyLoad
	mu               sync.Mutex
	attempts         map[int]int
	tried            int // number of keys with at least one attempt, apart from the watched ones
	calls, peakCalls int
}

func (s *loadedStore) triedKeys() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.tried
}

func (s *loadedStore) save(ctx context.Context, keys ...any) (err error) {
	var longest time.Duration
	s.mu.Lock()
	s.calls++
	s.peakCalls = max(s.peakCalls, s.calls)
	for _, boxed := range keys {
		key := boxed.(int)
		if key >= 0 && s.attempts[key] == 0 {
			s.tried++
		}
		s.attempts[key]++
		latency, ok := s.load.save(key, s.attempts[key])
		longest = max(longest, latency)
		if !ok || s.attempts[key] <= -key {
			err = errRejected
		}
	}
	s.mu.Unlock()

	sleep.For(ctx, longest)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.calls--
	return err
}
