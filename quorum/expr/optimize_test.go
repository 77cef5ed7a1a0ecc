package expr_test

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/quorum/expr"
	"github.com/stretchr/testify/require"
)

func system(t testing.TB, reads, writes expr.Expr, opts ...expr.SystemOption) *expr.System {
	t.Helper()
	s, err := expr.NewSystem(reads, writes, opts...)
	require.NoError(t, err)
	return s
}

func dualSystem(t testing.TB, e expr.Expr, opts ...expr.SystemOption) *expr.System {
	return system(t, e, e.Dual(), opts...)
}

// checkStrategy verifies the invariants common to all strategies: Load equals the busiest node's
// load, every sampled set is a quorum, and the mean quorum size matches Network.
func checkStrategy(t testing.TB, s *expr.System, st *expr.Strategy, fr float64) {
	t.Helper()
	rng := rand.New(rand.NewPCG(1, 2))
	busiest := 0.0
	for _, name := range s.Nodes() {
		busiest = max(busiest, st.NodeLoad(name, fr))
	}
	require.Equal(t, busiest, st.Load(fr))
	require.InEpsilon(t, 1/busiest, st.Capacity(fr), 1e-12)
	size := 0.0
	const draws = 2000
	for range draws {
		for i, q := range [][]string{st.Read(rng), st.Write(rng)} {
			e, share := s.Reads(), fr
			if i == 1 {
				e, share = s.Writes(), 1-fr
			}
			require.True(t, e.Satisfied(q...), "%v is not a quorum of %v", q, e)
			size += share * float64(len(q)) / draws
		}
	}
	require.InDelta(t, st.Network(fr), size, .2)
}

func optimize(t testing.TB, s *expr.System, fr float64, opts ...expr.OptimizeOption) *expr.Strategy {
	t.Helper()
	st, err := s.Optimize(fr, opts...)
	require.NoError(t, err)
	checkStrategy(t, s, st, fr)
	return st
}

// TestKnownLoads compares optimal loads with their known exact values.
func TestKnownLoads(t *testing.T) {
	grid := func(rows, columns int) expr.Expr {
		out := make([][]string, rows)
		for i := range out {
			for j := range columns {
				out[i] = append(out[i], fmt.Sprint("n", i, "-", j))
			}
		}
		return expr.Grid(out...)
	}
	star, err := expr.Parse("leader*(f1 + f2 + f3)")
	require.NoError(t, err)
	hub, err := expr.Parse("hub*choose1(a,b,c,d) + a*b*c*d") // a wheel system, whose optimal load is 4/7
	require.NoError(t, err)
	for _, x := range []struct {
		e    expr.Expr
		fr   float64
		want float64
	}{
		{majorityOf(3), .5, 2. / 3},
		{majorityOf(5), .5, 3. / 5},
		{majorityOf(7), .1, 4. / 7},
		{majorityOf(9), 1, 5. / 9},
		{majorityOf(11), .5, 6. / 11},
		{majorityOf(13), .5, 7. / 13},
		{majorityOf(15), .5, 8. / 15},
		{grid(2, 2), .5, .5},
		{grid(2, 3), .5, 5. / 12},
		{grid(2, 3), 0, 1. / 3},
		{grid(2, 3), 1, .5},
		{grid(5, 5), .25, .2},
		{star, 1, 1},
		{star, .5, 7. / 12}, // half of the writes go to all three followers
		{hub, 1, 4. / 7},
		{hub, 0, 4. / 7},
		{expr.Any(nodes("a b c")...), 1, 1. / 3},
		{expr.All(nodes("a b c")...), 0, 1. / 3},
	} {
		st := optimize(t, dualSystem(t, x.e), x.fr)
		require.InDelta(t, x.want, st.Load(x.fr), 1e-9, "%v at %g", x.e, x.fr)
		require.InDelta(t, x.want, st.LowerBound(), 1e-8, "%v at %g", x.e, x.fr)
		require.LessOrEqual(t, st.LowerBound(), st.Load(x.fr)+1e-12)
	}
}

// For random systems, the strategy's load must equal its lower bound. That certifies optimality,
// because the dual prices behind the bound prove that no strategy has a lower load.
func TestOptimizeReachesLowerBound(t *testing.T) {
	rng := rand.New(rand.NewPCG(7, 8))
	for range testkit.Cases(t, testkit.Size(t, 40, 150)) {
		e := randomExpr(rng, len(names), 3)
		capacity := map[string][2]float64{}
		for _, name := range names {
			capacity[name] = [2]float64{1 + float64(rng.IntN(5)), 1 + float64(rng.IntN(5))}
		}
		s := dualSystem(t, e.Expr, expr.WithCapacity(func(name string) (float64, float64) { return capacity[name][0], capacity[name][1] }))
		fr := float64(rng.IntN(11)) / 10
		st := optimize(t, s, fr)
		require.InEpsilon(t, st.Load(fr), st.LowerBound(), 1e-8, "%v at %g", e, fr)
		mixed, err := s.Optimize(0, expr.WithReadFractions(map[float64]float64{fr: 3, .5: 1, 1: 0}))
		require.NoError(t, err)
		mean := .75*mixed.Load(fr) + .25*mixed.Load(.5)
		require.InEpsilon(t, mean, mixed.LowerBound(), 1e-8)
		require.GreaterOrEqual(t, mixed.Load(fr), st.Load(fr)-1e-9)
	}
}

func TestLatencyAndNetwork(t *testing.T) {
	latency := map[string]time.Duration{"a": 1, "b": 2, "c": 3, "d": 4, "e": 5}
	e := expr.Majority(nodes("a b c d e")...)
	s := system(t, e, e, expr.WithLatency(func(name string) time.Duration { return latency[name] * time.Millisecond }))
	st := optimize(t, s, .5, expr.WithObjective(expr.MinLatency))
	require.Equal(t, 3*time.Millisecond, st.Latency(.5).Round(time.Microsecond))
	require.InDelta(t, .003, st.LowerBound(), 1e-9)
	require.InDelta(t, 1, st.Load(.5), 1e-9, "the strategy must always use the three fastest nodes")

	limited := optimize(t, s, .5, expr.WithObjective(expr.MinLatency), expr.WithLoadLimit(.75))
	require.LessOrEqual(t, limited.Load(.5), .75+1e-9)
	require.Greater(t, limited.Latency(.5), st.Latency(.5))
	require.InDelta(t, limited.Latency(.5).Seconds(), limited.LowerBound(), 1e-8)

	rows := expr.Any(expr.All(nodes("a b c")...), expr.All(nodes("d e")...))
	net := optimize(t, dualSystem(t, rows), .5, expr.WithObjective(expr.MinNetwork))
	require.InDelta(t, 2, net.Network(.5), 1e-9)
	require.InDelta(t, 2, net.LowerBound(), 1e-9)
	_, err := s.Optimize(.5, expr.WithObjective(expr.MinNetwork), expr.WithLoadLimit(.5))
	require.ErrorContains(t, err, "load limit is 0.5, want at least 0.6")
}

func TestResilientStrategies(t *testing.T) {
	s := dualSystem(t, majorityOf(7))
	st := optimize(t, s, .5, expr.WithResilience(2))
	require.InDelta(t, 6./7, st.Load(.5), 1e-9)
	rng := rand.New(rand.NewPCG(1, 1))
	for range testkit.Cases(t, 50) {
		q := st.Read(rng)
		require.True(t, s.Reads().Satisfied(q[2:]...))
		require.True(t, s.Reads().Satisfied(append(slices.Clone(q[:1]), q[3:]...)...))
	}
	_, err := s.Optimize(.5, expr.WithResilience(4))
	require.ErrorContains(t, err, "if 4 of its nodes fail")
}

func TestOptimizeLargeMajority(t *testing.T) {
	testkit.NotUnderRace(t)
	s := dualSystem(t, majorityOf(63))
	start := time.Now()
	st := optimize(t, s, .5)
	require.InDelta(t, 32./63, st.Load(.5), 1e-9)
	require.InDelta(t, 32./63, st.LowerBound(), 1e-8)
	t.Log(time.Since(start))
	caps := dualSystem(t, majorityOf(63), expr.WithCapacity(func(name string) (float64, float64) {
		return float64(100 + len(name)*50), float64(50 + int(name[len(name)-1]))
	}))
	st = optimize(t, caps, .3)
	require.InEpsilon(t, st.Load(.3), st.LowerBound(), 1e-8)
}

func TestOptimizeInvalidArguments(t *testing.T) {
	s := dualSystem(t, majorityOf(3))
	for want, opts := range map[string][]expr.OptimizeOption{
		"objective is 9":            {expr.WithObjective(9)},
		"load limit is 0, want > 0": {expr.WithObjective(expr.MinNetwork), expr.WithLoadLimit(0)},
		"load limit is 0.9, but MinLoad takes no limit; use MinLatency or MinNetwork": {expr.WithLoadLimit(.9)},
		"resilience is -1, want 0 or more":                                            {expr.WithResilience(-1)},
		"resilience is 1, want 0 for MinLatency":                                      {expr.WithObjective(expr.MinLatency), expr.WithResilience(1)},
		"read fraction is 2, want 0 to 1":                                             {expr.WithReadFractions(map[float64]float64{2: 1})},
		"weight of read fraction 0.5 is -1":                                           {expr.WithReadFractions(map[float64]float64{.5: -1})},
		"read fraction weights sum to 0":                                              {expr.WithReadFractions(map[float64]float64{})},
	} {
		_, err := s.Optimize(.5, opts...)
		require.ErrorContains(t, err, want)
	}
	for _, fr := range []float64{-1, 1.1, math.NaN()} {
		_, err := s.Optimize(fr)
		require.ErrorContains(t, err, "read fraction is")
	}
	_, err := (*expr.System)(nil).Optimize(.5)
	require.Error(t, err)
	m := majorityOf(3)
	_, err = expr.NewSystem(m, m, expr.WithCapacity(func(string) (float64, float64) { return 0, 1 }))
	require.ErrorContains(t, err, `capacity of "n0" is 0 for reads and 1 for writes, want > 0`)
	_, err = expr.NewSystem(m, m, expr.WithLatency(func(string) time.Duration { return -1 }))
	require.ErrorContains(t, err, `latency of "n0" is -1ns`)
	var z *expr.Strategy
	require.Zero(t, z.Load(.5)+z.LowerBound()+z.Capacity(.5)+z.NodeLoad("a", .5)+z.Network(.5))
	require.Zero(t, z.Latency(.5))
	require.Empty(t, z.Read(nil))
	require.Empty(t, new(expr.Strategy).Write(nil))
}

// TestOptimizeCombinedOptions combines multiple read fractions, resilience and a load limit. Each
// objective must reach the lower bound derived from the dual prices.
func TestOptimizeCombinedOptions(t *testing.T) {
	solved := 0
	for seed := range testkit.Seeds(t, uint64(500)) {
		rng := rand.New(rand.NewPCG(seed, 77))
		s := unevenSystem(t, rand.New(rand.NewPCG(seed, 1)), float64(rng.IntN(7)), 1000)
		weights := map[float64]float64{}
		sum := 0.0
		for range 1 + rng.IntN(3) {
			weights[float64(rng.IntN(11))/10] = 1 + rng.Float64()
		}
		for _, w := range weights {
			sum += w
		}
		mean := func(of func(fr float64) float64) (m float64) {
			for fr, w := range weights {
				m += w / sum * of(fr)
			}
			return m
		}
		mix := expr.WithReadFractions(weights)
		f := rng.IntN(3)
		minLoad, err := s.Optimize(0, mix, expr.WithResilience(f))
		if err != nil {
			require.ErrorContains(t, err, "of its nodes fail", "seed %d", seed)
			continue
		}
		solved++
		require.InEpsilon(t, mean(minLoad.Load), minLoad.LowerBound(), 1e-6, "seed %d", seed)
		worst := 0.0
		for fr := range weights {
			worst = max(worst, minLoad.Load(fr))
		}
		limit := expr.WithLoadLimit(worst * (1 + rng.Float64()))
		minNetwork, err := s.Optimize(0, mix, expr.WithResilience(f), expr.WithObjective(expr.MinNetwork), limit)
		require.NoError(t, err, "seed %d", seed)
		require.InEpsilon(t, mean(minNetwork.Network), minNetwork.LowerBound(), 1e-6, "seed %d", seed)
		minLatency, err := s.Optimize(0, mix, expr.WithObjective(expr.MinLatency), limit)
		require.NoError(t, err, "seed %d", seed)
		require.InEpsilon(t, mean(func(fr float64) float64 { return minLatency.Latency(fr).Seconds() }), minLatency.LowerBound(), 2e-3, "seed %d", seed)
	}
	require.Greater(t, solved, 200)
}

// The lowest possible load must be accepted as a limit, even if it is computed with a rounding error
// or copied from an error message.
func TestLoadLimitAtMinimum(t *testing.T) {
	all := nodes("a b c d e f g h i j k")
	for n := 3; n <= len(all); n++ {
		majority := expr.Majority(all[:n]...)
		s := system(t, majority, majority)
		size := float64(n/2 + 1)
		lowest := size / float64(n)
		for _, readFraction := range []float64{0, .1, .5, .9, 1} {
			_, err := s.Optimize(readFraction, expr.WithObjective(expr.MinNetwork), expr.WithLoadLimit(lowest-1e-8))
			require.Error(t, err)
			var printed float64
			_, err = fmt.Sscanf(err.Error(), "expr: load limit is %g, want at least %g,", new(float64), &printed)
			require.NoError(t, err)
			for _, limit := range []float64{lowest, printed} {
				st := optimize(t, s, readFraction, expr.WithObjective(expr.MinNetwork), expr.WithLoadLimit(limit))
				require.InDelta(t, lowest, st.Load(readFraction), 1e-9)
				require.InDelta(t, size, st.LowerBound(), 1e-6)
			}
		}
	}
}
