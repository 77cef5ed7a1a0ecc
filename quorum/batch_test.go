package quorum_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distkit/distkit/quorum"
	"github.com/stretchr/testify/require"
)

// batchCluster simulates the nodes that receive one WriteBatch. It panics if a node is called
// twice.
type batchCluster struct {
	mu      sync.Mutex
	delay   map[string]time.Duration
	fault   map[string]error
	got     map[string][]int
	lastErr map[string]error
}

func newBatchCluster() *batchCluster {
	return &batchCluster{delay: map[string]time.Duration{}, fault: map[string]error{}, got: map[string][]int{}, lastErr: map[string]error{}}
}

func (f *batchCluster) call(ctx context.Context, node string, keys []int) error {
	f.mu.Lock()
	delay := f.delay[node]
	err := f.fault[node]
	if _, twice := f.got[node]; twice {
		panic("a second call to " + node)
	}
	f.got[node] = keys
	f.mu.Unlock()
	select {
	case <-after(delay):
	case <-ctx.Done():
		err = ctx.Err()
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.lastErr[node] = err
	return err
}

// roundRobinOwners returns a prefs function that assigns key i to n consecutive nodes, starting at
// node i and wrapping around.
func roundRobinOwners(nodes, n int) func(int, []string) []string {
	return func(i int, buf []string) []string {
		for k := range n {
			buf = append(buf, fmt.Sprint("n", (i+k)%nodes))
		}
		return buf
	}
}

func TestWriteBatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newBatchCluster()
		for i := range 6 {
			f.delay[fmt.Sprint("n", i)] = time.Duration(i+1) * ms
		}
		f.fault["n1"] = errBoom
		f.delay["n5"] = time.Second
		c := newCoordinator(t, 3, 2, 2)
		start := time.Now()
		errs := quorum.WriteBatch(t.Context(), c, 6, roundRobinOwners(6, 3), f.call)
		// Keys 0 to 5 are owned by nodes {0,1,2}, {1,2,3}, {2,3,4}, {3,4,5}, {4,5,0} and {5,0,1}.
		// Because n1 fails, the last key has to wait one second for n5.
		require.Equal(t, time.Second, time.Since(start))
		require.Equal(t, make([]error, 6), errs)
		require.Equal(t, []int{0, 4, 5}, f.got["n0"])
		require.Len(t, f.got, 6)

		f = newBatchCluster()
		f.delay["n0"] = time.Second
		f.fault["n1"], f.fault["n2"] = errBoom, errBoom
		ctx, cancel := context.WithCancel(t.Context())
		start = time.Now()
		errs = quorum.WriteBatch(ctx, c, 5, roundRobinOwners(6, 3), f.call)
		cancel()
		require.Zero(t, time.Since(start), "WriteBatch must not wait for an unneeded slow node")
		for i, err := range errs {
			if i == 0 || i == 1 {
				require.ErrorIs(t, err, quorum.ErrNoQuorum)
				require.ErrorIs(t, err, errBoom)
				require.True(t, asError(t, err).Indeterminate())
				continue
			}
			require.NoError(t, err)
		}
		advance(2 * time.Second)
		require.NoError(t, f.lastErr["n0"], "the call must complete after the caller cancels")
		require.EqualValues(t, 11, c.Stats().Writes)
		require.EqualValues(t, 12, c.Stats().Calls)
		closeAndCheck(t, c)
	})
}

func TestWriteBatchReturnsEarly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newBatchCluster()
		f.delay["n2"] = time.Second
		c := newCoordinator(t, 3, 2, 2, quorum.WithMaxBackground(1))
		errs := quorum.WriteBatch(t.Context(), c, 4, roundRobinOwners(3, 3), f.call)
		require.Equal(t, make([]error, 4), errs)
		require.Equal(t, 1, c.Stats().Background)
		start := time.Now()
		g := newBatchCluster()
		g.delay["n2"] = time.Second
		quorum.WriteBatch(t.Context(), c, 4, roundRobinOwners(3, 3), g.call)
		require.Equal(t, 250*ms, time.Since(start), "without a free slot, the batch must wait until n2 is marked silent")
		ctx, cancel := context.WithTimeout(t.Context(), 5*ms)
		defer cancel()
		g = newBatchCluster()
		for i := range 3 {
			g.delay[fmt.Sprint("n", i)] = time.Second
		}
		errs = quorum.WriteBatch(ctx, c, 4, roundRobinOwners(3, 3), g.call)
		for _, err := range errs {
			require.ErrorIs(t, err, context.DeadlineExceeded)
			require.Len(t, asError(t, err).Pending, 3)
		}
		synctest.Wait()
		require.ErrorIs(t, g.lastErr["n0"], context.Canceled, "stragglers without a slot must be canceled")
		for _, err := range quorum.WriteBatch(ctx, c, 4, roundRobinOwners(3, 3), g.call) {
			require.ErrorIs(t, err, context.DeadlineExceeded)
			require.False(t, asError(t, err).Indeterminate())
		}
		closeAndCheck(t, c)
		require.ErrorIs(t, quorum.WriteBatch(t.Context(), c, 2, roundRobinOwners(3, 3), g.call)[1], quorum.ErrClosed)
	})
}

func TestWriteBatchStragglers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newBatchCluster()
		f.delay["n1"], f.delay["n2"] = time.Hour, time.Hour
		c := newCoordinator(t, 3, 2, 2, quorum.WithStragglerTimeout(time.Second))
		for _, err := range quorum.WriteBatch(t.Context(), c, 2, roundRobinOwners(3, 3), f.call) {
			require.ErrorIs(t, err, context.DeadlineExceeded)
		}
		synctest.Wait()
		closeAndCheck(t, c)
	})
}

func TestWriteBatchRejectsKeys(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newBatchCluster()
		c := newCoordinator(t, 3, 2, 3, quorum.WithHealth(func(node string) bool { return node != "down" }))
		rows := [][]string{{"a", "b", "c"}, {"a", "b"}, {"a", "b", "a"}, {"a", "b", "down"}, {"x", "y", "z", "z"}}
		errs := quorum.WriteBatch(t.Context(), c, len(rows), func(i int, _ []string) []string { return rows[i] }, f.call)
		require.NoError(t, errs[0])
		require.ErrorIs(t, errs[1], quorum.ErrUnavailable)
		require.ErrorContains(t, errs[1], "preference list has 2 nodes, want 3")
		require.EqualError(t, errs[2], `quorum: node "a" is listed twice`)
		require.ErrorIs(t, errs[3], quorum.ErrUnavailable)
		require.False(t, asError(t, errs[3]).Indeterminate())
		require.NoError(t, errs[4])
		require.Equal(t, []int{0}, f.got["a"])
		require.NotContains(t, f.got, "down")
		require.Empty(t, quorum.WriteBatch(t.Context(), c, 0, roundRobinOwners(3, 3), f.call))
		require.ErrorContains(t, quorum.WriteBatch(t.Context(), c, 1, nil, f.call)[0], "prefs and call must not be nil")
		synctest.Wait()
		closeAndCheck(t, c)
	})
}

func TestWriteBatchPermanentErrorAndPanic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newBatchCluster()
		f.fault["n0"] = quorum.Permanent(errBoom)
		f.delay["n1"], f.delay["n2"] = ms, ms
		c := newCoordinator(t, 3, 2, 2)
		errs := quorum.WriteBatch(t.Context(), c, 1, roundRobinOwners(3, 3), f.call)
		require.ErrorIs(t, errs[0], errBoom)
		require.NotErrorIs(t, errs[0], quorum.ErrNoQuorum)
		errs = quorum.WriteBatch(t.Context(), c, 1, roundRobinOwners(3, 3), func(_ context.Context, node string, _ []int) error {
			if node == "n0" {
				panic("ouch")
			}
			exit()
			return nil
		})
		require.ErrorIs(t, errs[0], quorum.ErrNoQuorum)
		require.ErrorContains(t, errs[0], "called runtime.Goexit")
		synctest.Wait()
		closeAndCheck(t, c)
	})
}

// For every combination of failing nodes, a key must succeed in WriteBatch exactly when it would
// succeed in Write.
func TestWriteBatchMatchesWrite(t *testing.T) {
	names := []string{"a", "b", "c", "d"}
	joint := parseSystem(t, "majority(a,b,c)", "majority(a,b,c)*majority(b,c,d)")
	for name, c := range map[string]*quorum.Coordinator{
		"count":     newCoordinator(t, 4, 2, 3),
		"all":       newCoordinator(t, 4, 1, 4),
		"system":    newCoordinator(t, 4, 1, 1, quorum.WithSystem(joint)),
		"primaries": newCoordinator(t, 4, 1, 1, quorum.WithPrimaries(0, 3)),
		"zones": newCoordinator(t, 4, 1, 1, quorum.WithWriteLevel(quorum.EachZone(quorum.One())),
			quorum.WithZones(func(node string) string { return string('y' + (node[0]-'a')/2) })),
	} {
		for bad := range 1 << 4 {
			call := func(node string) error {
				if bad>>slices.Index(names, node)&1 == 1 {
					return errBoom
				}
				return nil
			}
			errs := quorum.WriteBatch(t.Context(), c, 4, func(i int, buf []string) []string {
				return append(append(buf, names[i:]...), names[:i]...)
			}, func(_ context.Context, node string, _ []int) error { return call(node) })
			_, want := quorum.Write(t.Context(), c, names, quorum.WriteOp{Call: func(_ context.Context, t quorum.Target) error { return call(t.Node) }})
			for _, err := range errs {
				require.Equal(t, want == nil, err == nil, "%s %b: %v, %v", name, bad, want, err)
			}
		}
		closeAndCheck(t, c)
	}
}

// WriteBatch must return promptly when its context is canceled, even if it is still looking up the
// owners of a large batch.
func TestWriteBatchCancellation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const keys = 10_000
		c := newCoordinator(t, 3, 2, 2)
		ctx, cancel := context.WithCancel(t.Context())
		prefsCalls := 0
		errs := quorum.WriteBatch(ctx, c, keys, func(i int, buf []string) []string {
			prefsCalls++
			if prefsCalls == 1000 {
				cancel()
			}
			return roundRobinOwners(5, 3)(i, buf)
		}, func(context.Context, string, []int) error { panic("unexpected call after cancellation") })
		require.Less(t, prefsCalls, 2000)
		for _, err := range errs {
			require.ErrorIs(t, err, context.Canceled)
			require.False(t, err.(*quorum.Error).Indeterminate())
		}
		require.EqualValues(t, keys, c.Stats().Unmet)

		// Keys with the same owners share one error.
		ctx, cancel = context.WithTimeout(t.Context(), 5*ms)
		defer cancel()
		f := newBatchCluster()
		f.delay = map[string]time.Duration{"n1": time.Second, "n2": time.Second, "n3": time.Second}
		errs = quorum.WriteBatch(ctx, c, keys, roundRobinOwners(5, 3), f.call)
		distinct := map[error]bool{}
		for i, err := range errs {
			if i%5 >= 3 { // n4 and n0 respond before the deadline
				require.NoError(t, err)
				continue
			}
			require.ErrorIs(t, err, context.DeadlineExceeded)
			require.Contains(t, asError(t, err).Pending, fmt.Sprint("n", max(1, i%5)))
			distinct[err] = true
		}
		require.Len(t, distinct, 3)
		advance(time.Minute)
		closeAndCheck(t, c)
	})
}

func TestWriteBatchObserverAndUnknownNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var mu sync.Mutex
		seen := map[string]error{}
		observe := quorum.WithObserver(func(e quorum.Event) {
			mu.Lock()
			defer mu.Unlock()
			seen[fmt.Sprint(e.Op, " ", e.Target.Node)] = e.Err
		})
		f := newBatchCluster()
		f.fault["n1"] = errBoom
		c := newCoordinator(t, 3, 2, 2, observe)
		require.NoError(t, errors.Join(quorum.WriteBatch(t.Context(), c, 1, roundRobinOwners(3, 3), f.call)...))
		synctest.Wait()
		require.Equal(t, map[string]error{"batch n0": nil, "batch n1": errBoom, "batch n2": nil}, seen)

		row := func(int, []string) []string { return []string{"a", "b", "x"} }
		sys := derive(t, c, quorum.WithSystem(parseSystem(t, "majority(a,b,c)", "majority(a,b,c)")))
		require.EqualError(t, quorum.WriteBatch(t.Context(), sys, 1, row, f.call)[0], `quorum: node "x" is not in the system`)
		zones := derive(t, c, quorum.WithZones(func(node string) string { return map[string]string{"a": "z"}[node] }), quorum.WithWriteLevel(quorum.EachZone(quorum.One())))
		require.EqualError(t, quorum.WriteBatch(t.Context(), zones, 1, row, f.call)[0], `quorum: node "b" has no zone`)
		closeAndCheck(t, c)
	})
}

func TestWriteBatchWithHungReplica(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCoordinator(t, 3, 2, 2, quorum.WithMaxBackground(32))
		slowest := time.Duration(0)
		for range 1000 {
			start := time.Now()
			errs := quorum.WriteBatch(t.Context(), c, 10, func(int, []string) []string { return abc }, func(ctx context.Context, node string, _ []int) error {
				if node == "c" {
					<-ctx.Done()
					return ctx.Err()
				}
				time.Sleep(ms)
				return nil
			})
			require.NoError(t, errors.Join(errs...))
			slowest = max(slowest, time.Since(start))
		}
		require.LessOrEqual(t, slowest, 251*ms)
		advance(10 * time.Second)
		closeAndCheck(t, c)
	})
}

func TestWriteBatchCallModifiesKeys(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCoordinator(t, 3, 2, 2)
		errs := quorum.WriteBatch(t.Context(), c, 10, roundRobinOwners(5, 3), func(_ context.Context, _ string, keys []int) error {
			clear(keys)
			return nil
		})
		require.NoError(t, errors.Join(errs...))
		closeAndCheck(t, c)
	})
}
