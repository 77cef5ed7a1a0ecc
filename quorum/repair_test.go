package quorum_test

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distkit/distkit/quorum"
	"github.com/stretchr/testify/require"
)

func TestRepairAsync(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newCluster()
		s.delay = map[string]time.Duration{"a": 1 * ms, "b": 2 * ms, "c": 9 * ms}
		s.value = map[string]int{"a": 1, "b": 2}
		c := newCoordinator(t, 3, 2, 2, quorum.WithRepair(quorum.RepairAsync))
		ctx, cancel := context.WithCancel(t.Context())
		start := time.Now()
		res, err := quorum.Read(ctx, c, abc, s.op())
		cancel()
		require.NoError(t, err)
		require.Equal(t, 2*ms, time.Since(start))
		require.Empty(t, res.Repaired)
		advance(5 * ms)
		require.Equal(t, map[string]int{"a": 2, "b": 2}, s.value)
		require.EqualValues(t, 1, c.Stats().Repaired)
		closeAndCheck(t, c)
	})
}

func TestRepairBlocking(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newCluster()
		s.delay = map[string]time.Duration{"a": 1 * ms, "b": 2 * ms, "c": 9 * ms}
		s.value = map[string]int{"a": 1, "b": 2}
		c := newCoordinator(t, 3, 2, 2, quorum.WithRepair(quorum.RepairBlocking))
		start := time.Now()
		res, err := quorum.Read(t.Context(), c, abc, s.op())
		require.NoError(t, err)
		require.Equal(t, 3*ms, time.Since(start))
		require.Equal(t, []string{"a"}, res.Repaired)
		require.Equal(t, map[string]int{"a": 2, "b": 2}, s.value)
		_, err = quorum.Read(t.Context(), c, abc, s.op())
		require.NoError(t, err)
		require.Equal(t, 5*ms, time.Since(start), "up-to-date replicas must not be repaired")
		closeAndCheck(t, c)
	})
}

// With R = 1, a read never sees conflicting replies. It must still write the value back to a write
// quorum, or a later read could miss it.
func TestRepairBlockingRequiresWriteQuorum(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newCluster()
		s.delay = map[string]time.Duration{"a": 1 * ms, "b": 2 * ms, "c": 3 * ms}
		s.value = map[string]int{"a": 5}
		c := newCoordinator(t, 3, 1, 3, quorum.WithRepair(quorum.RepairBlocking))
		res, err := quorum.Read(t.Context(), c, abc, s.op())
		require.NoError(t, err)
		require.Equal(t, 5, res.Value)
		require.Equal(t, []string{"b", "c"}, res.Repaired)
		require.Equal(t, map[string]int{"a": 5, "b": 5, "c": 5}, s.value)

		s.value["a"] = 6
		op := s.op()
		repair := op.Repair
		op.Repair = func(ctx context.Context, target quorum.Target, v int) error {
			if target.Node == "c" {
				return errBoom
			}
			return repair(ctx, target, v)
		}
		_, err = quorum.Read(t.Context(), c, abc, op)
		require.ErrorIs(t, err, quorum.ErrNoQuorum, "the read must fail if repair does not reach a write quorum")
		require.Equal(t, "read", asError(t, err).Op)
		require.Contains(t, s.discards, 6)
		synctest.Wait()
		closeAndCheck(t, c)
	})
}

func TestRepairBlockingFailover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newCluster()
		s.delay = map[string]time.Duration{"a": 1 * ms, "b": 2 * ms, "c": 3 * ms, "d": 4 * ms, "e": 5 * ms}
		s.value = map[string]int{"a": 1, "b": 2, "c": 2}
		c := newCoordinator(t, 5, 3, 3, quorum.WithRepair(quorum.RepairBlocking))
		op := s.op()
		repair := op.Repair
		op.Repair = func(ctx context.Context, target quorum.Target, v int) error {
			if target.Node == "a" {
				panic("no")
			}
			return repair(ctx, target, v)
		}
		res, err := quorum.Read(t.Context(), c, abcde, op)
		require.NoError(t, err)
		require.Equal(t, []string{"d"}, res.Repaired)
		require.Equal(t, 2, s.value["d"])
		require.Equal(t, 0, s.value["e"])
		closeAndCheck(t, c)
	})
}

func TestRepairWithFallbacks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newCluster()
		s.value = map[string]int{"a": 3}
		c := newCoordinator(t, 3, 2, 2, quorum.WithRepair(quorum.RepairBlocking), quorum.WithSloppy(2), quorum.WithHealth(s.down("b", "c")))
		res, err := quorum.Read(t.Context(), c, abcde, s.op())
		require.NoError(t, err)
		require.Equal(t, []string{"d"}, res.Repaired)
		require.Equal(t, []string{"a", "d for b", "d for b"}, s.targets())
		closeAndCheck(t, c)
	})
}

// Replica b is stale and serves reads quickly, but hangs on writes. Since a and c form a write
// quorum, only the first read and one probe per second should wait for b.
func TestRepairBlockingSkipsHungReplica(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newCluster()
		s.delay = map[string]time.Duration{"a": ms, "b": ms, "c": 2 * ms}
		s.value = map[string]int{"a": 2, "b": 1, "c": 2}
		c := newCoordinator(t, 3, 2, 2, quorum.WithRepair(quorum.RepairBlocking))
		op := s.op()
		repair := op.Repair
		op.Repair = func(ctx context.Context, target quorum.Target, v int) error {
			if target.Node == "b" {
				<-ctx.Done()
				return ctx.Err()
			}
			return repair(ctx, target, v)
		}
		took := map[time.Duration]int{}
		for range 500 {
			start := time.Now()
			res, err := quorum.Read(t.Context(), c, abc, op)
			require.NoError(t, err)
			require.Equal(t, 2, res.Value)
			require.Equal(t, []string{"c"}, res.Repaired)
			took[time.Since(start)]++
		}
		require.Equal(t, map[time.Duration]int{3 * ms: 498, 253 * ms: 2}, took)
		closeAndCheck(t, c)
	})
}

func TestRepairSkipsAbsentKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCoordinator(t, 3, 2, 3, quorum.WithRepair(quorum.RepairBlocking))
		op := newCluster().op()
		op.Repair = func(context.Context, quorum.Target, int) error { return errBoom }
		res, err := quorum.Read(t.Context(), c, abc, op)
		require.NoError(t, err)
		require.Empty(t, res.Repaired)
		op.Absent = func(v int) bool { return v < 0 }
		_, err = quorum.Read(t.Context(), c, abc, op)
		require.ErrorIs(t, err, errBoom, "with a custom Absent, 0 is a value and must be repaired")
		closeAndCheck(t, c)
	})
}

func TestRepairErrors(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newCluster()
		s.value = map[string]int{"a": 2}
		var mu sync.Mutex
		var events []error
		c := newCoordinator(t, 2, 2, 2, quorum.WithRepair(quorum.RepairAsync), quorum.WithObserver(func(e quorum.Event) {
			mu.Lock()
			defer mu.Unlock()
			if e.Op == "repair" {
				events = append(events, e.Err)
			}
		}))
		op := s.op()
		op.Repair = func(context.Context, quorum.Target, int) error { panic("ouch") }
		_, err := quorum.Read(t.Context(), c, []string{"a", "b"}, op)
		require.NoError(t, err)
		synctest.Wait()
		require.Len(t, events, 1)
		require.ErrorContains(t, events[0], "repair panicked: ouch\n")
		require.Zero(t, c.Stats().Repaired)

		blocking := derive(t, c, quorum.WithRepair(quorum.RepairBlocking), quorum.WithZones(zoneOf), quorum.WithWriteLevel(quorum.InZone("x", quorum.One())))
		_, err = quorum.Read(t.Context(), blocking, []string{"a", "b"}, s.op())
		require.ErrorIs(t, err, quorum.ErrUnavailable, "blocking repair requires a reachable write quorum")
		nowhere := derive(t, c, quorum.WithRepair(quorum.RepairBlocking), quorum.WithZones(func(string) string { return "" }), quorum.WithWriteLevel(quorum.EachZone(quorum.One())))
		_, err = quorum.Read(t.Context(), nowhere, []string{"a", "b"}, s.op())
		require.EqualError(t, err, `quorum: node "a" has no zone`)
		closeAndCheck(t, c)
	})
}

// A failed write that readers have already seen must not come back when it is retried after a newer
// write.
func TestRetryLinearizableWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newStore()
		c := newCoordinator(t, 3, 2, 2, quorum.WithRepair(quorum.RepairBlocking))
		read := func() version {
			res, err := quorum.Read(t.Context(), c, abc, quorum.Op[version]{
				Call:   s.get,
				Merge:  newer,
				Same:   func(a, b version) bool { return a == b },
				Repair: func(ctx context.Context, t quorum.Target, v version) error { return s.put(v)(ctx, t) },
			})
			require.NoError(t, err)
			return res.Value
		}
		first := version{read().at + 1, "first"}
		_, err := quorum.Write(t.Context(), c, abc, quorum.WriteOp{Call: func(ctx context.Context, t quorum.Target) error {
			return errors.Join(s.put(first)(ctx, t), errBoom) // the acknowledgment is lost
		}})
		require.ErrorIs(t, err, quorum.ErrNoQuorum)
		synctest.Wait()
		require.Equal(t, first, read())

		second := version{read().at + 1, "second"}
		for _, v := range []version{second, first} {
			_, err = quorum.Write(t.Context(), c, abc, quorum.WriteOp{Call: s.put(v)})
			require.NoError(t, err)
		}
		require.Equal(t, second, read())
	})
}

// Reading every key must repair a stale replica even if its writes are much slower than the reads.
func TestRepairAllReplicas(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCoordinator(t, 3, 2, 2, quorum.WithRepair(quorum.RepairBlocking))
		all := derive(t, c, quorum.WithReadLevel(quorum.All()), quorum.WithWriteLevel(quorum.All()))
		records := newRecords(1000)
		for _, k := range records {
			k.nodes = map[string]version{"a": {at: 1}, "b": {at: 1}}
			_, err := quorum.Read(t.Context(), all, abc, quorum.Op[version]{
				Call:  k.get,
				Merge: newer,
				Same:  func(a, b version) bool { return a == b },
				Repair: func(ctx context.Context, t quorum.Target, v version) error {
					time.Sleep(10 * ms)
					return k.put(v)(ctx, t)
				},
			})
			require.NoError(t, err)
		}
		closeAndCheck(t, c)
		stale := slices.DeleteFunc(records, func(k *record) bool { return k.nodes["c"].at == 1 })
		require.Zero(t, len(stale), "stale keys")
	})
}
