package quorum_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/distkit/distkit/quorum"
	"github.com/distkit/distkit/quorum/expr"
	"github.com/stretchr/testify/require"
)

func parseSystem(t *testing.T, reads, writes string) *expr.System {
	t.Helper()
	r, err := expr.Parse(reads)
	require.NoError(t, err)
	w, err := expr.Parse(writes)
	require.NoError(t, err)
	s, err := expr.NewSystem(r, w)
	require.NoError(t, err)
	return s
}

func zoneOf(node string) string { return node[:1] }

func TestNewInvalidConfig(t *testing.T) {
	zones := quorum.WithZones(zoneOf)
	grid := parseSystem(t, "a*b + c*d", "(a+b)*(c+d)")
	for want, opts := range map[string][]quorum.Option{
		"level is the zero Level":                                                  {quorum.WithReadLevel(quorum.Level{})},
		"level Count(0) is out of range for 3 replicas, want 1 to 3":               {quorum.WithReadLevel(quorum.Count(0))},
		"level Count(4) is out of range for 3 replicas, want 1 to 3":               {quorum.WithWriteLevel(quorum.Count(4))},
		"level EachZone(Majority()) requires WithZones":                            {quorum.WithWriteLevel(quorum.EachZone(quorum.Majority()))},
		`level InZone("", All()) has an empty zone name`:                           {zones, quorum.WithReadLevel(quorum.InZone("", quorum.All()))},
		"SomeZones(0, Count(1)) is out of range for 3 replicas, want 1 to 3 zones": {zones, quorum.WithReadLevel(quorum.SomeZones(0, quorum.One()))},
		"EachZone(Level{}) has an invalid per-zone level":                          {zones, quorum.WithReadLevel(quorum.EachZone(quorum.InZone("z", quorum.One())))},
		"EachZone(Level{}) has an invalid per-zone level, want":                    {zones, quorum.WithReadLevel(quorum.EachZone(quorum.Level{}))},
		"WithZones function must not be nil":                                       {quorum.WithZones(nil)},
		"WithHealth function must not be nil":                                      {quorum.WithHealth(nil)},
		"WithObserver function must not be nil":                                    {quorum.WithObserver(nil)},
		"number of fallbacks is -1, want 0 or more":                                {quorum.WithSloppy(-1)},
		"primary counts are 4 and 0, want 0 to n = 3":                              {quorum.WithPrimaries(4, 0)},
		"primary counts are 0 and -1":                                              {quorum.WithPrimaries(0, -1)},
		"repair mode is 3":                                                         {quorum.WithRepair(3)},
		"background call limit is -1":                                              {quorum.WithMaxBackground(-1)},
		"straggler timeout is 0s, want > 0":                                        {quorum.WithStragglerTimeout(0)},
		"system is nil or zero":                                                    {quorum.WithSystem(nil)},
		"system is nil or zero; use expr.NewSystem":                                {quorum.WithSystem(&expr.System{})},
		"WithSystem cannot be combined with WithReadLevel":                         {quorum.WithSystem(grid), quorum.WithReadLevel(quorum.One())},
		"n is 3 but the system has 4 nodes":                                        {quorum.WithSystem(grid)},
	} {
		_, err := quorum.New(3, 2, 2, opts...)
		require.ErrorContains(t, err, want)
	}
	for want, nrw := range map[string][3]int{
		"n is 0, want 1 to 64":    {0, 1, 1},
		"n is 65, want 1 to 64":   {65, 1, 1},
		"r is 0, want 1 to n = 3": {3, 0, 1},
		"r is 4, want 1 to n = 3": {3, 4, 1},
		"w is 0, want 1 to n = 3": {3, 1, 0},
		"w is 4, want 1 to n = 3": {3, 1, 4},
	} {
		_, err := quorum.New(nrw[0], nrw[1], nrw[2])
		require.ErrorContains(t, err, want)
	}
	c := newCoordinator(t, 3, 2, 2)
	_, err := c.With(quorum.WithMaxBackground(5))
	require.ErrorContains(t, err, "WithMaxBackground does not apply to With")
	_, err = derive(t, c, quorum.WithSystem(grid)).With(quorum.WithReadLevel(quorum.One()))
	require.ErrorContains(t, err, "WithSystem cannot be combined with WithReadLevel")
	_, err = c.With(quorum.WithReadLevel(quorum.Level{}))
	require.ErrorContains(t, err, "zero Level")
}

func TestZeroCoordinator(t *testing.T) {
	for _, c := range []*quorum.Coordinator{nil, {}} {
		require.False(t, c.Strict())
		require.Equal(t, quorum.Stats{}, c.Stats())
		require.NoError(t, c.Close(t.Context()))
		_, err := c.With()
		require.ErrorContains(t, err, "With called on a zero Coordinator; use New")
		require.PanicsWithValue(t, "quorum: Read called on a zero Coordinator; use New", func() {
			_, _ = quorum.Read(t.Context(), c, abc, newCluster().op())
		})
		require.PanicsWithValue(t, "quorum: Write called on a zero Coordinator; use New", func() {
			_, _ = quorum.Write(t.Context(), c, abc, newCluster().writeOp())
		})
		require.PanicsWithValue(t, "quorum: WriteBatch called on a zero Coordinator; use New", func() {
			quorum.WriteBatch(t.Context(), c, 1, roundRobinOwners(3, 3), newBatchCluster().call)
		})
	}
}

func TestZoneLevels(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newCluster()
		prefs := []string{"a1", "b1", "c1", "a2", "b2", "c2"}
		for i, node := range prefs {
			s.delay[node] = time.Duration(i+1) * ms
		}
		c := newCoordinator(t, 6, 1, 1, quorum.WithZones(zoneOf))
		for _, x := range []struct {
			level quorum.Level
			want  time.Duration
		}{
			{quorum.One(), 1 * ms},
			{quorum.Majority(), 4 * ms},
			{quorum.All(), 6 * ms},
			{quorum.InZone("b", quorum.One()), 2 * ms},
			{quorum.InZone("b", quorum.Majority()), 5 * ms},
			{quorum.EachZone(quorum.One()), 3 * ms},
			{quorum.EachZone(quorum.Majority()), 6 * ms},
			{quorum.SomeZones(2, quorum.One()), 2 * ms},
			{quorum.SomeZones(2, quorum.All()), 5 * ms},
		} {
			start := time.Now()
			_, err := quorum.Write(t.Context(), derive(t, c, quorum.WithWriteLevel(x.level)), prefs, s.writeOp())
			require.NoError(t, err)
			require.Equal(t, x.want, time.Since(start), "%v", x.level)
			advance(10 * ms)
		}
		s.fault["a1"] = errBoom
		_, err := quorum.Write(t.Context(), derive(t, c, quorum.WithWriteLevel(quorum.EachZone(quorum.All()))), prefs, quorum.WriteOp{Call: s.writeOp().Call})
		require.ErrorIs(t, err, quorum.ErrNoQuorum)
		require.Len(t, asError(t, err).Pending, 5, "the write must return at the first failure")
		before := len(s.called)
		for _, level := range []quorum.Level{quorum.InZone("x", quorum.One()), quorum.SomeZones(4, quorum.One()), quorum.InZone("a", quorum.Count(3))} {
			_, err = quorum.Write(t.Context(), derive(t, c, quorum.WithWriteLevel(level)), prefs, s.writeOp())
			require.ErrorIs(t, err, quorum.ErrUnavailable)
		}
		advance(10 * ms)
		require.Len(t, s.called, before)
		nowhere := derive(t, c, quorum.WithZones(func(string) string { return "" }), quorum.WithWriteLevel(quorum.EachZone(quorum.One())))
		_, err = quorum.Write(t.Context(), nowhere, prefs, s.writeOp())
		require.EqualError(t, err, `quorum: node "a1" has no zone`)
		closeAndCheck(t, c)
	})
}

func TestCustomQuorumSystem(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newCluster()
		for i, node := range []string{"d", "c", "b", "a"} { // d responds first
			s.delay[node] = time.Duration(i+1) * ms
		}
		c := newCoordinator(t, 4, 1, 1, quorum.WithSystem(parseSystem(t, "a*b + c*d", "(a+b)*(c+d)")))
		prefs := []string{"b", "d", "a", "c"}
		start := time.Now()
		res, err := quorum.Read(t.Context(), c, prefs, s.op())
		require.NoError(t, err)
		require.Equal(t, 2*ms, time.Since(start))
		require.Equal(t, []string{"d", "c"}, []string{res.Replies[0].Target.Node, res.Replies[1].Target.Node}, "replies must be in preference order")
		start = time.Now()
		receipt, err := quorum.Write(t.Context(), c, prefs, s.writeOp())
		require.NoError(t, err)
		require.Equal(t, 3*ms, time.Since(start))
		require.Equal(t, []string{"b", "d", "c"}, receipt.Acked)

		s.fault = map[string]error{"d": errBoom, "a": errBoom}
		start = time.Now()
		_, err = quorum.Read(t.Context(), c, prefs, s.op())
		require.ErrorIs(t, err, quorum.ErrNoQuorum)
		require.Equal(t, 4*ms, time.Since(start))
		for _, bad := range [][]string{{"a", "b", "c", "x"}, {"x", "a", "b", "c", "d"}} {
			before := len(s.called)
			_, err = quorum.Read(t.Context(), c, bad, s.op())
			require.EqualError(t, err, `quorum: node "x" is not in the system`)
			require.Len(t, s.called, before)
		}
		advance(10 * ms)
		closeAndCheck(t, c)
	})
}

func TestJointWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newCluster()
		s.delay = map[string]time.Duration{"a": 1 * ms, "b": 2 * ms, "c": 9 * ms, "d": 5 * ms}
		c := newCoordinator(t, 3, 2, 2)
		joint := derive(t, c, quorum.WithSystem(parseSystem(t, "majority(a,b,c)", "majority(a,b,c)*majority(b,c,d)")))
		start := time.Now()
		receipt, err := quorum.Write(t.Context(), joint, []string{"a", "b", "c", "d"}, s.writeOp())
		require.NoError(t, err)
		require.Equal(t, 5*ms, time.Since(start))
		require.Equal(t, []string{"a", "b", "d"}, receipt.Acked)
		_, err = quorum.Write(t.Context(), joint, abc, s.writeOp())
		require.ErrorIs(t, err, quorum.ErrUnavailable)
		advance(10 * ms)
		closeAndCheck(t, c)
		require.EqualValues(t, 2, c.Stats().Writes, "derived coordinators must share stats")
	})
}

func TestNilOptions(t *testing.T) {
	_, err := quorum.New(3, 2, 2, quorum.WithSloppy(1), nil)
	require.EqualError(t, err, "quorum: option 1 of New is nil")
	c, err := quorum.New(3, 2, 2)
	require.NoError(t, err)
	_, err = c.With(nil)
	require.EqualError(t, err, "quorum: option 0 of With is nil")
}
