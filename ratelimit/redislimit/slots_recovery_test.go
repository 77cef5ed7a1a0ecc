package redislimit_test

import (
	"context"
	"fmt"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distkit/distkit/ratelimit"
	"github.com/distkit/distkit/ratelimit/redislimit"
	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// A caller that checks the error before deferring release must not lock its key out. Running work
// keeps its slot, as does a caller that got no error and relies on Close.
func TestDiscardedDegradedSlot(t *testing.T) {
	for _, policy := range []redislimit.Option{redislimit.WithFailOpen(), redislimit.WithFallback(1)} {
		_, c, _ := startMini(t) // the clock is frozen, so nothing expires
		store := &flakyStore{Scripter: c}
		s := newSlots(t, store, 3, policy, redislimit.WithSlotTTL(100*time.Millisecond))
		acquire(t, s)
		store.down.Store(true)
		running, discarded := acquire(t, s), acquire(t, s)
		store.down.Store(false)
		eventually(t, func() bool { return inUse(c, "ratelimit:") == 3 })
		runtime.KeepAlive(discarded)

		eventually(t, func() bool {
			runtime.GC()
			return inUse(c, "ratelimit:") < 3
		})
		assert.Equal(t, int64(2), inUse(c, "ratelimit:"))
		running()
	}
}

// acquireKeys takes one slot for each of n keys.
func acquireKeys(t *testing.T, s ratelimit.Acquirer, n int) (releases []func()) {
	t.Helper()
	for i := range n {
		release, _, err := s.Acquire(ctx, fmt.Sprint(i))
		require.NoError(t, err)
		releases = append(releases, release)
	}
	return releases
}

// saturatedStore takes 5 ms per script, and always has a free slot.
type saturatedStore struct {
	redis.Scripter
	down         atomic.Bool
	firstRevoked atomic.Value // a key name
}

func (s *saturatedStore) EvalSha(_ context.Context, _ string, keys []string, args ...any) *redis.Cmd {
	if s.down.Load() {
		return redis.NewCmdResult(nil, errDown)
	}
	if args[0] == "revoke" {
		s.firstRevoked.CompareAndSwap(nil, keys[0])
	}
	time.Sleep(5 * time.Millisecond)
	return redis.NewCmdResult(int64(0), nil)
}

// An outage leaves more revocations than Redis can execute within the timeout. The backlog must drain,
// newest first.
func TestRevocationBacklogOnSlowRedis(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := new(saturatedStore)
		s := newSlots(t, store, 1, redislimit.WithTimeout(500*time.Millisecond))
		releases := acquireKeys(t, s, 300)
		store.down.Store(true)
		for _, release := range releases {
			release()
			time.Sleep(time.Microsecond)
		}
		store.down.Store(false)

		time.Sleep(10 * time.Second)
		assert.Contains(t, store.firstRevoked.Load(), "299")
		commands := s.Stats().Commands
		time.Sleep(10 * time.Minute)
		assert.Equal(t, commands, s.Stats().Commands)
	})
}

// pipelineStore grants every slot. It calls roundTrip, once that is set, for each round trip.
type pipelineStore struct {
	redis.Scripter
	roundTrip atomic.Pointer[func(action any, keys []string)]
}

func (s *pipelineStore) EvalSha(_ context.Context, _ string, keys []string, args ...any) *redis.Cmd {
	if f := s.roundTrip.Load(); f != nil {
		(*f)(args[0], keys)
	}
	return redis.NewCmdResult(int64(0), nil)
}

func (s *pipelineStore) Pipelined(_ context.Context, fill func(redis.Pipeliner) error) ([]redis.Cmder, error) {
	p := new(grantingPipeline)
	err := fill(p)
	var keys []string
	for _, cmd := range p.cmds {
		keys = append(keys, cmd.Args()[3].(string))
	}
	(*s.roundTrip.Load())(p.cmds[0].Args()[4], keys)
	return p.cmds, err
}

type grantingPipeline struct {
	redis.Pipeliner
	cmds []redis.Cmder
}

func (p *grantingPipeline) Process(_ context.Context, cmd redis.Cmder) error {
	cmd.(interface{ SetVal(any) }).SetVal(int64(0))
	p.cmds = append(p.cmds, cmd)
	return nil
}

// After a timeout on a high-latency link, neither small batches nor a backlog of revocations may hold
// up renewals until the slots expire.
func TestRenewalAfterTimeoutOnSlowLink(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const held, released = 500, 1000
		store := new(pipelineStore)
		s := newSlots(t, store, 1, redislimit.WithTimeout(500*time.Millisecond), redislimit.WithSlotTTL(12*time.Second))
		releases := acquireKeys(t, s, held+released)

		var renewed atomic.Int64
		recovery := time.Now().Add(1500 * time.Millisecond)
		store.roundTrip.Store(new(func(action any, keys []string) {
			time.Sleep(400 * time.Millisecond)
			if time.Now().Before(recovery) {
				time.Sleep(time.Second)
			} else if action == "renew" {
				renewed.Add(int64(len(keys)))
			}
		}))
		for _, release := range releases[held:] {
			go release()
		}
		time.Sleep(7 * time.Second)
		assert.EqualValues(t, held, renewed.Load())
	})
}

// After a timeout on a high-latency link, a backlog of revocations takes several ticks. Every slot in
// it must still be revoked.
func TestRevocationBacklogOnSlowLink(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const released = 100
		store := new(pipelineStore)
		s := newSlots(t, store, 1, redislimit.WithTimeout(500*time.Millisecond))
		releases := acquireKeys(t, s, released)

		var mu sync.Mutex
		revoked := map[string]bool{}
		recovery := time.Now().Add(1500 * time.Millisecond)
		store.roundTrip.Store(new(func(action any, keys []string) {
			if time.Now().Before(recovery) {
				time.Sleep(time.Second)
				return
			}
			time.Sleep(400 * time.Millisecond)
			mu.Lock()
			defer mu.Unlock()
			if action == "revoke" {
				for _, key := range keys {
					revoked[key] = true
				}
			}
		}))
		for _, release := range releases {
			go release()
		}
		time.Sleep(20 * time.Second) // less than the TTL
		mu.Lock()
		defer mu.Unlock()
		assert.Equal(t, released, len(revoked))
	})
}

// clusterStore is a pipelineStore with two nodes. Keys that end in an odd digit are on the second.
type clusterStore struct {
	pipelineStore
	nodes [2]*redis.Client // never connected
}

func nodeOf(key string) int {
	return int(key[strings.LastIndexAny(key, "0123456789")] % 2)
}

func (s *clusterStore) MasterForKey(_ context.Context, key string) (*redis.Client, error) {
	return s.nodes[nodeOf(key)], nil
}

func (*clusterStore) ForEachMaster(context.Context, func(context.Context, *redis.Client) error) error {
	return nil
}

// A hung node keeps the batches small and has a backlog of revocations. The other node's slots must
// still be renewed on time, over a high-latency link.
func TestRenewalsWithHungNode(t *testing.T) {
	store := new(clusterStore)
	for i := range store.nodes {
		store.nodes[i] = redis.NewClient(&redis.Options{Addr: fmt.Sprint("127.0.0.1:", i+1)})
		defer store.nodes[i].Close()
	}
	synctest.Test(t, func(t *testing.T) {
		const keys, ttl, hung = 1000, 12 * time.Second, 1
		s := newSlots(t, store, 1, redislimit.WithTimeout(500*time.Millisecond), redislimit.WithSlotTTL(ttl))
		releases := acquireKeys(t, s, keys)

		var renewals atomic.Int64
		recovered := make(chan struct{})
		store.roundTrip.Store(new(func(action any, keys []string) {
			if nodeOf(keys[0]) == hung {
				<-recovered
				return
			}
			time.Sleep(200 * time.Millisecond)
			if action == "renew" {
				renewals.Add(int64(len(keys)))
			}
		}))
		for i := hung; i < keys/2; i += 2 {
			go releases[i]()
		}

		// Each period ends just before the next renewal is due.
		time.Sleep(ttl/3 - time.Millisecond)
		for period := range 6 {
			time.Sleep(ttl / 3)
			assert.EqualValues(t, keys/2, renewals.Swap(0), "period %d", period)
		}
		close(recovered)
		time.Sleep(ttl)
	})
}

// A full renewal takes longer than the timeout. It must not be resent on every tick.
func TestRenewalsOnSlowRedis(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const keys, renewals = 300, 12
		s := newSlots(t, new(saturatedStore), 1, redislimit.WithTimeout(500*time.Millisecond))
		releases := acquireKeys(t, s, keys)
		time.Sleep(renewals * 10 * time.Second)
		assert.Less(t, s.Stats().Commands, uint64(2*renewals*keys))
		for _, release := range releases {
			release()
		}
		time.Sleep(time.Hour)
	})
}

// Redis resumes shortly before the slots expire, which leaves no time for several round trips.
func TestRenewalAfterLongPause(t *testing.T) { testRenewalAfterLongPause(t, 0) }

// The same applies to slots that have outlived their first TTL.
func TestRenewalOfOldSlotsAfterLongPause(t *testing.T) { testRenewalAfterLongPause(t, time.Minute) }

// testRenewalAfterLongPause pauses Redis once the slots have been held for age, a multiple of the
// renewal interval.
func testRenewalAfterLongPause(t *testing.T, age time.Duration) {
	synctest.Test(t, func(t *testing.T) {
		const held, ttl = 400, 30 * time.Second
		store := new(pipelineStore)
		s := newSlots(t, store, 1, redislimit.WithTimeout(500*time.Millisecond), redislimit.WithSlotTTL(ttl))
		acquireKeys(t, s, held)
		store.roundTrip.Store(new(func(any, []string) {}))
		synctest.Sleep(age)

		var renewed atomic.Int64
		recovery := time.Now().Add(ttl - 3500*time.Millisecond)
		store.roundTrip.Store(new(func(action any, keys []string) {
			if time.Now().Before(recovery) {
				time.Sleep(time.Second)
				return
			}
			time.Sleep(400 * time.Millisecond)
			if action == "renew" {
				renewed.Add(int64(len(keys)))
			}
		}))
		time.Sleep(ttl)
		assert.EqualValues(t, held, renewed.Load())
	})
}
