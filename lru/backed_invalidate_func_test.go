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

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/lru"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// scanKeys is the number of keys in these tests. InvalidateFunc needs several batches to scan a shard of them.
const scanKeys = 600

// eachScanConfig runs f in a bubble for every policy, with and without weights. The other settings are random.
// A value of n weighs n%4, and is pinned if that is 0.
func eachScanConfig(t *testing.T, f func(t *testing.T, rng *rand.Rand, capacity int, backing lru.Backing[int], opts []lru.Option)) {
	for _, policy := range policies {
		for _, weighted := range []bool{false, true} {
			t.Run(fmt.Sprintf("%v/weighted=%t", policy, weighted), func(t *testing.T) {
				for seed := range testkit.Size(t, 1, 4) {
					t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
						synctest.Test(t, func(t *testing.T) {
							rng := rand.New(rand.NewPCG(uint64(seed), uint64(policy)))
							opts := []lru.Option{lru.WithPolicy(policy), lru.WithShards(1 + rng.IntN(2)), lru.WithTTL(time.Minute)}
							if weighted {
								opts = append(opts, lru.WithWeigher(func(_, value int) uint32 { return pinZero(value % 4) }))
							}
							backing := lru.Backing[int]{RefreshAhead: 10 * time.Second, StaleIfError: time.Minute, OnError: func(int, error) {}}
							if rng.IntN(3) > 0 {
								backing.Writes, backing.DirtyLimit = lru.WriteBehind, 2*scanKeys
							}
							f(t, rng, scanKeys/2+rng.IntN(scanKeys/2), backing, opts)
						})
					})
				}
			})
		}
	}
}

// InvalidateFunc must offer every key that stays cached throughout the call, whatever happens to its entry and to
// the others meanwhile, and no key from a free node.
func TestInvalidateFuncVisitsCachedKeys(t *testing.T) {
	eachScanConfig(t, func(t *testing.T, rng *rand.Rand, capacity int, backing lru.Backing[int], opts []lru.Option) {
		var removed [scanKeys + 1]atomic.Bool // key 0 is unused, because a free node has the zero key
		onEvict := lru.WithOnEvict(func(key, _ int, why lru.Reason) {
			if why != lru.Replaced {
				removed[key].Store(true)
			}
		})
		s := newFakeStore(t, nil)
		c := newBacked(t, capacity, s, backing, append(opts, onEvict)...)
		defer assertClose(t, c)
		change := func() {
			switch key, op := 1+rng.IntN(scanKeys), rng.IntN(1000); {
			case op < 500, op < 600 && backing.Writes != lru.WriteBehind:
				require.NoError(t, c.Set(bg, key, rng.IntN(100)))
			case op < 600:
				must(c.Update(bg, key, func(old int, _ bool) (int, lru.Action) { return old + 1, lru.Put }))
			case op < 850:
				_, _ = c.Get(bg, key)
			case op < 900:
				c.Renew(key, time.Hour)
			case op < 995:
				c.Invalidate(key)
			default:
				require.NoError(t, c.Resize(capacity/2+rng.IntN(capacity)))
			}
		}

		for round := range 4 {
			for range scanKeys {
				change()
			}
			synctest.Wait()
			var cached, visited [scanKeys + 1]bool
			for key := range cached {
				_, cached[key] = c.TTL(key)
				removed[key].Store(false)
			}
			undisturbed := round%2 == 0
			matches := func(key int) bool { return key%5 == round }
			dropped := c.InvalidateFunc(func(key int) bool {
				visited[key] = true
				if !undisturbed {
					change()
				}
				return matches(key)
			})
			synctest.Wait()

			require.False(t, visited[0], "a free node was visited")
			wantDropped := 0
			for key := range cached {
				if cached[key] && (undisturbed || !removed[key].Load()) {
					require.True(t, visited[key], "round %d missed key %d", round, key)
				}
				if undisturbed {
					_, kept := c.TTL(key)
					require.Equal(t, cached[key] && !matches(key), kept, "round %d, key %d", round, key)
					if cached[key] && !kept {
						wantDropped++
					}
				}
			}
			if undisturbed {
				require.Equal(t, wantDropped, dropped)
			}
			time.Sleep(15 * time.Second) // makes refreshes due
		}
	})
}

// The even keys change only in the store, and the odd keys only through the cache. Once InvalidateFunc has
// returned, no read may return an even key's old value. No write to an odd key may be lost, even if it was dirty.
func TestInvalidateFuncWithConcurrentCalls(t *testing.T) {
	const workers, rounds = 3, 4
	eachScanConfig(t, func(t *testing.T, rng *rand.Rand, capacity int, backing lru.Backing[int], opts []lru.Option) {
		s := newFakeStore(t, nil)
		for key := range scanKeys {
			s.put(key, key)
		}
		var failLoads atomic.Bool
		s.beforeCall = func(_ context.Context, op string, key int) error {
			runtime.Gosched()
			if op == "load" && key%10 == 0 && failLoads.Load() {
				return errDown
			}
			return nil
		}
		c := newBacked(t, capacity, s, backing, opts...)
		var oldest [scanKeys]atomic.Int64 // the least value that a read of an even key may return
		var written [scanKeys]int         // the value of an odd key, which only one worker uses
		for key := range written {
			written[key] = key
		}
		read := func(key int) {
			want := oldest[key].Load()
			if got, err := c.Get(bg, key); err == nil {
				assert.GreaterOrEqual(t, int64(got), want, "key %d is stale", key)
			} else {
				assert.ErrorIs(t, err, errDown)
			}
		}
		work := func(worker int, rng *rand.Rand) {
			own := 2*(workers*rng.IntN(scanKeys/2/workers)+worker) + 1
			switch op := rng.IntN(2000); {
			case op < 900:
				read(2 * rng.IntN(scanKeys/2))
			case op < 1200:
				assertGet(t, c, own, written[own])
			case op < 1600, op < 1998 && backing.Writes != lru.WriteBehind:
				written[own] = rng.IntN(100)
				assert.NoError(t, c.Set(bg, own, written[own]))
			case op < 1998:
				written[own]++
				got, err := c.Update(bg, own, func(old int, _ bool) (int, lru.Action) { return old + 1, lru.Put })
				assert.NoError(t, err)
				assert.Equal(t, written[own], got)
			case op < 1999:
				c.ExpireAll()
			default:
				c.Clear()
			}
		}

		for round := range rounds {
			for key := 0; key < scanKeys; key += 2 {
				read(key)
			}
			time.Sleep(15 * time.Second) // makes refreshes due
			failLoads.Store(round%2 == 1)
			var group sync.WaitGroup
			for worker := range workers {
				rng := rand.New(rand.NewPCG(rng.Uint64(), 0))
				group.Go(func() {
					for range 100 {
						work(worker, rng)
						runtime.Gosched()
					}
				})
			}

			matches := func(key int) bool { return key%3 != round%3 }
			changed := map[int]int{}
			for key := 0; key < scanKeys; key += 2 {
				if matches(key) {
					changed[key] = key + round + 1
					s.put(key, changed[key])
				}
			}
			c.InvalidateFunc(func(key int) bool {
				if key%4 == 0 {
					runtime.Gosched()
				}
				return matches(key)
			})
			for key, value := range changed {
				oldest[key].Store(int64(value))
				read(key)
			}
			group.Wait()
		}

		assertClose(t, c)
		synctest.Wait()
		require.NoError(t, c.Check())
		for key := 1; key < scanKeys; key += 2 {
			got, _ := s.get(key)
			require.Equal(t, written[key], got, "key %d", key)
		}
	})
}

// A load that fails during the scan holds the stale value until OnError returns. If the entry is evicted before the
// scan reaches it, a later Get must still not join that load.
func TestInvalidateFuncWithEvictedStaleValue(t *testing.T) {
	t.Run("StaleIfError", func(t *testing.T) { testEvictedStaleValue(t, lru.Backing[int]{StaleIfError: time.Hour}, 2*time.Minute) })
	t.Run("RefreshAhead", func(t *testing.T) {
		testEvictedStaleValue(t, lru.Backing[int]{RefreshAhead: 20 * time.Second}, 50*time.Second)
	})
}

// testEvictedStaleValue invalidates a value of the given age, whose TTL is one minute.
func testEvictedStaleValue(t *testing.T, backing lru.Backing[int], age time.Duration) {
	synctest.Test(t, func(t *testing.T) {
		const key, stale, current = scanKeys, 10, 11 // the scan reaches this key last
		s := newFakeStore(t, nil)
		var down atomic.Bool
		s.beforeCall = func(context.Context, string, int) error {
			if down.Load() {
				return errDown
			}
			return nil
		}
		reported := make(chan struct{})
		backing.OnError = func(int, error) { <-reported }
		c := newBacked(t, scanKeys, s, backing, lru.WithShards(1), lru.WithPolicy(lru.LRU), lru.WithTTL(time.Minute))
		defer assertClose(t, c)
		for k := 1; k <= key; k++ {
			require.NoError(t, c.Set(bg, k, stale))
		}
		time.Sleep(age)
		s.put(key, current)

		var readers sync.WaitGroup
		failAndEvict := sync.OnceFunc(func() {
			down.Store(true)
			readers.Go(func() { assertGet(t, c, key, stale) })
			synctest.Wait()
			down.Store(false)
			require.NoError(t, c.Set(bg, 1, stale))
			require.NoError(t, c.Resize(1))
		})
		c.InvalidateFunc(func(k int) bool {
			failAndEvict()
			return k == key
		})
		readers.Go(func() { assertGet(t, c, key, current) })
		synctest.Wait()
		close(reported)
		readers.Wait()
	})
}
