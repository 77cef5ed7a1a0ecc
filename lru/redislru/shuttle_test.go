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

// connections is how many trips the clients of these tests can have under way.
const connections = 8

// newOfflineHub returns a hub whose client is never used, but has a size of its pools.
func newOfflineHub(t *testing.T) *hub {
	client := redis.NewClient(&redis.Options{PoolSize: connections, PipelinePoolSize: 1})
	t.Cleanup(func() { assert.NoError(t, client.Close()) })
	return &hub{plain: client}
}

// withFarNode runs f, and checks that the lane is idle after its last trip. synctest checks the goroutines.
func withFarNode(t *testing.T, distance time.Duration, f func(*testing.T, *farNode)) {
	h := newOfflineHub(t)
	synctest.Test(t, func(t *testing.T) {
		n := &farNode{t: t, began: time.Now()}
		n.shuttle = h.newShuttle(func(ctx context.Context, _ *redis.Client, calls [][]*request) {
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
		n.lanes.mu.Lock()
		defer n.lanes.mu.Unlock()
		for _, l := range n.lanes.byRoute {
			assert.Zero(t, l.underWay)
			assert.Zero(t, l.aboard)
			assert.Equal(t, l.connections, l.free)
			assert.Zero(t, l.waiting.Len())
		}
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

// occupy starts a trip on each connection. These trips return a millisecond apart.
func (n *farNode) occupy() {
	for i := range connections {
		n.start(n.t.Context(), time.Hour, fmt.Sprint("first", i), 0)
		time.Sleep(time.Millisecond)
	}
}

// after waits for all callers, and returns the trips after those of occupy.
func (n *farNode) after() []sentTrip {
	n.callers.Wait()
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.sent[connections:]
}

// loop lets callers make calls for a second, one after the other. It returns the time of the slowest call.
func (n *farNode) loop(callers int) (slowest time.Duration) {
	for range callers {
		n.callers.Go(func() {
			for time.Since(n.began) < time.Second {
				began := time.Now()
				assert.NoError(n.t, n.do(n.t.Context(), time.Second, []*request{{key: "k"}}))
				n.mu.Lock()
				slowest = max(slowest, time.Since(began))
				n.mu.Unlock()
			}
		})
	}
	n.callers.Wait()
	return slowest
}

func TestNoCallWaitsWhileConnectionsSuffice(t *testing.T) {
	for _, distance := range []time.Duration{500 * time.Microsecond, 20 * time.Millisecond} {
		withFarNode(t, distance, func(t *testing.T, n *farNode) {
			slowest := n.loop(connections)
			assert.Equal(t, distance, slowest)
		})
	}
}

// The calls of the trips that hang make the lane crowded, and leave it one connection.
func TestTripsThatHangDoNotSlowDownOthers(t *testing.T) {
	const distance = 500 * time.Microsecond
	withFarNode(t, distance, func(t *testing.T, n *farNode) {
		hanging := n.hub.newShuttle(func(context.Context, *redis.Client, [][]*request) { time.Sleep(time.Minute) })
		hang := func(calls int) {
			for range calls {
				n.callers.Go(func() { assert.NoError(t, hanging.do(t.Context(), time.Hour, []*request{{key: "k"}})) })
			}
			synctest.Wait()
		}
		hang(connections - 2)
		n.start(t.Context(), time.Second, "a", 0)
		n.start(t.Context(), time.Second, "b", 0)
		hang(2 * connections)
		time.Sleep(time.Second)

		for i := range 100 {
			began := time.Now()
			require.NoError(t, <-n.start(t.Context(), time.Second, "k", 0))
			if i > 0 { // the first call has overtaken the other trips
				assert.Equal(t, distance, time.Since(began))
			}
		}
	})
}

func TestWaitingCallsLeaveWhenATripReturns(t *testing.T) {
	withFarNode(t, time.Second, func(t *testing.T, n *farNode) {
		n.occupy()
		for _, key := range []string{"a", "b", "c"} {
			n.start(t.Context(), time.Minute, key, 0)
		}
		sent := n.after()
		require.Len(t, sent, 1)
		assert.Equal(t, []string{"a", "b", "c"}, sent[0].keys)
		assert.Equal(t, time.Second, sent[0].at)
	})
}

// With a trip for each call, 2,500 calls a second would need 25 connections.
func TestACrowdedLaneSpreadsItsTrips(t *testing.T) {
	const distance = 10 * time.Millisecond
	withFarNode(t, distance, func(t *testing.T, n *farNode) {
		for i := range 1000 {
			n.callers.Go(func() {
				began := time.Now()
				assert.NoError(t, n.do(t.Context(), time.Second, []*request{{key: "k"}}))
				if i >= 100 { // the first calls wait for a connection
					assert.LessOrEqual(t, time.Since(began), distance+connections*gatherPerTrip)
				}
			})
			time.Sleep(400 * time.Microsecond)
		}
		n.callers.Wait()

		time.Sleep(staysCrowded)
		n.began = time.Now()
		slowest := n.loop(connections)
		assert.Equal(t, distance, slowest, "after a pause, the lane is not crowded")
	})
}

func TestWhenATripOfACrowdedLaneLeaves(t *testing.T) {
	const µs = time.Microsecond
	for name, x := range map[string]struct{ timeout, want time.Duration }{
		"after 250 µs for each trip under way": {time.Minute, 7 * 250 * µs},
		"after an eighth of the timeout":       {4000 * µs, 500 * µs},
	} {
		withFarNode(t, time.Second, func(t *testing.T, n *farNode) {
			for i := range 3 * connections {
				n.start(t.Context(), time.Hour, fmt.Sprint(i), 0)
				if i == 1 {
					time.Sleep(time.Second / 2)
				}
			}
			time.Sleep(time.Second / 2)
			synctest.Wait() // two trips have returned, and one has taken the calls that waited
			n.start(t.Context(), x.timeout, "k", 0)
			assert.Equal(t, time.Second+x.want, n.after()[1].at, name)
		})
	}
}

func TestKindsOfCallsShareConnectionsButNoTrip(t *testing.T) {
	withFarNode(t, time.Second, func(t *testing.T, n *farNode) {
		other := n.hub.newShuttle(n.send)
		n.occupy()
		n.start(t.Context(), time.Minute, "a", 0)
		n.callers.Go(func() { assert.NoError(t, other.do(t.Context(), time.Minute, []*request{{key: "other"}})) })
		synctest.Wait()
		n.start(t.Context(), time.Minute, "b", 0)
		sent := n.after()
		require.Len(t, sent, 2)
		assert.ElementsMatch(t, [][]string{{"a", "b"}, {"other"}}, [][]string{sent[0].keys, sent[1].keys})
		assert.Equal(t, time.Second, sent[1].at)
	})
}

func TestAbandonedCallsDoNotPileUpBehindTripsThatHang(t *testing.T) {
	withFarNode(t, time.Minute, func(t *testing.T, n *farNode) {
		n.occupy()
		for range 100 {
			assert.ErrorIs(t, <-n.start(t.Context(), time.Millisecond, "k", 0), context.DeadlineExceeded)
		}
		n.lanes.mu.Lock()
		assert.Zero(t, n.lanes.byRoute[route{node: n.hub.plain}].waiting.Len())
		n.lanes.mu.Unlock()
		assert.Empty(t, n.after())
	})
}

func TestTheIdleLaneOfANodeStaysForAMinute(t *testing.T) {
	withFarNode(t, time.Millisecond, func(t *testing.T, n *farNode) {
		require.NoError(t, <-n.start(t.Context(), time.Second, "k", 0))
		l := n.lanes.byRoute[route{node: n.hub.plain}]
		assert.False(t, l.unused())
		time.Sleep(time.Minute)
		assert.True(t, l.unused())
	})
}

func TestIdleLanesOfKeysAreForgotten(t *testing.T) {
	withFarNode(t, time.Millisecond, func(t *testing.T, n *farNode) {
		n.hub.sharded.Store(true)
		n.oneKey = true
		for i := range 100 {
			require.NoError(t, <-n.start(t.Context(), time.Second, fmt.Sprint(i), 0))
			synctest.Wait()
		}
		assert.Len(t, n.lanes.byRoute, 1)
	})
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
				assert.Less(t, time.Since(began), 2*distance)
			})
			time.Sleep(200 * time.Microsecond)
		}
		assert.Less(t, len(n.after()), calls/5)
	})
}

func TestAllFullTripsLeaveWhenATripReturns(t *testing.T) {
	for size, want := range map[int][]int{0: {100, 100, 50}, 256: {63, 63, 63, 61}} {
		withFarNode(t, time.Second, func(t *testing.T, n *farNode) {
			n.occupy()
			for range 250 {
				n.start(t.Context(), time.Minute, "k", size)
			}
			var keys []int
			for _, trip := range n.after() {
				keys = append(keys, len(trip.keys))
				assert.Equal(t, time.Second, trip.at)
			}
			assert.ElementsMatch(t, want, keys)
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
		require.Len(t, sent, 3)
		for _, trip := range sent {
			assert.Len(t, trip.keys, 1)
		}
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
		hasty := n.start(t.Context(), 3*time.Second/2, "hasty", 0)
		patient := n.start(t.Context(), time.Minute, "patient", 0)

		cancelEarly()
		assert.ErrorIs(t, <-unsent, context.Canceled)
		time.Sleep(5 * time.Second / 4)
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
		began := time.Now()
		timeout := distance + time.Millisecond
		err := <-n.start(t.Context(), timeout, "k", 0)
		assert.ErrorIs(t, err, ErrUnavailable)
		assert.ErrorIs(t, err, context.DeadlineExceeded)
		assert.Equal(t, timeout, time.Since(began))
	})
}

func TestEachCallOfATripHasItsOwnTimeout(t *testing.T) {
	withFarNode(t, time.Minute, func(t *testing.T, n *farNode) {
		n.occupy()
		time.Sleep(time.Until(n.began.Add(time.Minute - time.Millisecond)))
		began := time.Now()
		ends := map[time.Duration]<-chan error{}
		for _, timeout := range []time.Duration{2 * time.Second, time.Second, 3 * time.Second} {
			ends[timeout] = n.start(t.Context(), timeout, "k", 0)
		}
		for _, timeout := range slices.Sorted(maps.Keys(ends)) {
			assert.ErrorIs(t, <-ends[timeout], context.DeadlineExceeded)
			assert.Equal(t, timeout, time.Since(began))
		}
		assert.Len(t, n.after(), 1)
	})
}

// The first trip deletes a value that cannot be decoded, and the second asks for the lease.
func TestTheTripsOfALeaseShareOneTimeout(t *testing.T) {
	const timeout = time.Second
	h := newOfflineHub(t)
	synctest.Test(t, func(t *testing.T) {
		h.deletions = h.newShuttle(func(context.Context, *redis.Client, [][]*request) { time.Sleep(timeout * 6 / 10) })
		h.lookups = h.deletions
		s := &server{hub: h, timeout: timeout, life: t.Context()}

		began := time.Now()
		err := s.lease(t.Context(), []*record{{key: "a", unusable: true}}, 1, "token", time.Minute)
		assert.ErrorIs(t, err, ErrUnavailable)
		assert.Equal(t, timeout, time.Since(began))
		time.Sleep(timeout) // for the last trip
	})
}

// A cache knows nothing about the sizes of its values until the first answers come.
func TestTheFirstAnswersOfABurstDecideItsOtherTrips(t *testing.T) {
	h := newOfflineHub(t)
	synctest.Test(t, func(t *testing.T) {
		const size = 100_000
		var mu sync.Mutex
		var largest int
		h.reads = h.newShuttle(func(_ context.Context, _ *redis.Client, calls [][]*request) {
			time.Sleep(time.Second)
			mu.Lock()
			defer mu.Unlock()
			largest = max(largest, len(calls))
			for _, r := range slices.Concat(calls...) {
				r.expected.note(size)
			}
		})
		s := &server{hub: h, timeout: time.Hour, life: t.Context()}
		s.valueSize.bytes.Store(firstEstimate)

		each(make([]string, 400), func(key string) {
			_, err := s.read(t.Context(), []string{key}, 1)
			assert.NoError(t, err)
		})()
		assert.LessOrEqual(t, largest, 2, "the first answer moves the estimate to 7 kB")
		assert.InEpsilon(t, size, s.valueSize.bytes.Load(), 0.05)
	})
}
