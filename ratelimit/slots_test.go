package ratelimit_test

import (
	"context"
	"math/rand/v2"
	"runtime"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/ratelimit"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestSlotsResize(t *testing.T) {
	size := 2
	s := must(ratelimit.NewSlots(func(context.Context, string) (int, error) { return size, nil }))
	acquire := func(key string, want ratelimit.Result) func() {
		t.Helper()
		release, r, err := s.Acquire(t.Context(), key)
		require.NoError(t, err)
		require.Equal(t, want, r)
		return release
	}
	first := acquire("a", ratelimit.Result{Allowed: true, Limit: 2, Remaining: 1})
	second := acquire("a", ratelimit.Result{Allowed: true, Limit: 2})
	acquire("a", ratelimit.Result{Limit: 2, RetryAfter: time.Second})()
	acquire("b", ratelimit.Result{Allowed: true, Limit: 2, Remaining: 1})()

	size = 1
	first()
	first()
	acquire("a", ratelimit.Result{Limit: 1, RetryAfter: time.Second})
	second()
	acquire("a", ratelimit.Result{Allowed: true, Limit: 1})
	second()
	acquire("a", ratelimit.Result{Limit: 1, RetryAfter: time.Second})

	size = 0
	acquire("b", ratelimit.Result{RetryAfter: ratelimit.InfDuration})()
	size = -1
	release, _, err := s.Acquire(t.Context(), "b")
	release()
	assert.EqualError(t, err, "ratelimit: invalid limit: number of slots is -1, want at least 0")
}

func TestSlotsConcurrent(t *testing.T) {
	s := must(ratelimit.NewSlots(func(context.Context, string) (int, error) { return 3, nil }))
	var running [2]atomic.Int64
	var workers sync.WaitGroup
	for i := range 16 {
		workers.Go(func() {
			for range 500 {
				release, r, _ := s.Acquire(t.Context(), strconv.Itoa(i%2))
				if r.Allowed {
					assert.LessOrEqual(t, running[i%2].Add(1), int64(3))
					runtime.Gosched()
					running[i%2].Add(-1)
				}
				workers.Go(release)
				release()
			}
		})
	}
	workers.Wait()
	assert.Zero(t, firstResult(s.Size()))
}

func TestSlotsFreeMemory(t *testing.T) {
	s := must(ratelimit.NewSlots(func(context.Context, string) (int, error) { return 1, nil }))
	var releases []func()
	for i := range 20_000 {
		release, _, _ := s.Acquire(t.Context(), strconv.Itoa(i))
		releases = append(releases, release)
	}
	for _, release := range releases {
		release()
	}
	keys, entries := s.Size()
	assert.Zero(t, keys)
	assert.LessOrEqual(t, entries, 512)
}

func TestSlotsWithBadInput(t *testing.T) {
	_, err := ratelimit.NewSlots(nil)
	assert.ErrorContains(t, err, "function passed to NewSlots must not be nil")
	_, err = ratelimit.NewSlots(func(context.Context, string) (int, error) { return 1, nil }, ratelimit.WithStats())
	assert.ErrorContains(t, err, "WithStats does not apply to NewSlots")
	assert.PanicsWithValue(t, "ratelimit: Acquire called on a zero Slots; use NewSlots", func() { new(ratelimit.Slots).Acquire(t.Context(), "key") })
}

// resizableSlots is a Slots whose keys all have the same, changeable slot count.
type resizableSlots struct {
	*ratelimit.Slots
	size, lookups atomic.Int64
}

func newResizableSlots(size int64) *resizableSlots {
	s := new(resizableSlots)
	s.size.Store(size)
	s.Slots = must(ratelimit.NewSlots(func(context.Context, string) (int, error) {
		s.lookups.Add(1)
		return int(s.size.Load()), nil
	}))
	return s
}

// slotWaiter is a call to Slots.Wait on another goroutine.
type slotWaiter struct {
	cancel   func()
	returned atomic.Bool // set after release and err
	release  func()
	err      error
}

// startWait returns once a new call to Wait has returned or blocked.
func (s *resizableSlots) startWait(t *testing.T, key string) *slotWaiter {
	ctx, cancel := context.WithCancel(t.Context())
	w := &slotWaiter{cancel: cancel}
	go func() {
		w.release, w.err = s.Wait(ctx, key)
		w.returned.Store(true)
	}()
	synctest.Wait()
	return w
}

func (w *slotWaiter) state() string {
	synctest.Wait()
	switch {
	case !w.returned.Load():
		return "waiting"
	case w.err != nil:
		return w.err.Error()
	}
	return "served"
}

func slotsSeeds(t *testing.T) uint64 {
	if testkit.Slow() {
		return 10
	}
	return testkit.Size[uint64](t, 30, 200)
}

// slotsModel is the reference implementation for one key.
type slotsModel struct {
	held  []func() // release functions
	queue []*slotWaiter
}

// check serves the model's waiters, and verifies that s has done the same.
func (m *slotsModel) check(t *testing.T, s *resizableSlots, key string) {
	for len(m.queue) > 0 && len(m.held) < int(s.size.Load()) {
		require.Equal(t, "served", m.queue[0].state())
		m.held = append(m.held, m.queue[0].release)
		m.queue = m.queue[1:]
	}
	for _, w := range m.queue {
		require.Equal(t, "waiting", w.state())
	}
	require.Equal(t, len(m.held), must(s.InUse(t.Context(), key)))
}

// Time passes only after a change to the slot count, so all other steps must take effect immediately.
func TestSlotsWaitAgainstModel(t *testing.T) {
	for seed := range testkit.Seeds(t, slotsSeeds(t)) {
		synctest.Test(t, func(t *testing.T) {
			rnd := rand.New(rand.NewPCG(seed, 0))
			s := newResizableSlots(2)
			models := make([]slotsModel, 1+testkit.Amount(rnd, 8))
			for range 300 {
				k := rnd.IntN(len(models))
				m, key := &models[k], strconv.Itoa(k)
				switch step := rnd.IntN(20); {
				case step < 8:
					m.queue = append(m.queue, s.startWait(t, key))
				case step < 10:
					release, r, err := s.Acquire(t.Context(), key)
					require.NoError(t, err)
					require.Equal(t, len(m.held) < int(s.size.Load()), r.Allowed)
					if r.Allowed {
						m.held = append(m.held, release)
					}
				case step < 16 && len(m.held) > 0:
					release := removeAt(&m.held, rnd.IntN(len(m.held)))
					release()
					release()
				case step < 19 && len(m.queue) > 0:
					w := removeAt(&m.queue, testkit.Amount(rnd, len(m.queue)))
					w.cancel()
					if len(m.held) > 0 && rnd.IntN(2) == 0 {
						removeAt(&m.held, 0)() // usually before w has left the queue
					}
					require.Equal(t, "context canceled", w.state())
					w.release()
				case step == 19:
					s.size.Store(testkit.Amount[int64](rnd, 8))
					time.Sleep(time.Second)
				}
				synctest.Wait()
				for k := range models {
					models[k].check(t, s, strconv.Itoa(k))
				}
			}
		})
	}
}

func removeAt[T any](s *[]T, i int) T {
	v := (*s)[i]
	*s = slices.Delete(*s, i, i+1)
	return v
}

// Arrivals, releases and deadlines fall on whole milliseconds, so they often race. A lost wakeup
// would leave a free slot unused until the next recheck.
func TestSlotsWaitWithRacingCancellations(t *testing.T) {
	const workers, calls, longestCall = 12, 20, 2 * time.Millisecond
	for seed := range testkit.Seeds(t, slotsSeeds(t)) {
		synctest.Test(t, func(t *testing.T) {
			size := 1 + int64(seed%3)
			s := newResizableSlots(size)
			var running atomic.Int64
			call := func(rnd *rand.Rand) {
				patience := time.Duration(rnd.IntN(4)) * time.Millisecond
				if rnd.IntN(3) == 0 {
					patience = time.Hour
				}
				work := time.Duration(rnd.IntN(3)) * time.Millisecond
				ctx, cancel := context.WithTimeout(t.Context(), patience)
				defer cancel()
				start := time.Now()
				release, err := s.Wait(ctx, "key")
				defer release()
				assert.LessOrEqual(t, time.Since(start), min(patience, (workers-1)*longestCall))
				if err != nil {
					assert.ErrorIs(t, err, context.DeadlineExceeded)
					return
				}
				assert.LessOrEqual(t, running.Add(1), size)
				time.Sleep(work)
				running.Add(-1)
			}

			var wg sync.WaitGroup
			for worker := range uint64(workers) {
				rnd := rand.New(rand.NewPCG(seed, worker))
				wg.Go(func() {
					for range calls {
						call(rnd)
					}
				})
			}
			wg.Wait()
			assert.Zero(t, must(s.InUse(t.Context(), "key")))
			_, r, _ := s.Acquire(t.Context(), "key")
			assert.True(t, r.Allowed, "the queue outlived its waiters")
		})
	}
}

func TestSlotsAcquireBehindWaiter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newResizableSlots(1)
		s.startWait(t, "key")
		w := s.startWait(t, "key")
		s.size.Store(2)
		_, r, err := s.Acquire(t.Context(), "key")
		require.NoError(t, err)
		assert.Equal(t, ratelimit.Result{Limit: 2, RetryAfter: time.Second}, r)

		time.Sleep(time.Second)
		assert.Equal(t, "served", w.state())
	})
}

// Some of the other keys share the waiter's shard.
func TestSlotsWaiterAndOtherKeys(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newResizableSlots(1)
		s.startWait(t, "key")
		w := s.startWait(t, "key")
		for _, key := range testkit.Keys(0, 2000) {
			release, r, _ := s.Acquire(t.Context(), key)
			release()
			require.True(t, r.Allowed, key)
		}
		assert.Equal(t, "waiting", w.state())
	})
}

func TestSlotsWaitWithChangedCount(t *testing.T) {
	const invalid = "ratelimit: invalid limit: number of slots is -1, want at least 0"
	for size, want := range map[int64][]string{
		3:  {"served", "served", "served", "waiting"},
		0:  {"waiting", "waiting", "waiting", "waiting"},
		-1: {invalid, invalid, invalid, invalid},
	} {
		synctest.Test(t, func(t *testing.T) {
			s := newResizableSlots(1)
			holder := s.startWait(t, "key")
			first := s.startWait(t, "key")
			var waiters []*slotWaiter
			for range want {
				waiters = append(waiters, s.startWait(t, "key"))
			}
			s.size.Store(size)
			time.Sleep(999 * time.Millisecond)
			first.cancel() // must not postpone the change
			synctest.Sleep(time.Millisecond)
			holder.release()
			for i, w := range waiters {
				assert.Equal(t, want[i], w.state(), "waiter %d with %d slots", i, size)
			}
		})
	}
}

// Serving the waiters must grow the tables, which held no keys while the count was 0.
func TestSlotsWaitResumesManyKeys(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const waiters = 1000
		s := newResizableSlots(0)
		for _, key := range testkit.Keys(0, waiters) {
			go s.Wait(t.Context(), key)
		}
		synctest.Wait()
		s.size.Store(1)
		synctest.Sleep(time.Second)
		keys, _ := s.Size()
		assert.Equal(t, waiters, keys)
	})
}

func TestSlotsWaitLooksUpCountOncePerSecond(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newResizableSlots(0)
		for range 100 {
			s.startWait(t, "key")
		}
		synctest.Sleep(time.Minute)
		assert.EqualValues(t, 100+60, s.lookups.Load())
	})
}

func TestSlotsWaitWithPanicDuringRecheck(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lookups := 0
		s := must(ratelimit.NewSlots(func(context.Context, string) (int, error) {
			lookups++
			if lookups == 2 {
				panic("lookup failed")
			}
			return lookups - 1, nil
		}))
		assert.PanicsWithValue(t, "lookup failed", func() { s.Wait(t.Context(), "key") })
		_, r, _ := s.Acquire(t.Context(), "key")
		assert.True(t, r.Allowed, "the queue outlived its waiter")
	})
}

func TestSlotsWaitFreesMemory(t *testing.T) {
	testkit.SkipIfShortOrInstrumented(t)
	const keys = 5000
	s := newResizableSlots(0)
	synctest.Test(t, func(t *testing.T) { // returning cancels the waiters
		for _, key := range testkit.Keys(0, keys) {
			go s.Wait(t.Context(), key)
		}
		synctest.Wait()
	})

	// Measure what dropping the Slots frees, because the runtime keeps memory for past goroutines.
	with := liveHeap()
	runtime.KeepAlive(s)
	assert.Less(t, with-liveHeap(), int64(40_000), "bytes for %d idle keys", keys)
}

func liveHeap() int64 {
	var m runtime.MemStats
	runtime.GC()
	runtime.GC()
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}

func TestSlotsDoNotAllocate(t *testing.T) {
	s := newResizableSlots(1)
	testkit.NoAllocs(t, "Acquire", func() {
		release, _, _ := s.Acquire(t.Context(), "key")
		release()
	})
	testkit.NoAllocs(t, "Wait for a free slot", func() {
		release, _ := s.Wait(t.Context(), "key")
		release()
	})
}

func TestSlotsWaitWithBadInput(t *testing.T) {
	s := newResizableSlots(1)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	release, err := s.Wait(ctx, "key")
	assert.ErrorIs(t, err, context.Canceled)
	assert.Zero(t, must(s.InUse(t.Context(), "key")))
	release()

	s.size.Store(-1)
	release, err = s.Wait(t.Context(), "key")
	assert.ErrorIs(t, err, ratelimit.ErrInvalidLimit)
	release()

	assert.PanicsWithValue(t, "ratelimit: Wait called on a zero Slots; use NewSlots", func() { new(ratelimit.Slots).Wait(t.Context(), "key") })
}

// The size function cancels the waiter and then frees the slot, so that the waiter sees both at once.
// The first lookup precedes the wait, and the second is the queue's periodic one.
func TestSlotsWaitCanceledBeforeRelease(t *testing.T) {
	for round := range 40 {
		synctest.Test(t, func(t *testing.T) {
			onLookup := func() {}
			s := must(ratelimit.NewSlots(func(context.Context, string) (int, error) {
				onLookup()
				return 1, nil
			}))
			releaseHolder := must(s.Wait(t.Context(), "key"))
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			lookupsLeft := 1 + round%2
			onLookup = func() {
				lookupsLeft--
				if lookupsLeft == 0 {
					cancel()
					releaseHolder()
				}
			}

			release, err := s.Wait(ctx, "key")
			require.ErrorIs(t, err, context.Canceled)
			require.Zero(t, must(s.InUse(t.Context(), "key")))
			must(s.Wait(t.Context(), "key"))
			release()
			require.Equal(t, 1, must(s.InUse(t.Context(), "key")), "a failed Wait's release should do nothing")
		})
	}
}

// One waiter rechecks the count for the whole queue, with its own context. Its failure must not fail the others.
func TestSlotsWaitWithFailedRecheck(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var lookups atomic.Int64
		s := must(ratelimit.NewSlots(func(ctx context.Context, _ string) (int, error) {
			if lookups.Add(1) == 3 { // the first recheck outlasts its caller
				<-ctx.Done()
				return 0, ctx.Err()
			}
			return 0, nil
		}))
		errs := make(chan error, 2)
		wait := func(timeout time.Duration) {
			ctx, cancel := context.WithTimeout(t.Context(), timeout)
			defer cancel()
			_, err := s.Wait(ctx, "key")
			errs <- err
		}
		start := time.Now()
		go wait(1500 * time.Millisecond)
		synctest.Wait()
		go wait(time.Minute)

		assert.ErrorIs(t, <-errs, context.DeadlineExceeded)
		assert.Equal(t, 1500*time.Millisecond, time.Since(start))
		assert.Equal(t, context.DeadlineExceeded, <-errs)
		assert.Equal(t, time.Minute, time.Since(start))
	})
}
