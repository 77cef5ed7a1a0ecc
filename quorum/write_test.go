package quorum_test

import (
	"context"
	"runtime"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distkit/distkit/quorum"
	"github.com/stretchr/testify/assert"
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
		require.Len(t, s.done, 2)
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

// Done runs once per Write with Write's error, whether or not anything was sent.
func TestDoneOnEveryPath(t *testing.T) {
	type input struct {
		ctx   context.Context
		c     *quorum.Coordinator
		prefs []string
		op    quorum.WriteOp
	}
	for name, x := range map[string]struct {
		prepare func(t *testing.T, s *cluster, in *input)
		wantErr string
		calls   int
	}{
		"success": {func(*testing.T, *cluster, *input) {}, "", 3},
		"failed replicas": {func(_ *testing.T, s *cluster, _ *input) {
			s.fault["a"], s.fault["b"] = errBoom, errBoom
		}, "boom", 3},
		"deadline while in flight": {func(t *testing.T, s *cluster, in *input) {
			s.delay["b"] = time.Second
			ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
			t.Cleanup(cancel)
			in.ctx = ctx
		}, "deadline exceeded", 3},
		"canceled beforehand": {func(t *testing.T, _ *cluster, in *input) {
			ctx, cancel := context.WithCancel(t.Context())
			cancel()
			in.ctx = ctx
		}, "canceled", 0},
		"owners down": {func(t *testing.T, s *cluster, in *input) {
			in.c = newCoordinator(t, 3, 2, 2, quorum.WithHealth(s.down("a", "b")))
		}, "down", 0},
		"closed": {func(t *testing.T, _ *cluster, in *input) {
			require.NoError(t, in.c.Close(t.Context()))
		}, "closed", 0},
		"too few nodes": {func(_ *testing.T, _ *cluster, in *input) { in.prefs = abc[:1] }, "quorum:", 0},
		"nil Call":      {func(_ *testing.T, _ *cluster, in *input) { in.op.Call = nil }, "must not be nil", 0},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newCluster()
				s.delay["c"] = time.Second
				in := input{t.Context(), newCoordinator(t, 3, 2, 2), abc, s.writeOp()}
				x.prepare(t, s, &in)
				done := make(chan error, 2)
				in.op.Done = func(r quorum.Receipt, err error) {
					assert.Empty(t, r.Pending)
					done <- err
				}
				_, err := quorum.Write(in.ctx, in.c, in.prefs, in.op)
				if x.wantErr == "" {
					require.NoError(t, err)
				} else {
					require.ErrorContains(t, err, x.wantErr)
				}
				require.NoError(t, in.c.Close(t.Context()))
				require.Len(t, s.called, x.calls)
				require.Len(t, done, 1)
				require.Equal(t, err, <-done)
			})
		})
	}
}

// A server that caps its writes in flight must get back the slots of clients that have hung up. A reused write
// must not pass on an earlier write's error.
func TestDoneReleasesSlot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCoordinator(t, 3, 2, 2)
		hungUp, cancel := context.WithCancel(t.Context())
		cancel()
		var inFlight, failed atomic.Int64
		for i := range 300 {
			ctx := []context.Context{t.Context(), hungUp, t.Context()}[i%3]
			reply := []error{nil, nil, errBoom}[i%3]
			inFlight.Add(1)
			_, _ = quorum.Write(ctx, c, abc, quorum.WriteOp{
				Call: func(context.Context, quorum.Target) error { return reply },
				Done: func(_ quorum.Receipt, err error) {
					inFlight.Add(-1)
					if err != nil {
						failed.Add(1)
					}
				},
			})
		}
		closeAndCheck(t, c)
		require.Zero(t, inFlight.Load())
		require.EqualValues(t, 200, failed.Load())
	})
}
