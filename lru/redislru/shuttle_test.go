package redislru

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// These tests run a shuttle in virtual time, without Redis. sharing_test.go has those with a server.

// farNode is a node whose answers take some time. It answers each request with its key.
type farNode struct {
	*shuttle
	t       *testing.T
	began   time.Time
	callers sync.WaitGroup

	mu   sync.Mutex
	sent []sentTrip
}

type sentTrip struct {
	ctx  context.Context
	at   time.Duration
	keys []string
}

// withFarNode runs f, and checks that the shuttle keeps nothing after its last trip. synctest checks the goroutines.
func withFarNode(t *testing.T, distance time.Duration, f func(*testing.T, *farNode)) {
	synctest.Test(t, func(t *testing.T) {
		n := &farNode{t: t, began: time.Now()}
		n.shuttle = new(hub).newShuttle(func(ctx context.Context, _ *redis.Client, calls [][]*request) {
			trip := sentTrip{ctx: ctx, at: time.Since(n.began)}
			requests := slices.Concat(calls...)
			for _, r := range requests {
				trip.keys = append(trip.keys, r.key)
			}
			n.mu.Lock()
			n.sent = append(n.sent, trip)
			n.mu.Unlock()
			time.Sleep(distance)
			for _, r := range requests {
				r.reply = []byte(r.key)
				r.err = ctx.Err()
			}
		})
		f(t, n)
		n.callers.Wait()
		time.Sleep(time.Hour)
		n.shuttle.mu.Lock()
		defer n.shuttle.mu.Unlock()
		assert.Empty(t, n.lanes)
	})
}

// start begins a call for one key, and returns when it waits. The channel gets its error.
func (n *farNode) start(ctx context.Context, timeout time.Duration, key string, size int) <-chan error {
	result := make(chan error, 1)
	n.callers.Go(func() {
		r := &request{key: key, size: size}
		err := n.do(ctx, timeout, []*request{r})
		if err == nil {
			assert.Equal(n.t, key, string(r.reply))
		}
		result <- err
	})
	synctest.Wait()
	return result
}

// occupy starts as many trips as leave at once.
func (n *farNode) occupy() {
	for i := range freeTrips {
		n.start(n.t.Context(), time.Minute, fmt.Sprint("free", i), 0)
	}
}

// after waits for all callers, and returns the trips after those of occupy.
func (n *farNode) after() []sentTrip {
	n.callers.Wait()
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.sent[freeTrips:]
}

func TestFewCallsDoNotWait(t *testing.T) {
	withFarNode(t, 20*time.Millisecond, func(t *testing.T, n *farNode) {
		for range 10 {
			require.NoError(t, <-n.start(t.Context(), time.Second, "lone", 0))
		}
		n.occupy()
		n.callers.Wait()
		assert.Equal(t, 11*20*time.Millisecond, time.Since(n.began))
		assert.Len(t, n.sent, 10+freeTrips)
	})
}

func TestFillsShareTheirSecondTrip(t *testing.T) {
	withFarNode(t, 20*time.Millisecond, func(t *testing.T, n *farNode) {
		n.free = newHub(nil).fills.free
		n.occupy()
		n.callers.Wait()
		require.Len(t, n.sent, 2)
		assert.Zero(t, n.sent[0].at)
		assert.Equal(t, gatherPerTrip, n.sent[1].at)
	})
}

func TestWhenASharedTripLeaves(t *testing.T) {
	const µs = time.Microsecond
	for name, x := range map[string]struct {
		distance, timeout, want time.Duration
	}{
		"when another returns":                {100 * µs, time.Second, 100 * µs},
		"after 250 µs for each trip":          {time.Second, time.Minute, 1000 * µs},
		"after an eighth of a joiner's limit": {time.Second, 4000 * µs, 500 * µs},
	} {
		withFarNode(t, x.distance, func(t *testing.T, n *farNode) {
			n.occupy()
			n.start(t.Context(), time.Minute, "a", 0)
			n.start(t.Context(), x.timeout, "b", 0)
			n.start(t.Context(), time.Minute, "c", 0)
			sent := n.after()
			require.Len(t, sent, 1, name)
			assert.Equal(t, []string{"a", "b", "c"}, sent[0].keys, name)
			assert.Equal(t, x.want, sent[0].at, name)
		})
	}
}

func TestACallJoinsNoTripThatIsSent(t *testing.T) {
	const distance = 20 * time.Millisecond
	withFarNode(t, distance, func(t *testing.T, n *farNode) {
		const calls = 1000
		for range calls {
			n.callers.Go(func() {
				began := time.Now()
				assert.NoError(t, n.do(t.Context(), time.Second, []*request{{key: "the same"}}))
				assert.GreaterOrEqual(t, time.Since(began), distance)
				assert.Less(t, time.Since(began), distance*5/4)
			})
			time.Sleep(200 * time.Microsecond)
		}
		assert.Less(t, len(n.after()), calls/5)
	})
}

func TestFullTripsLeaveAtOnce(t *testing.T) {
	for size, want := range map[int][]int{0: {100, 100, 50}, 1 << 10: {63, 63, 63, 61}} {
		withFarNode(t, time.Second, func(t *testing.T, n *farNode) {
			n.occupy()
			for range 250 {
				n.start(t.Context(), time.Minute, "k", size)
			}
			var keys []int
			for i, trip := range n.after() {
				keys = append(keys, len(trip.keys))
				assert.Equal(t, i == len(want)-1, trip.at > 0, "only the last trip waits")
			}
			assert.Equal(t, want, keys)
		})
	}
}

func TestALargeCallTravelsAlone(t *testing.T) {
	withFarNode(t, time.Second, func(t *testing.T, n *farNode) {
		n.occupy()
		n.start(t.Context(), time.Minute, "a", 0)
		n.start(t.Context(), time.Minute, "large", 1<<20)
		n.start(t.Context(), time.Minute, "b", 0)
		sent := n.after()
		require.Len(t, sent, 2)
		assert.Equal(t, []string{"large"}, sent[0].keys)
		assert.Zero(t, sent[0].at)
		assert.Equal(t, []string{"a", "b"}, sent[1].keys)
	})
}

func TestACallerEndsOnlyItsOwnCall(t *testing.T) {
	type name struct{}
	withFarNode(t, time.Second, func(t *testing.T, n *farNode) {
		n.occupy()
		early, cancelEarly := context.WithCancel(t.Context())
		late, cancelLate := context.WithCancel(context.WithValue(t.Context(), name{}, "late"))
		unsent := n.start(early, time.Minute, "early", 0)
		canceled := n.start(late, time.Minute, "late", 0)
		hasty := n.start(t.Context(), time.Second/2, "hasty", 0)
		patient := n.start(t.Context(), time.Minute, "patient", 0)

		cancelEarly()
		assert.ErrorIs(t, <-unsent, context.Canceled)
		time.Sleep(time.Second / 4)
		cancelLate()
		assert.ErrorIs(t, <-canceled, context.Canceled)
		assert.ErrorIs(t, <-hasty, context.DeadlineExceeded)
		assert.NoError(t, <-patient)

		trip := n.after()[0]
		assert.Equal(t, []string{"late", "hasty", "patient"}, trip.keys)
		assert.Equal(t, "late", trip.ctx.Value(name{}))
	})
}

func TestTheWaitForATripCountsTowardTheTimeout(t *testing.T) {
	const distance = 20 * time.Millisecond
	withFarNode(t, distance, func(t *testing.T, n *farNode) {
		n.occupy()
		timeout := distance + gatherPerTrip
		err := <-n.start(t.Context(), timeout, "k", 0)
		assert.ErrorIs(t, err, ErrUnavailable)
		assert.ErrorIs(t, err, context.DeadlineExceeded)
		assert.Equal(t, timeout, time.Since(n.began))
	})
}

func TestEachCallOfATripHasItsOwnTimeout(t *testing.T) {
	withFarNode(t, time.Minute, func(t *testing.T, n *farNode) {
		n.occupy()
		ends := map[time.Duration]<-chan error{}
		for _, timeout := range []time.Duration{2 * time.Second, time.Second, 3 * time.Second} {
			ends[timeout] = n.start(t.Context(), timeout, "k", 0)
		}
		for _, timeout := range slices.Sorted(maps.Keys(ends)) {
			assert.ErrorIs(t, <-ends[timeout], context.DeadlineExceeded)
			assert.Equal(t, timeout, time.Since(n.began))
		}
		assert.Len(t, n.after(), 1)
	})
}

// SET NX fails for a key that another process has just leased. The script must then get its answer even from
// a slow Redis, or the load would go to the store instead of waiting for that process.
func TestEachTripOfALeaseHasTheWholeTimeout(t *testing.T) {
	const timeout = time.Second
	for distance, want := range map[time.Duration]struct {
		err  error
		took time.Duration
	}{
		timeout * 6 / 10: {nil, timeout * 12 / 10},
		2 * timeout:      {context.DeadlineExceeded, timeout},
	} {
		synctest.Test(t, func(t *testing.T) {
			h := new(hub)
			h.oneServer.Store(true)
			h.leases = h.newShuttle(func(context.Context, *redis.Client, [][]*request) { time.Sleep(distance) })
			h.lookups = h.leases
			s := &server{hub: h, timeout: timeout, life: t.Context()}

			began := time.Now()
			err := s.lease(t.Context(), []*record{{key: "a", vacant: "1 - "}}, 1, "token", time.Minute)
			assert.ErrorIs(t, err, want.err)
			assert.Equal(t, want.took, time.Since(began))
			time.Sleep(distance) // for the last trip
		})
	}
}

// All reads of a burst begin with the old estimate, and each answer must move it further.
func TestOneBurstOfReadsShowsTheSizeOfValues(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const size = 100_000
		h := &hub{plain: new(redis.Client)}
		h.reads = h.newShuttle(func(_ context.Context, _ *redis.Client, calls [][]*request) {
			time.Sleep(time.Second)
			if r := calls[0][0]; r.key == "a" {
				r.reply = make([]byte, size)
			}
		})
		s := &server{hub: h, timeout: time.Minute, life: t.Context()}

		var callers sync.WaitGroup
		for range 30 {
			callers.Go(func() {
				_, err := s.read(t.Context(), []string{"a"}, 1)
				assert.NoError(t, err)
			})
			time.Sleep(20 * time.Millisecond) // so that each has a trip of its own
		}
		callers.Wait()
		assert.InEpsilon(t, size, s.valueSize.Load(), 0.05)

		for range 40 {
			_, err := s.read(t.Context(), []string{"missing"}, 1)
			require.NoError(t, err)
		}
		assert.Less(t, s.valueSize.Load(), int64(maxTripBytes/maxTripKeys), "misses fill their trips again")
	})
}

// Another process may store values of the same size at any time, so the next reads can all be large hits.
func TestMissesShowTheSizeOfTheValuesThatTheyStore(t *testing.T) {
	const size = 100_000
	h := &hub{plain: new(redis.Client)}
	h.reads = h.newShuttle(func(context.Context, *redis.Client, [][]*request) {})
	h.fills = h.reads
	s := &server{hub: h, timeout: time.Minute, life: t.Context()}

	state := string(make([]byte, size))
	for range 40 {
		_, err := s.read(t.Context(), []string{"missing"}, 1)
		require.NoError(t, err)
		require.NoError(t, s.fill(t.Context(), []*request{s.fillRequest("missing", "token", state, time.Hour)}, time.Minute))
	}
	assert.Greater(t, s.valueSize.Load(), int64(maxTripBytes/2), "no two reads share a trip")

	s.valueSize.Store(0)
	large := s.fillRequest("missing", "token", string(make([]byte, 1<<20)), time.Hour)
	require.NoError(t, s.fill(t.Context(), []*request{large}, time.Minute))
	assert.LessOrEqual(t, s.valueSize.Load(), int64(maxTripBytes/8), "after a single large value, reads still share")

	before := s.valueSize.Load()
	require.NoError(t, s.fill(t.Context(), []*request{s.fillRequest("missing", "token", "", 0)}, time.Minute))
	assert.Equal(t, before, s.valueSize.Load(), "the read has counted a failed load already")
}
