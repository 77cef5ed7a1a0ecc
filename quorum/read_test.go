package quorum_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distkit/distkit/quorum"
	"github.com/distkit/distkit/quorum/expr"
	"github.com/stretchr/testify/require"
)

func TestReadReturnsAtQuorum(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newCluster()
		s.delay = map[string]time.Duration{"a": 5 * ms, "b": 50 * ms, "c": 2 * ms}
		s.value = map[string]int{"a": 1, "b": 2, "c": 3}
		c := newCoordinator(t, 3, 2, 2)
		start := time.Now()
		res, err := quorum.Read(t.Context(), c, abc, s.op())
		require.NoError(t, err)
		require.Equal(t, 5*ms, time.Since(start))
		require.Equal(t, quorum.Result[int]{Value: 3, Replies: []quorum.Reply[int]{
			{Target: quorum.Target{Node: "a", Owner: "a"}, Value: 1, Latency: 5 * ms},
			{Target: quorum.Target{Node: "c", Owner: "c"}, Value: 3, Latency: 2 * ms},
		}}, res)
		synctest.Wait()
		require.ErrorIs(t, s.lastErr["b"], context.Canceled)
		require.Equal(t, 5*ms, time.Since(start), "the straggler must be canceled immediately")
		require.Empty(t, s.discards, "a canceled call has no value to discard")
		closeAndCheck(t, c)
	})
}

func TestReadDiscardsUnusedValues(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newCluster()
		s.delay = map[string]time.Duration{"a": 1 * ms, "b": 2 * ms, "c": 3 * ms}
		s.value = map[string]int{"a": 1, "b": 2, "c": 3}
		s.ignoresCancel = map[string]bool{"c": true}
		c := newCoordinator(t, 3, 2, 2)
		_, err := quorum.Read(t.Context(), c, abc, s.op())
		require.NoError(t, err)
		require.Equal(t, 1, c.Stats().Background)
		advance(5 * ms)
		require.Equal(t, []int{3}, s.discards)
		require.EqualValues(t, 1, c.Stats().Late)

		s.fault["b"], s.fault["c"] = errBoom, errBoom
		_, err = quorum.Read(t.Context(), c, abc, s.op())
		require.ErrorIs(t, err, quorum.ErrNoQuorum)
		require.Equal(t, []int{3, 1}, s.discards, "a failed read must discard the values it received")
		closeAndCheck(t, c)
	})
}

func TestReadErrors(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newCluster()
		s.delay = map[string]time.Duration{"a": 1 * ms, "b": 2 * ms, "c": 30 * ms}
		s.fault = map[string]error{"a": errBoom, "b": errBoom}
		c := newCoordinator(t, 3, 2, 2)
		start := time.Now()
		_, err := quorum.Read(t.Context(), c, abc, s.op())
		require.Equal(t, 2*ms, time.Since(start), "the read must return at the second failure")
		require.ErrorIs(t, err, quorum.ErrNoQuorum)
		require.ErrorIs(t, err, errBoom)
		require.NotErrorIs(t, err, quorum.ErrUnavailable)
		e := asError(t, err)
		require.Equal(t, []quorum.NodeError{{"a", errBoom}, {"b", errBoom}}, e.Failed)
		require.Equal(t, []string{"c"}, e.Pending)
		require.Empty(t, e.Acked)
		require.False(t, e.Indeterminate(), "reads are never indeterminate")
		require.EqualError(t, err, "quorum: read: no quorum; failed a: boom, b: boom; pending c")

		s.fault = map[string]error{"b": quorum.Permanent(errBoom)}
		_, err = quorum.Read(t.Context(), c, abc, s.op())
		require.ErrorIs(t, err, errBoom)
		require.NotErrorIs(t, err, quorum.ErrNoQuorum)
		require.EqualError(t, err, "quorum: read: boom; answered a; failed b: boom; pending c")

		s.fault = nil
		s.delay["b"] = time.Second
		why := errors.New("user left")
		ctx, cancel := context.WithTimeoutCause(t.Context(), 10*ms, why)
		defer cancel()
		_, err = quorum.Read(ctx, c, abc, s.op())
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.ErrorIs(t, err, why)
		require.Equal(t, []string{"a"}, asError(t, err).Acked)
		require.EqualError(t, err, "quorum: read: context deadline exceeded (user left); answered a; pending b, c")
		_, err = quorum.Read(ctx, c, abc, s.op())
		require.ErrorIs(t, err, why)
		require.Empty(t, asError(t, err).Pending, "no calls may be sent after the deadline")
		synctest.Wait()
		closeAndCheck(t, c)
	})
}

func TestReadUnavailable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newCluster()
		c := newCoordinator(t, 3, 2, 2, quorum.WithHealth(s.down("a", "c")))
		_, err := quorum.Read(t.Context(), c, abc, s.op())
		require.ErrorIs(t, err, quorum.ErrUnavailable)
		require.ErrorIs(t, err, quorum.ErrDown)
		require.Equal(t, []quorum.NodeError{{"a", quorum.ErrDown}, {"c", quorum.ErrDown}}, asError(t, err).Failed)
		_, err = quorum.Read(t.Context(), c, abc[:2], s.op())
		require.ErrorIs(t, err, quorum.ErrUnavailable)
		require.ErrorContains(t, err, "preference list has 2 nodes, want 3")
		one, err := c.With(quorum.WithReadLevel(quorum.One()), quorum.WithHealth(s.down("a", "b", "c")))
		require.NoError(t, err)
		_, err = quorum.Read(t.Context(), one, abc, s.op())
		require.ErrorIs(t, err, quorum.ErrUnavailable)
		_, err = quorum.Read(t.Context(), one, abc[:2], s.op())
		require.ErrorIs(t, err, quorum.ErrUnavailable)
		require.Empty(t, s.called)
		require.EqualValues(t, 4, c.Stats().Unmet)
		closeAndCheck(t, c)
	})
}

func TestInvalidOperationArguments(t *testing.T) {
	s := newCluster()
	c := newCoordinator(t, 3, 2, 1)
	for _, c := range []*quorum.Coordinator{c, derive(t, c, quorum.WithReadLevel(quorum.One()))} {
		_, err := quorum.Read(t.Context(), c, []string{"a", "b", "a"}, s.op())
		require.EqualError(t, err, `quorum: node "a" is listed twice`)
		_, err = quorum.Read(t.Context(), c, abc, quorum.Op[int]{})
		require.EqualError(t, err, "quorum: Op.Call must not be nil")
	}
	_, err := quorum.Write(t.Context(), c, []string{"a", "b", "b"}, s.writeOp())
	require.EqualError(t, err, `quorum: node "b" is listed twice`)
	_, err = quorum.Write(t.Context(), c, abc, quorum.WriteOp{})
	require.EqualError(t, err, "quorum: WriteOp.Call must not be nil")
	_, err = quorum.Read(t.Context(), derive(t, c, quorum.WithRepair(quorum.RepairAsync)), abc, quorum.Op[int]{Call: s.serve})
	require.EqualError(t, err, "quorum: WithRepair requires Op.Merge, Op.Same and Op.Repair")
	require.Empty(t, s.called)
	many := make([]string, 20)
	for i := range many {
		many[i] = string(rune('a' + i))
	}
	many[19] = "a"
	_, err = quorum.Read(t.Context(), newCoordinator(t, 20, 2, 2), many, s.op())
	require.EqualError(t, err, `quorum: node "a" is listed twice`)
	closeAndCheck(t, c)
}

// byNode returns the errors for the named nodes, in the given order.
func byNode(errs []quorum.NodeError, names ...string) []quorum.NodeError {
	var out []quorum.NodeError
	for _, name := range names {
		for _, e := range errs {
			if e.Node == name {
				out = append(out, e)
			}
		}
	}
	return out
}

func derive(t *testing.T, c *quorum.Coordinator, opts ...quorum.Option) *quorum.Coordinator {
	t.Helper()
	v, err := c.With(opts...)
	require.NoError(t, err)
	return v
}

func TestReplicaCallPanicOrGoexit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCoordinator(t, 3, 2, 2, quorum.WithSloppy(1))
		op := quorum.Op[int]{Merge: keepFirst[int], Call: func(_ context.Context, t quorum.Target) (int, error) {
			switch t.Node {
			case "a":
				panic("ouch")
			case "b":
				exit()
			}
			return 7, nil
		}}
		res, err := quorum.Read(t.Context(), c, []string{"a", "b", "c", "d"}, op)
		require.NoError(t, err)
		require.Equal(t, 7, res.Value)
		require.Len(t, res.Failed, 2)
		require.ErrorContains(t, byNode(res.Failed, "a")[0], "call panicked: ouch\n")
		require.ErrorContains(t, byNode(res.Failed, "b")[0], "called runtime.Goexit")
		_, err = quorum.Read(t.Context(), derive(t, c, quorum.WithReadLevel(quorum.One()), quorum.WithSloppy(0)), []string{"a", "c", "d"}, op)
		require.NoError(t, err)
		synctest.Wait()
		closeAndCheck(t, c)
	})
}

// Without Merge, a read must fail or return a reply that meets the level by itself. Only replica c is
// in the local zone and up to date, and it responds last.
func TestReadWithoutMerge(t *testing.T) {
	zones := quorum.WithZones(func(node string) string { return map[string]string{"a": "far", "b": "far", "c": "here"}[node] })
	level := quorum.WithReadLevel
	system := func(reads, writes string) quorum.Option {
		r, err := expr.Parse(reads)
		require.NoError(t, err)
		w, err := expr.Parse(writes)
		require.NoError(t, err)
		s, err := expr.NewSystem(r, w)
		require.NoError(t, err)
		return quorum.WithSystem(s)
	}
	const rejected = 0
	for name, tc := range map[string]struct {
		opts []quorum.Option
		want int
	}{
		"R = 2":            {nil, rejected},
		"All":              {[]quorum.Option{level(quorum.All())}, rejected},
		"each zone":        {[]quorum.Option{level(quorum.EachZone(quorum.One()))}, rejected},
		"two zones":        {[]quorum.Option{level(quorum.SomeZones(2, quorum.One()))}, rejected},
		"two owners":       {[]quorum.Option{level(quorum.One()), quorum.WithPrimaries(2, 0)}, rejected},
		"leader or others": {[]quorum.Option{system("c + a*b", "c*(a + b)")}, rejected},
		"ONE":              {[]quorum.Option{level(quorum.One())}, 1},
		"one owner":        {[]quorum.Option{level(quorum.One()), quorum.WithPrimaries(1, 0)}, 1},
		"any zone":         {[]quorum.Option{level(quorum.SomeZones(1, quorum.One()))}, 1},
		"read any node":    {[]quorum.Option{system("a + b + c", "a*b*c")}, 1},
		"LOCAL_ONE":        {[]quorum.Option{level(quorum.InZone("here", quorum.One()))}, 3},
		"read the leader":  {[]quorum.Option{system("c", "c*(a + b)")}, 3},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newCluster()
				s.value = map[string]int{"a": 1, "b": 2, "c": 3}
				s.delay = map[string]time.Duration{"a": ms, "b": 2 * ms, "c": 3 * ms}
				c := derive(t, newCoordinator(t, 3, 2, 2, zones), tc.opts...)
				res, err := quorum.Read(t.Context(), c, abc, quorum.Op[int]{Call: s.serve})
				closeAndCheck(t, c)
				if tc.want == rejected {
					require.ErrorContains(t, err, "Op.Merge must not be nil")
					require.Empty(t, s.targets())
				} else {
					require.NoError(t, err)
					require.Equal(t, tc.want, res.Value)
				}
			})
		})
	}
}
