package lru_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"runtime"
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

// hangs makes the next n calls of op hang, even after their context is done. All other
// calls work.
func hangs(t testing.TB, s *shelf, op string, n int64) {
	hang := testkit.Misbehave(t, testkit.Hangs, nil)
	var left atomic.Int64
	left.Store(n)
	s.meddle = func(_ context.Context, called string, _ int) error {
		if called == op && left.Add(-1) >= 0 {
			return hang()
		}
		return nil
	}
}

// reported collects the errors that OnError gets.
type reported struct {
	mu   sync.Mutex
	errs []error
}

func (r *reported) onError(_ int, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.errs = append(r.errs, err)
}

func (r *reported) all() []error {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.errs
}

// A refresh that hangs times out, is reported and is tried again.
func TestHungRefreshDoesNotFreezeItsKey(t *testing.T) {
	for name, opts := range map[string][]lru.Option{"no TTL": nil, "with TTL": {lru.WithTTL(time.Hour)}} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var r reported
				s := newShelf(t, map[int]int{1: 10})
				c := newBacked(t, 100, s, lru.Backing[int]{RefreshAhead: time.Minute, OnError: r.onError}, opts...)
				wants(t, c, 1, 10)
				hangs(t, s, "load", 1)
				s.put(1, 11)
				for range 3 * 60 * 60 {
					time.Sleep(time.Second)
					_, _ = c.Get(within(t, time.Second), 1)
				}
				wants(t, c, 1, 11)
				assert.Len(t, r.all(), 1)
				assert.EqualValues(t, 1, c.Stats().LoadErrors)
				closes(t, c)
			})
		})
	}
}

// The error of a call that timed out names the function and the time.
func TestTimeouts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newShelf(t, nil)
		hang := testkit.Misbehave(t, testkit.Hangs, nil)
		s.meddle = func(context.Context, string, int) error { return hang() }
		b := newBacked(t, 100, batchShelf{s}, lru.Backing[int]{LoadTimeout: 2 * time.Second, SaveTimeout: 3 * time.Second})
		c := must(lru.NewConcurrent[int, int](100, lru.WithLoadTimeout(4*time.Second)))
		for want, call := range map[string]func() error{
			"lru: Load timed out after 2s":    func() error { _, err := b.Get(bg, 1); return err },
			"lru: LoadAll timed out after 2s": func() error { _, err := b.GetMany(bg, []int{1, 2}); return err },
			"lru: Save timed out after 3s":    func() error { return b.Set(bg, 3, 1) },
			"lru: Delete timed out after 3s":  func() error { return b.Delete(bg, 4) },
			"lru: load timed out after 4s": func() error {
				_, err := c.GetOrLoad(bg, 1, func(context.Context, int) (int, error) { return 0, hang() })
				return err
			},
		} {
			begun := time.Now()
			err := call()
			assert.EqualError(t, err, want)
			assert.ErrorIs(t, err, lru.ErrTimeout)
			assert.ErrorIs(t, err, context.DeadlineExceeded)
			assert.Contains(t, want, time.Since(begun).String())
		}
		stats := b.Stats()
		assert.Equal(t, []uint64{4, 3, 2}, []uint64{stats.Timeouts, stats.LoadErrors, stats.SaveErrors})
		stats = c.Stats()
		assert.Equal(t, []uint64{1, 1}, []uint64{stats.Timeouts, stats.LoadErrors})
		closes(t, b)
	})
	for _, f := range []func() error{
		func() error { _, err := lru.NewConcurrent[int, int](1, lru.WithLoadTimeout(0)); return err },
		func() error { _, err := lru.New[int, int](1, lru.WithLoadTimeout(1)); return err },
		func() error {
			_, err := lru.NewBacked(1, newShelf(t, nil), lru.Backing[int]{}, lru.WithLoadTimeout(1))
			return err
		},
	} {
		assert.ErrorContains(t, f(), "WithLoadTimeout")
	}
}

// Callers whose deadlines overlap do not keep a hung load alive.
func TestHungLoadDoesNotKeepAHotKeyDown(t *testing.T) {
	for name, start := range map[string]func(t *testing.T, load func() (int, error)) func(context.Context) (int, error){
		"GetOrLoad": func(_ *testing.T, load func() (int, error)) func(context.Context) (int, error) {
			c := must(lru.NewConcurrent[int, int](100))
			return func(ctx context.Context) (int, error) {
				return c.GetOrLoad(ctx, 1, func(context.Context, int) (int, error) { return load() })
			}
		},
		"Backed": func(t *testing.T, load func() (int, error)) func(context.Context) (int, error) {
			s := newShelf(t, map[int]int{1: 10})
			s.meddle = func(context.Context, string, int) error { _, err := load(); return err }
			c := newBacked(t, 100, s, lru.Backing[int]{})
			return func(ctx context.Context) (int, error) { return c.Get(ctx, 1) }
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var loads atomic.Int64
				hang := testkit.Misbehave(t, testkit.Hangs, nil)
				get := start(t, func() (int, error) {
					if loads.Add(1) == 1 {
						return 0, hang()
					}
					return 10, nil
				})
				var group sync.WaitGroup
				for range 7200 {
					time.Sleep(time.Second / 2)
					group.Go(func() { _, _ = get(within(t, time.Second)) })
				}
				group.Wait()
				v, err := get(within(t, time.Second))
				assert.NoError(t, err)
				assert.Equal(t, 10, v)
				assert.EqualValues(t, 2, loads.Load())
			})
		})
	}
}

// While the Store hangs, a Get waits only briefly before it returns a stale value.
func TestStaleValueIsServedAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newShelf(t, map[int]int{1: 10})
		c := newBacked(t, 100, s, lru.Backing[int]{StaleIfError: 24 * time.Hour}, lru.WithTTL(time.Minute))
		wants(t, c, 1, 10)
		time.Sleep(time.Minute)
		hangs(t, s, "load", 1<<40)
		waited, reads := time.Duration(0), 0
		for range 600 {
			begun := time.Now()
			v, err := c.Get(within(t, 10*time.Second), 1)
			assert.NoError(t, err)
			assert.Equal(t, 10, v)
			took := time.Since(begun)
			assert.LessOrEqual(t, took, 100*time.Millisecond)
			waited += took
			if took > 0 {
				reads++
			}
			time.Sleep(time.Second)
		}
		assert.Less(t, reads, 12, "only those that begin a load wait, and those briefly")
		_ = c.Close(within(t, time.Second))
	})
}

// A save that hangs delays other saves at most until it times out.
func TestHungSavesDoNotStopTheOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var r reported
		s := newShelf(t, nil)
		s.overlap = true
		c := newBacked(t, 100, s, lru.Backing[int]{Writes: lru.WriteBehind, OnError: r.onError})
		hang := testkit.Misbehave(t, testkit.Hangs, nil)
		s.meddle = func(_ context.Context, op string, key int) error {
			if key < 8 {
				return hang()
			}
			return nil
		}
		for key := range 8 {
			require.NoError(t, c.Set(bg, key, key))
		}
		time.Sleep(2 * time.Second)
		for key := 8; key < 1000; key++ {
			require.NoError(t, c.Set(within(t, 2*time.Minute), key, key))
		}
		time.Sleep(2 * time.Minute)
		for key := 8; key < 1000; key++ {
			_, ok := s.get(key)
			require.True(t, ok, "key %d", key)
		}
		assert.GreaterOrEqual(t, c.Stats().SaveErrors, uint64(8))
		assert.GreaterOrEqual(t, len(r.all()), 8)
		_ = c.Close(within(t, time.Second))
	})
}

// The absent keys that a cache remembers count toward its capacity, like entries.
func TestAbsentKeysAreBounded(t *testing.T) {
	testkit.NotUnderRace(t)
	s := newStringStore()
	c, err := lru.NewBacked(1<<20, s, lru.Backing[string]{NegativeTTL: time.Hour}, lru.WithWeigher(func(_, value string) uint32 { return uint32(len(value)) }))
	require.NoError(t, err)
	for range 20_000 {
		_, err := c.Get(bg, fmt.Sprint(rand.Uint64()))
		require.ErrorIs(t, err, lru.ErrNotFound)
	}
	assert.LessOrEqual(t, c.Len(), 1<<20/256)
	assert.Positive(t, c.Len())
}

// stringStore is a Store without any values.
type stringStore struct{}

func newStringStore() stringStore { return stringStore{} }

func (stringStore) Load(context.Context, string) (string, error) { return "", lru.ErrNotFound }
func (stringStore) Save(context.Context, string, string) error   { return nil }
func (stringStore) Delete(context.Context, string) error         { return nil }

// When many keys are due for a refresh at once, they are loaded a few at a time, in
// batches if the Store is a BatchStore.
func TestRefreshesAreNoFlood(t *testing.T) {
	for _, batches := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			const keys = 5000
			s := newShelf(t, nil)
			var all []int
			for key := range keys {
				s.put(key, key)
				all = append(all, key)
			}
			var store lru.Store[int, int] = s
			if batches {
				store = batchShelf{s}
			}
			c := newBacked(t, keys, store, lru.Backing[int]{RefreshAhead: time.Minute})
			_, err := c.GetMany(bg, all)
			require.NoError(t, err)
			time.Sleep(time.Hour)
			s.calls()
			s.takes = time.Second
			for key := range keys {
				s.put(key, key+1)
				wants(t, c, key, key)
			}
			synctest.Wait()
			assert.LessOrEqual(t, len(s.calls()), 16)
			time.Sleep(10 * time.Minute)
			synctest.Wait()
			if batches {
				assert.LessOrEqual(t, len(s.calls()), keys/100)
			}
			for key := range keys {
				v, _ := c.Peek(key)
				require.Equal(t, key+1, v)
			}
			closes(t, c)
		})
	}
}

// Keys on which the store always hangs do not keep the others from being refreshed, alone
// or in batches.
func TestHungRefreshesDoNotStopTheOthers(t *testing.T) {
	seconds := 1800
	if testkit.Slow() {
		seconds = 600
	}
	for _, batches := range []bool{false, true} {
		t.Run(fmt.Sprint("batches: ", batches), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				const keys, hung = 100, 40
				s := newShelf(t, nil)
				var all []int
				for key := range keys {
					s.put(key, 0)
					all = append(all, key)
				}
				var store lru.Store[int, int] = s
				if batches {
					store = batchShelf{s}
				}
				c := newBacked(t, keys, store, lru.Backing[int]{RefreshAhead: 10 * time.Second})
				_, err := c.GetMany(bg, all)
				require.NoError(t, err)
				hang := testkit.Misbehave(t, testkit.Hangs, nil)
				s.meddle = func(_ context.Context, _ string, key int) error {
					if key < hung {
						return hang()
					}
					return nil
				}
				oldest := 0
				for second := range seconds {
					time.Sleep(time.Second)
					for key := range keys {
						s.put(key, second)
						v, err := c.Get(bg, key)
						require.NoError(t, err)
						if key >= hung && second > seconds/2 {
							oldest = max(oldest, second-v)
						}
					}
				}
				assert.LessOrEqual(t, oldest, 15, "seconds")
				_ = c.Close(within(t, time.Second))
			})
		})
	}
}

// NewBacked refuses a RefreshAhead that has no effect because every entry expires before.
func TestRefreshAheadBeyondTheLifetime(t *testing.T) {
	s := newShelf(t, nil)
	for _, ahead := range []time.Duration{time.Minute, time.Hour} {
		_, err := lru.NewBacked(100, s, lru.Backing[int]{RefreshAhead: ahead}, lru.WithTTL(time.Minute))
		assert.EqualError(t, err, fmt.Sprintf("lru: Backing.RefreshAhead is %v, want less than the lifetime of WithTTL, 1m0s", ahead))
	}
	newBacked(t, 100, s, lru.Backing[int]{RefreshAhead: time.Minute - 1}, lru.WithTTL(time.Minute))
	newBacked(t, 100, s, lru.Backing[int]{RefreshAhead: time.Hour}, lru.WithTTL(time.Minute), lru.WithSliding())
}

// A cache that was used in a synctest bubble works afterwards.
func TestClockAfterABubble(t *testing.T) {
	for _, policy := range []lru.Policy{lru.LRU, lru.Adaptive} {
		outside := must(lru.NewConcurrent[int, int](100, lru.WithPolicy(policy)))
		var inside *lru.Concurrent[int, int]
		alone := must(lru.New[int, int](100, lru.WithPolicy(policy)))
		synctest.Test(t, func(*testing.T) {
			inside = must(lru.NewConcurrent[int, int](100, lru.WithPolicy(policy)))
			for _, c := range []*lru.Concurrent[int, int]{inside, outside} {
				c.SetWithTTL(1, 1, time.Millisecond)
				c.Get(1)
			}
			alone.SetWithTTL(1, 1, time.Millisecond)
			alone.Get(1)
		})
		for name, c := range map[string]interface {
			SetWithTTL(int, int, time.Duration) bool
			Get(int) (int, bool)
		}{"made inside": inside, "made outside": outside, "Cache": alone} {
			c.SetWithTTL(2, 2, time.Millisecond)
			c.SetWithTTL(3, 3, time.Hour)
			for begun := time.Now(); time.Since(begun) < 2*time.Millisecond; {
				c.Get(3)
			}
			_, ok := c.Get(2)
			assert.False(t, ok, "%v, %s: set after the bubble", policy, name)
			_, ok = c.Get(1)
			assert.False(t, ok, "%v, %s: set in the bubble", policy, name)
			_, ok = c.Get(3)
			assert.True(t, ok, "%v, %s", policy, name)
		}
	}
}

// Expired entries leave a cache that is only read, whichever keys are read.
func TestReadsRemoveExpiredEntries(t *testing.T) {
	testkit.NotUnderRace(t)
	for _, policy := range []lru.Policy{lru.LRU, lru.Adaptive} {
		for _, read := range []string{"a key that expires later", "a key that never expires", "no key"} {
			t.Run(fmt.Sprint(policy, "/", read), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					expired := 0
					c := must(lru.NewConcurrent[string, int](1000, lru.WithPolicy(policy), lru.WithShards(8), lru.WithOnEvict(func(_ string, _ int, why lru.Reason) {
						assert.Equal(t, lru.Expired, why)
						expired++
					})))
					for i := range 500 {
						c.SetWithTTL(fmt.Sprint(i), i, time.Minute)
					}
					c.SetWithTTL("a key that expires later", 1, time.Hour)
					c.Set("a key that never expires", 1)
					time.Sleep(time.Minute)
					for range 100 {
						for range 1000 {
							c.Get(read)
						}
						time.Sleep(10 * time.Millisecond)
					}
					assert.Equal(t, 500, expired)
					assert.Equal(t, 2, c.Len())
					check(t, c)
				})
			})
		}
	}
}

// Callers of keys that came with one LoadAll get their values although the callbacks of all
// evictions hang.
func TestHungCallbacksDoNotDelayABatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newShelf(t, nil)
		hang := testkit.Misbehave(t, testkit.Hangs, nil)
		c := newBacked(t, 20, batchShelf{s}, lru.Backing[int]{}, lru.WithShards(1),
			lru.WithOnEvict(func(int, int, lru.Reason) { _ = hang() }))
		var keys []int
		for key := range 30 {
			s.put(key, key)
			if key < 20 {
				wants(t, c, key, key)
			} else {
				keys = append(keys, key)
			}
		}
		s.takes = time.Second
		begun := time.Now()
		var group sync.WaitGroup
		group.Go(func() {
			got, err := c.GetMany(bg, keys)
			assert.NoError(t, err)
			assert.Len(t, got, len(keys))
		})
		synctest.Wait()
		for _, key := range keys {
			group.Go(func() {
				wants(t, c, key, key)
				assert.Equal(t, time.Second, time.Since(begun), "key %d", key)
			})
		}
		group.Wait()
		assert.Equal(t, 1, s.count("loadall"))
		closes(t, c)
	})
}

// When a LoadAll fails, the callers wait for a slow OnError only briefly, however many keys
// it gets.
func TestSlowOnErrorDoesNotDelayABatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var r reported
		s := newShelf(t, nil)
		c := newBacked(t, 100, batchShelf{s}, lru.Backing[int]{StaleIfError: time.Hour, OnError: func(key int, err error) {
			time.Sleep(50 * time.Millisecond)
			r.onError(key, err)
		}}, lru.WithTTL(time.Minute))
		var keys []int
		for key := range 40 {
			s.put(key, key)
			keys = append(keys, key)
		}
		must(c.GetMany(bg, keys))
		time.Sleep(time.Minute)
		s.meddle = func(context.Context, string, int) error { return errDown }
		begun := time.Now()
		got, err := c.GetMany(bg, keys)
		assert.NoError(t, err)
		assert.Len(t, got, len(keys))
		assert.LessOrEqual(t, time.Since(begun), 100*time.Millisecond)
		time.Sleep(time.Minute)
		assert.Len(t, r.all(), len(keys))
		closes(t, c)
	})
}

// GetMany waits StaleAfter once, and not for each key whose load hangs. A key that was loaded
// in this time has the new value.
func TestGetManyWaitsOnceForStaleValues(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newShelf(t, nil)
		c := newBacked(t, 100, batchShelf{s}, lru.Backing[int]{StaleIfError: time.Hour, StaleAfter: time.Second}, lru.WithTTL(time.Minute))
		want := map[int]int{}
		var keys []int
		for key := range 41 {
			s.put(key, key)
			want[key] = key
			keys = append(keys, key)
		}
		must(c.GetMany(bg, keys))
		time.Sleep(time.Minute)
		hang := testkit.Misbehave(t, testkit.Hangs, nil)
		s.meddle = func(_ context.Context, _ string, key int) error {
			if key < 40 {
				return hang()
			}
			time.Sleep(time.Second / 2)
			return nil
		}
		s.put(40, 41)
		want[40] = 41
		go func() { _, _ = c.Get(bg, 40) }()
		synctest.Wait()
		begun := time.Now()
		got, err := c.GetMany(bg, keys)
		assert.NoError(t, err)
		assert.Equal(t, want, got)
		assert.Equal(t, time.Second, time.Since(begun))
		_ = c.Close(within(t, time.Second))
	})
}

// A write that waits for its turn when Close gives up never reaches the Store.
func TestQueuedWritesEndWithClose(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newShelf(t, nil)
		s.meddle = func(ctx context.Context, _ string, _ int) error {
			<-ctx.Done()
			return ctx.Err()
		}
		c := newBacked(t, 100, s, lru.Backing[int]{})
		var group sync.WaitGroup
		begun := time.Now()
		for i := range 5 {
			group.Go(func() {
				assert.ErrorIs(t, c.Set(bg, 1, i), lru.ErrClosed)
				assert.Equal(t, time.Second, time.Since(begun))
			})
		}
		synctest.Wait()
		assert.ErrorIs(t, c.Close(within(t, time.Second)), context.DeadlineExceeded)
		group.Wait()
		assert.Equal(t, 1, s.count("save"))
		closes(t, c)
	})
}

// Close also waits for a LoadAll that is about to begin.
func TestCloseWaitsForABatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newShelf(t, map[int]int{1: 10, 2: 20})
		asked := 0
		c := newBacked(t, 100, batchShelf{s}, lru.Backing[int]{}, lru.WithHasher(func(key int) uint64 {
			if key == 2 {
				asked++
				if asked == 2 { // GetMany has noted that it loads key 1
					time.Sleep(time.Second)
				}
			}
			return uint64(key)
		}))
		var group sync.WaitGroup
		group.Go(func() {
			got, err := c.GetMany(bg, []int{1, 2})
			assert.ErrorIs(t, err, lru.ErrClosed)
			assert.Equal(t, map[int]int{1: 10}, got)
		})
		synctest.Wait()
		closes(t, c)
		assert.Equal(t, 1, s.count("load"))
		group.Wait()
	})
}

// A callback that calls runtime.Goexit, as t.FailNow does, ends the goroutine of a Set that
// has timed out. Without that, Set would wait for ever.
func TestCallbackThatExitsAfterATimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newShelf(t, map[int]int{1: 10})
		c := newBacked(t, 100, s, lru.Backing[int]{}, lru.WithOnEvict(func(int, int, lru.Reason) { runtime.Goexit() }))
		wants(t, c, 1, 10)
		hangs(t, s, "save", 1)
		begun, ended := time.Now(), make(chan time.Duration, 1)
		go func() {
			defer func() { ended <- time.Since(begun) }()
			_ = c.Set(bg, 1, 11)
		}()
		time.Sleep(time.Hour)
		select {
		case took := <-ended:
			assert.Equal(t, time.Minute, took)
		default:
			t.Error("Set still waits")
		}
		closes(t, c)
	})
}

// Close returns soon after its context has ended, even if eviction callbacks hang.
func TestCloseReturnsWhileCallbacksHang(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newShelf(t, nil)
		hang := testkit.Misbehave(t, testkit.Hangs, nil)
		c := newBacked(t, 100, s, lru.Backing[int]{}, lru.WithOnEvict(func(int, int, lru.Reason) { _ = hang() }))
		var group sync.WaitGroup
		for key := range 10 {
			s.put(key, key)
			wants(t, c, key, key)
		}
		s.meddle = func(ctx context.Context, _ string, _ int) error {
			<-ctx.Done()
			return ctx.Err()
		}
		for key := range 10 {
			group.Go(func() { assert.ErrorIs(t, c.Set(bg, key, 0), lru.ErrClosed) })
		}
		synctest.Wait()
		begun := time.Now()
		assert.ErrorIs(t, c.Close(within(t, time.Second)), context.DeadlineExceeded)
		assert.LessOrEqual(t, time.Since(begun), 1100*time.Millisecond)
		group.Wait()
		closes(t, c)
	})
}

// stuckStore hangs on saves of keys below 200 until it is released.
type stuckStore struct {
	lru.Store[int, int]
	release chan struct{}
	saved   atomic.Bool // key 200
}

func (s *stuckStore) Save(_ context.Context, key, _ int) error {
	if key < 200 {
		<-s.release
	}
	s.saved.Store(key == 200)
	return nil
}

// Keys on which the Store hangs hold up the saves of other keys only briefly, even if there are
// many of them.
func TestManyHungSaves(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &stuckStore{release: make(chan struct{})}
		c := newBacked(t, 1000, s, lru.Backing[int]{Writes: lru.WriteBehind})
		for key := range 201 {
			require.NoError(t, c.Set(bg, key, key))
		}
		begun := time.Now()
		for !s.saved.Load() {
			time.Sleep(time.Second)
		}
		assert.Less(t, time.Since(begun), 30*time.Second)
		close(s.release)
		closes(t, c)
	})
}

// The same holds for refreshes.
func TestManyHungRefreshes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newShelf(t, nil)
		hang := testkit.Misbehave(t, testkit.Hangs, nil)
		c := newBacked(t, 1000, s, lru.Backing[int]{RefreshAhead: time.Hour})
		for key := range 201 {
			s.put(key, key)
			wants(t, c, key, key)
		}
		time.Sleep(2 * time.Hour)
		s.meddle = func(_ context.Context, _ string, key int) error {
			if key < 200 {
				return hang()
			}
			return nil
		}
		s.put(200, -1)
		for key := range 201 {
			wants(t, c, key, key) // and is refreshed
		}
		begun := time.Now()
		for v, _ := c.Peek(200); v != -1; v, _ = c.Peek(200) {
			time.Sleep(time.Second)
		}
		assert.Less(t, time.Since(begun), 30*time.Second)
		closes(t, c)
	})
}

// If all callers have left before a call of the Store times out, OnError gets the error.
func TestTimeoutsThatNobodyWaitsFor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var r reported
		s := newShelf(t, nil)
		hang := testkit.Misbehave(t, testkit.Hangs, nil)
		s.meddle = func(context.Context, string, int) error { return hang() }
		c := newBacked(t, 100, s, lru.Backing[int]{OnError: r.onError})
		_, err := c.Get(within(t, time.Second), 1)
		assert.ErrorIs(t, err, context.DeadlineExceeded)
		assert.ErrorIs(t, c.Set(within(t, time.Second), 2, 1), context.DeadlineExceeded)
		assert.Empty(t, r.all())
		time.Sleep(time.Hour)
		require.Len(t, r.all(), 2)
		for _, err := range r.all() {
			assert.ErrorIs(t, err, lru.ErrTimeout)
		}
		closes(t, c)
	})
}
