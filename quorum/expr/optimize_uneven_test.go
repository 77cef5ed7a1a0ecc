package expr_test

import (
	"math"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/quorum/expr"
	"github.com/stretchr/testify/require"
)

// unevenSystem returns a random system whose node capacities are centered on unit and span up to
// powers orders of magnitude. Latencies range from 1 µs to 1 s.
func unevenSystem(t *testing.T, rng *rand.Rand, powers, unit float64) *expr.System {
	e := randomExpr(rng, len(names), 3)
	capacity := map[string][2]float64{}
	latency := map[string]time.Duration{}
	power := func() float64 { return unit * math.Pow(10, powers*(rng.Float64()-.5)) }
	for _, name := range names {
		capacity[name] = [2]float64{power(), power()}
		latency[name] = time.Duration(math.Pow(10, 3+6*rng.Float64()))
	}
	return system(t, e.Expr, e.Dual(),
		expr.WithCapacity(func(name string) (read, write float64) { return capacity[name][0], capacity[name][1] }),
		expr.WithLatency(func(name string) time.Duration { return latency[name] }))
}

// Every objective must reach its lower bound even when node capacities differ widely, and the
// optimal load must not depend on the capacity unit. Optimize may fail only if capacities span more
// than six orders of magnitude.
func TestOptimizeUnevenCapacities(t *testing.T) {
	rejected := 0
	for seed := range testkit.Seeds(t, uint64(600)) {
		rng := rand.New(rand.NewPCG(seed, 9))
		powers := []float64{0, 3, 6, 10, 200}[seed%5]
		fr := []float64{0, 1, .5, 1e-9, rng.Float64()}[rng.IntN(5)]
		s := unevenSystem(t, rand.New(rand.NewPCG(seed, 1)), powers, 1)
		st, err := s.Optimize(fr)
		if err != nil {
			require.ErrorContains(t, err, "too uneven")
			require.Greater(t, powers, 6.0, "seed %d", seed)
			rejected++
			continue
		}
		load := st.Load(fr)
		require.Greater(t, load, 0.0)
		require.InEpsilon(t, load, st.LowerBound(), 1e-7, "seed %d", seed)
		for _, unit := range []float64{1e-9, 1e5} {
			again := unevenSystem(t, rand.New(rand.NewPCG(seed, 1)), powers, unit)
			other, err := again.Optimize(fr)
			require.NoError(t, err)
			require.InEpsilon(t, load, other.Load(fr)*unit, 1e-7, "seed %d", seed)
		}
		minLatency, err := s.Optimize(fr, expr.WithObjective(expr.MinLatency))
		require.NoError(t, err)
		require.InEpsilon(t, minLatency.Latency(fr).Seconds(), minLatency.LowerBound(), 1e-3, "seed %d: latencies are whole nanoseconds", seed)
		minNetwork, err := s.Optimize(fr, expr.WithObjective(expr.MinNetwork), expr.WithLoadLimit(2*load))
		require.NoError(t, err)
		require.InEpsilon(t, minNetwork.Network(fr), minNetwork.LowerBound(), 1e-6, "seed %d", seed)
		require.LessOrEqual(t, minNetwork.Load(fr), 2*load*(1+1e-7), "seed %d", seed)
	}
	t.Log(rejected, "systems rejected as too uneven")
	require.Less(t, rejected, 150)
}
