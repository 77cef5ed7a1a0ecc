package hll_test

import (
	"flag"
	"fmt"
	"math"
	"math/bits"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/distkit/distkit/hll"
	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/internal/hash64"
	"github.com/stretchr/testify/require"
)

// counter is the subset of sketch methods needed to measure estimation error.
type counter interface {
	AddHash(h uint64) bool
	Estimate() uint64
}

var exhaustive = flag.Bool("exhaustive", false, "run the full number of accuracy trials (takes several minutes)")

// numTrials returns the number of trials to run per data point: full with -exhaustive, quick if
// testkit.Long is true, and otherwise 25% of quick but at least 50. It returns fewer in slow
// builds, since the race detector makes each trial about ten times slower. The tolerances are
// designed for full, and widen as the number of trials shrinks.
func numTrials(t *testing.T, quick, full int) int {
	switch {
	case *exhaustive:
		return full
	case testkit.Slow():
		return (quick + 4) / 5
	}
	return testkit.Size(t, max(50, quick/4), quick)
}

// errorsAt returns a matrix whose element [i][j] is the relative error of trial j after points[i]
// keys. The points must be in ascending order.
func errorsAt(points []float64, trials int, newSketch func() counter) [][]float64 {
	out := newMatrix(len(points), trials)
	for trial := range trials {
		c, rng, n := newSketch(), rand.New(rand.NewPCG(uint64(trial), 21)), 0.0
		for i, point := range points {
			for ; n < point; n++ {
				c.AddHash(rng.Uint64())
			}
			out[i][trial] = float64(c.Estimate())/point - 1
		}
	}
	return out
}

func newMatrix(n, m int) [][]float64 {
	out := make([][]float64, n)
	for i := range out {
		out[i] = make([]float64, m)
	}
	return out
}

func biasAndRMSE(errs []float64) (bias, rmse float64) {
	for _, e := range errs {
		bias += e
		rmse += e * e
	}
	n := float64(len(errs))
	return bias / n, math.Sqrt(rmse / n)
}

// checkErrorBand checks that the bias and RMSE match the theoretical relative error, with
// tolerances that are exceeded by chance about once in 10,000 checks. From 20*m keys upward it also
// rejects an RMSE that is too low, because no correct sketch can be that accurate.
func checkErrorBand(t *testing.T, points []float64, m, relative float64, errs [][]float64) {
	t.Helper()
	for i, n := range points {
		trials := float64(len(errs[i]))
		bias, rmse := biasAndRMSE(errs[i])
		slack := 4 / math.Sqrt(2*trials)
		rounding := 0.5 / n
		t.Logf("n=%-8.3g bias %+.3f, error %.3f of %.3g %%", n, bias/relative, rmse/relative, 100*relative)
		require.LessOrEqual(t, rmse, relative*(1+slack)+rounding, "n=%g", n)
		require.LessOrEqual(t, math.Abs(bias), 4*relative/math.Sqrt(trials)+rounding, "n=%g", n)
		if n >= 20*m {
			require.GreaterOrEqual(t, rmse, relative*(1-slack), "n=%g", n)
		}
	}
}

// samplePoints returns the cardinalities at which to test a sketch with m registers.
func samplePoints(m float64) []float64 {
	ps := []float64{1, 2, 10, 100, 1000, m, 2 * m, 3 * m, 5 * m, 10 * m, 50 * m}
	if *exhaustive || m <= 512 {
		ps = append(ps, 250*m)
	}
	slices.Sort(ps)
	return ps
}

func TestSketchErrorMatchesTheory(t *testing.T) {
	testkit.SkipIfShortOrInstrumented(t)
	const p, m = 11, 1 << 11
	for name, c := range map[string]struct {
		relative float64
		opts     []hll.Option
	}{
		"sparse first":            {1.0390 / math.Sqrt(m), nil},
		"dense":                   {1.0390 / math.Sqrt(m), []hll.Option{hll.WithDense()}},
		"martingale":              {0.8326 / math.Sqrt(m), []hll.Option{hll.WithMartingale()}},
		"martingale, dense first": {0.8326 / math.Sqrt(m), []hll.Option{hll.WithMartingale(), hll.WithDense()}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			require.InEpsilon(t, c.relative, must(hll.New(p, c.opts...)).RelativeError(), 1e-3)
			checkErrorBand(t, samplePoints(m), m, c.relative, errorsAt(samplePoints(m), numTrials(t, 200, 400), func() counter { return must(hll.New(p, c.opts...)) }))
		})
	}
}

func TestExaLogLogErrorMatchesTheory(t *testing.T) {
	testkit.SkipIfShortOrInstrumented(t)
	const p, m = 9, 1 << 9
	for name, c := range map[string]struct {
		relative float64
		opts     []hll.Option
	}{
		"sparse first":            {.3437584 / math.Sqrt(m), nil},
		"dense":                   {.3437584 / math.Sqrt(m), []hll.Option{hll.WithDense()}},
		"martingale":              {.3062655 / math.Sqrt(m), []hll.Option{hll.WithMartingale()}},
		"martingale, dense first": {.3062655 / math.Sqrt(m), []hll.Option{hll.WithMartingale(), hll.WithDense()}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			require.InEpsilon(t, c.relative, must(hll.NewExaLogLog(p, c.opts...)).RelativeError(), 1e-3)
			checkErrorBand(t, samplePoints(m), m, c.relative, errorsAt(samplePoints(m), numTrials(t, 100, 400), func() counter { return must(hll.NewExaLogLog(p, c.opts...)) }))
		})
	}
}

// hugeSetSizes lists cardinalities that are too large to reach by adding keys. Tests instead sample
// the registers directly, modeling key arrivals as a Poisson process.
var hugeSetSizes = []float64{1e9, 1e12, 1e15, 1e17, 1e18, 1e19}

// randomRegisterCounts returns a histogram of the register values of a simulated Sketch with n
// keys.
func randomRegisterCounts(rng *rand.Rand, p int, n float64) []uint32 {
	q, m := 64-p, float64(uint64(1)<<p)
	counts := make([]uint32, q+2)
	for range 1 << p {
		k := math.Ceil(math.Log2(n / m / rng.ExpFloat64()))
		counts[int(min(max(k, 0), float64(q+1)))]++
	}
	return counts
}

func TestSketchErrorWithHugeSets(t *testing.T) {
	p, trials := 8, numTrials(t, 2000, 10_000)
	if *exhaustive {
		p = 11
	}
	m := math.Pow(2, float64(p))
	rng := rand.New(rand.NewPCG(22, 23))
	relative := 1.0390 / math.Sqrt(m)
	for _, n := range append([]float64{250 * m}, hugeSetSizes...) {
		errs := make([]float64, trials)
		for i := range errs {
			errs[i] = hll.RawEstimate(uint8(p), randomRegisterCounts(rng, p, n))/n - 1
		}
		bias, rmse := biasAndRMSE(errs)
		t.Logf("n=%-8.3g bias %+.3f, error %.3f of %.3g %%", n, bias/relative, rmse/relative, 100*relative)
		estimatorBias := 0.0 // the estimator has a bias of about 1/m, which is measurable at p = 8
		if !*exhaustive {
			estimatorBias = 1.2 / m
		}
		require.LessOrEqual(t, math.Abs(bias), 4*relative/math.Sqrt(float64(trials))+estimatorBias, "n=%g", n)
		require.InEpsilon(t, relative, rmse, 3/math.Sqrt(float64(trials)), "n=%g", n) // 4.2 standard deviations
	}
}

// randomExaLogLog returns a simulated ExaLogLog with n keys.
func randomExaLogLog(rng *rand.Rand, p int, n float64) *hll.ExaLogLog {
	const t, d = 2, 24
	regs, levels := make([]uint32, 1<<p), 64-t-p
	var seen [64 << t]float64 // probability that each value has occurred
	for k := 1; k <= (levels+1)<<t; k++ {
		seen[k] = -math.Expm1(-n * math.Pow(2, -float64(p+t+min((k-1)>>t+1, levels))))
	}
	for i := range regs {
		u := (levels + 1) << t
		for u > 0 && rng.Float64() >= seen[u] {
			u--
		}
		regs[i] = uint32(u) << d
		for k := max(u-d, 0); k < u; k++ {
			if k == 0 || rng.Float64() < seen[k] {
				regs[i] |= 1 << (d - u + k)
			}
		}
	}
	return hll.ExaFromRegisters(regs, uint8(p))
}

func TestExaLogLogErrorWithHugeSets(t *testing.T) {
	p, trials := 6, numTrials(t, 400, 4000)
	if *exhaustive {
		p = 9
	}
	rng := rand.New(rand.NewPCG(24, 25))
	m := math.Pow(2, float64(p))
	relative := .3437584 / math.Sqrt(m)
	ns := hugeSetSizes
	errs := newMatrix(len(ns), trials)
	for i, n := range ns {
		for trial := range trials {
			errs[i][trial] = float64(randomExaLogLog(rng, p, n).Estimate())/n - 1
		}
	}
	checkErrorBand(t, ns, m, relative, errs)
}

// Estimates must stay accurate when all hashes belong to one shard and therefore share some of
// their bits.
func TestEstimateWithShardedHashes(t *testing.T) {
	const n = 100_000
	shards := map[string]func(h uint64) bool{
		"1 of 64 by high bits":     func(h uint64) bool { return h>>58 == 17 },
		"1 of 64 by low bits":      func(h uint64) bool { return h&63 == 17 },
		"an arc of a ring":         func(h uint64) bool { return h>>60 == 9 },
		"by multiply and shift":    func(h uint64) bool { return hash64.Reduce(h, 100) == 42 },
		"100 small arcs":           func(h uint64) bool { return h>>54%100 == 7 },
		"modulo 1000":              func(h uint64) bool { return h%1000 == 3 },
		"even positions of a ring": func(h uint64) bool { return bits.OnesCount64(h>>56)%2 == 0 },
	}
	for name, inShard := range shards {
		var hashes []uint64
		for i := uint64(0); len(hashes) < n/20; i++ {
			if h := hash64.Integer(i); inShard(h) {
				hashes = append(hashes, h)
			}
		}
		for _, c := range allSketchTypes(14) {
			for _, h := range hashes {
				c.AddHash(h)
			}
			require.InEpsilon(t, n/20, c.Estimate(), 5*c.RelativeError(), name)
		}
	}
}

// Estimates must stay accurate when integer IDs are passed to AddHash without being hashed.
func TestEstimateWithUnhashedIntegers(t *testing.T) {
	testkit.SkipIfShortOrInstrumented(t)
	const n = 100_000
	for name, id := range map[string]func(i uint64) uint64{
		"i":              func(i uint64) uint64 { return i },
		"i<<32":          func(i uint64) uint64 { return i << 32 },
		"i<<47":          func(i uint64) uint64 { return i << 47 },
		"1000 i":         func(i uint64) uint64 { return 1000 * i },
		"reversed":       bits.Reverse64,
		"bytes reversed": bits.ReverseBytes64,
		"-i":             func(i uint64) uint64 { return -i },
	} {
		for _, c := range allSketchTypes(12) {
			for i := range uint64(n) {
				c.AddHash(id(i))
			}
			require.InEpsilon(t, n, c.Estimate(), 5*c.RelativeError(), name)
		}
	}
}

type estimator interface {
	counter
	RelativeError() float64
}

// allSketchTypes returns an empty sketch for each variant under test.
func allSketchTypes(p int) []estimator {
	return []estimator{
		must(hll.New(p)), must(hll.New(p, hll.WithMartingale())), must(hll.New(p, hll.WithDense())),
		must(hll.NewExaLogLog(p - 3)), must(hll.NewExaLogLog(p-3, hll.WithMartingale())), must(hll.NewConcurrent(p)),
	}
}

// Bounds must contain the true count with the documented probability.
func TestBoundsCoverage(t *testing.T) {
	testkit.SkipIfShortOrInstrumented(t)
	testkit.NotUnderRace(t)
	type bounded interface {
		AddHash(h uint64) bool
		Bounds(sigmas float64) (lower, upper uint64)
	}
	for name, newSketch := range map[string]func() bounded{
		"Sketch":     func() bounded { return must(hll.New(8)) },
		"martingale": func() bounded { return must(hll.New(8, hll.WithMartingale())) },
		"ExaLogLog":  func() bounded { return must(hll.NewExaLogLog(5)) },
		"Concurrent": func() bounded { return must(hll.NewConcurrent(8)) },
	} {
		for _, n := range []int{100, 3000, 8000} {
			covered := [4]int{}
			for trial := range 200 {
				s, rng := newSketch(), rand.New(rand.NewPCG(uint64(trial), 24))
				for range n {
					s.AddHash(rng.Uint64())
				}
				for sigmas := range covered {
					lower, upper := s.Bounds(float64(sigmas))
					if lower <= uint64(n) && uint64(n) <= upper {
						covered[sigmas]++
					}
				}
			}
			require.GreaterOrEqual(t, covered[1], 112, "%s, n=%d", name, n) // 68% minus 3.6 standard errors
			require.GreaterOrEqual(t, covered[2], 178, "%s, n=%d", name, n) // likewise for 95%
			require.GreaterOrEqual(t, covered[3], 195, "%s, n=%d", name, n)
		}
	}
}

// Verify the coverage probabilities quoted in the documentation of Sketch.Bounds.
func TestBoundsAtLowPrecisions(t *testing.T) {
	testkit.NotUnderRace(t)
	for p, want := range map[uint8][3]float64{
		4: {0.675, 0.92, 0.975},
		5: {0.675, 0.935, 0.986},
		6: {0.68, 0.945, 0.991},
		7: {0.68, 0.948, 0.994},
		8: {0.68, 0.95, 0.995},
	} {
		t.Run(fmt.Sprint(p), func(t *testing.T) {
			rng := rand.New(rand.NewPCG(5, 6))
			var covered coverage
			for range numTrials(t, 2000, 20_000) {
				covered.add(1e6, randomSketch(rng, p, 1e6).Bounds)
			}
			covered.assertAtLeast(t, want)
		})
	}
}
