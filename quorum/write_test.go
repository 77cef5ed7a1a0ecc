package quorum_test

import (
	"context"
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distkit/distkit/quorum"
	"github.com/stretchr/testify/require"
)

func exit() { runtime.Goexit() }

type traceKey struct{}

func TestWriteContinuesInBackground(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newCluster()
		s.delay = map[string]time.Duration{"a": 1 * ms, "b": 2 * ms, "c": 80 * ms}
		c := newCoordinator(t, 3, 2, 2)
		ctx, cancel := context.WithCancel(context.WithValue(t.Context(), traceKey{}, "id"))
		op := s.writeOp()
		call := op.Call
		op.Call = func(ctx context.Context, target quorum.Target) error {
			deadline, ok := ctx.Deadline()
			require.True(t, ok)
			require.Equal(t, 10*time.Second, time.Until(deadline))
			require.Equal(t, "id", ctx.Value(traceKey{}))
			// Deriving a context must not start a goroutine, and canceling the caller's context
			// must not cancel the derived one.
			inner, stop := context.WithCancel(ctx)
			defer stop()
			return call(inner, target)
		}
		start := time.Now()
		receipt, err := quorum.Write(ctx, c, abc, op)
		require.NoError(t, err)
		require.Equal(t, 2*ms, time.Since(start))
		require.Equal(t, quorum.Receipt{Acked: []string{"a", "b"}, Pending: []string{"c"}}, receipt)
		require.Equal(t, 1, c.Stats().Background)
		cancel()
		advance(100 * ms)
		require.NoError(t, s.lastErr["c"])
		require.Equal(t, []quorum.Receipt{{Acked: abc}}, s.done)
		require.Empty(t, s.missed)
		closeAndCheck(t, c)
	})
}

func TestWriteStragglersTimeOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newCluster()
		s.delay = map[string]time.Duration{"b": time.Hour, "c": time.Hour}
		c := newCoordinator(t, 3, 1, 1, quorum.WithStragglerTimeout(time.Second))
		_, err := quorum.Write(t.Context(), c, abc, s.writeOp())
		require.NoError(t, err)
		advance(time.Second)
		synctest.Wait()
		require.ErrorIs(t, s.missed["b"], context.DeadlineExceeded)
		require.ErrorIs(t, s.missed["c"], context.DeadlineExceeded)
		require.Len(t, s.done, 1)
		require.EqualValues(t, 2, c.Stats().Missed)

		// The straggler timeout also bounds how long Write blocks if the caller has no deadline.
		start := time.Now()
		s.missed = map[string]error{}
		receipt, err := quorum.Write(t.Context(), derive(t, c, quorum.WithWriteLevel(quorum.All())), abc, s.writeOp())
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.Equal(t, time.Second, time.Since(start))
		require.Equal(t, []string{"a"}, receipt.Acked)
		require.True(t, asError(t, err).Indeterminate())
		closeAndCheck(t, c)
	})
}

func TestWriteErrors(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newCluster()
		s.delay = map[string]time.Duration{"a": 1 * ms, "b": 2 * ms, "c": 3 * ms}
		s.fault = map[string]error{"a": errBoom, "c": errBoom}
		c := newCoordinator(t, 3, 2, 2)
		receipt, err := quorum.Write(t.Context(), c, abc, s.writeOp())
		require.ErrorIs(t, err, quorum.ErrNoQuorum)
		e := asError(t, err)
		require.Equal(t, []string{"b"}, e.Acked)
		require.True(t, e.Indeterminate())
		require.Equal(t, []string{"b"}, receipt.Acked)
		require.Equal(t, e.Failed, receipt.Failed)
		synctest.Wait()
		require.Equal(t, map[string]error{"a": errBoom, "c": errBoom}, s.missed)
		require.Len(t, s.done, 1)

		s.fault = map[string]error{"a": errBoom, "b": errBoom}
		_, err = quorum.Write(t.Context(), derive(t, c, quorum.WithWriteLevel(quorum.All())), abc, quorum.WriteOp{Call: s.writeOp().Call})
		require.Equal(t, []string{"b", "c"}, asError(t, err).Pending, "a write at level All must return at the first failure")
		require.True(t, asError(t, err).Indeterminate())

		s.fault = map[string]error{"a": quorum.Permanent(errBoom), "b": quorum.Permanent(errBoom), "c": quorum.Permanent(errBoom)}
		s.delay = nil
		_, err = quorum.Write(t.Context(), c, abc, quorum.WriteOp{Call: s.writeOp().Call})
		require.ErrorIs(t, err, errBoom)
		require.NotErrorIs(t, err, quorum.ErrNoQuorum)
		require.NoError(t, quorum.Permanent(nil))
		synctest.Wait()
		closeAndCheck(t, c)
	})
}

func TestWriteOutlivesCallerDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newCluster()
		s.delay = map[string]time.Duration{"a": 1 * ms, "b": 20 * ms, "c": 30 * ms}
		c := newCoordinator(t, 3, 2, 2)
		ctx, cancel := context.WithTimeout(t.Context(), 5*ms)
		defer cancel()
		_, err := quorum.Write(ctx, c, abc, s.writeOp())
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.True(t, asError(t, err).Indeterminate())
		advance(50 * ms)
		require.Equal(t, []quorum.Receipt{{Acked: abc}}, s.done)
		before := len(s.called)
		_, err = quorum.Write(ctx, c, abc, s.writeOp())
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.False(t, asError(t, err).Indeterminate(), "a write that was never sent is not indeterminate")
		require.Len(t, s.called, before)
		require.Len(t, s.done, 1)
		closeAndCheck(t, c)
	})
}

// The caller may modify its receipt while the write continues in the background.
func TestReceiptOwnsFailures(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newCluster()
		s.delay["c"] = time.Second
		c := newCoordinator(t, 3, 3, 1, quorum.WithHealth(s.down("a")))
		receipt, err := quorum.Write(t.Context(), c, abc, s.writeOp())
		require.NoError(t, err)
		clear(receipt.Failed)
		closeAndCheck(t, c)
		require.Equal(t, []quorum.NodeError{{"a", quorum.ErrDown}}, s.done[0].Failed)
	})
}
