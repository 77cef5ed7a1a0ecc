package quorum_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distkit/distkit/quorum"
	"github.com/stretchr/testify/require"
)

// TestFaultToleranceBySetting verifies, for N = 3 and N = 5, the table in docs/quorum.md that lists
// how many failed nodes each choice of R and W tolerates.
func TestFaultToleranceBySetting(t *testing.T) {
	for _, n := range []int{3, 5} {
		for _, x := range []struct {
			name                          string
			r, w                          int
			readTolerance, writeTolerance int // maximum number of failed nodes
			strict                        bool
		}{
			{"fast reads", 1, n, n - 1, 0, true},
			{"fast writes", n, 1, 0, n - 1, true},
			{"balanced", n/2 + 1, n/2 + 1, (n+1)/2 - 1, (n+1)/2 - 1, true},
			{"eventual", 1, 1, n - 1, n - 1, false},
		} {
			c := newCoordinator(t, n, x.r, x.w)
			require.Equal(t, x.strict, c.Strict(), x.name)
			for dead := range n + 1 {
				synctest.Test(t, func(t *testing.T) {
					s := newCluster()
					for _, node := range abcde[:dead] {
						s.fault[node] = errBoom
					}
					c := newCoordinator(t, n, x.r, x.w)
					_, err := quorum.Read(t.Context(), c, abcde[:n], s.op())
					require.Equal(t, dead <= x.readTolerance, err == nil, "read of %s, %d of %d dead", x.name, dead, n)
					_, err = quorum.Write(t.Context(), c, abcde[:n], quorum.WriteOp{Call: s.writeOp().Call})
					require.Equal(t, dead <= x.writeTolerance, err == nil, "write of %s, %d of %d dead", x.name, dead, n)
					closeAndCheck(t, c)
				})
			}
		}
	}
}

// With W = 1, a write is lost if the only replica that acknowledged it is replaced by an empty
// node, even when R = N. With W = 2, the write survives.
func TestDurabilityAfterNodeLoss(t *testing.T) {
	for w, want := range map[int]int{1: 0, 2: 7} {
		synctest.Test(t, func(t *testing.T) {
			s := newCluster()
			c := newCoordinator(t, 3, 3, w)
			for _, node := range abc[w:] {
				s.fault[node] = errBoom
			}
			_, err := quorum.Write(t.Context(), c, abc, s.put(7))
			require.NoError(t, err)
			synctest.Wait()
			s.fault = nil
			delete(s.value, "a")
			res, err := quorum.Read(t.Context(), c, abc, s.op())
			require.NoError(t, err)
			require.Equal(t, want, res.Value, "W = %d", w)
			synctest.Wait()
			closeAndCheck(t, c)
		})
	}
}

// put returns an operation that writes v.
func (s *cluster) put(v int) quorum.WriteOp {
	return quorum.WriteOp{Call: func(ctx context.Context, t quorum.Target) error { return s.op().Repair(ctx, t, v) }}
}

// R + W > N does not guarantee linearizability. After a write that reached only some replicas, one
// read can return the new value and the next read the old one. RepairBlocking prevents this.
func TestReadAfterPartialWrite(t *testing.T) {
	for mode, want := range map[quorum.RepairMode]int{quorum.RepairNone: 1, quorum.RepairBlocking: 2} {
		synctest.Test(t, func(t *testing.T) {
			s := newCluster()
			s.value = map[string]int{"a": 2, "b": 1, "c": 1} // version 2 reached only a
			c := newCoordinator(t, 3, 2, 2, quorum.WithRepair(mode))
			s.delay = map[string]time.Duration{"c": 5 * ms}
			res, err := quorum.Read(t.Context(), c, abc, s.op())
			require.NoError(t, err)
			require.Equal(t, 2, res.Value)
			synctest.Wait() // avoid racing with the call to c, which reads s.delay
			s.delay = map[string]time.Duration{"a": 5 * ms}
			res, err = quorum.Read(t.Context(), c, abc, s.op())
			require.NoError(t, err)
			require.Equal(t, want, res.Value)
			synctest.Wait()
			closeAndCheck(t, c)
		})
	}
}
