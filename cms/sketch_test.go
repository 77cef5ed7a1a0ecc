package cms_test

import (
	"math"
	"testing"

	"github.com/distkit/distkit/cms"
	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/internal/hash64"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestSketchMatchesReference(t *testing.T) {
	for _, conservative := range []bool{false, true} {
		for _, wide := range []bool{false, true} {
			var opts []cms.Option
			if conservative {
				opts = append(opts, cms.WithConservative())
			}
			s, err := cms.NewSize(50, 4, opts...)
			require.NoError(t, err)
			if wide {
				s.Widen()
			}
			ref := newReference(s.Width(), s.Depth(), conservative, math.MaxUint64)
			next := testkit.Zipf(1, 1, 500)
			for i := range 20_000 {
				h, n := next(), uint64(1)
				switch i % 1000 {
				case 17:
					n = 5
				case 18:
					n = 0
				case 500:
					n = math.MaxUint32 / 7 // large enough to widen the counters
				}
				require.Equal(t, ref.add(h, n), s.AddHashN(h, n), "addition %d", i)
				if i%3000 == 0 {
					s = testkit.RoundTrip(t, s)
				}
			}
			for h := range uint64(600) {
				require.Equal(t, ref.count(h), s.CountHash(h))
			}
			assert.Equal(t, ref.total, s.Total())
		}
	}
}

// overcounts returns the mean and maximum error over all keys, and the fraction of keys whose error
// exceeds ErrorBound. It fails the test if any key is undercounted.
func overcounts(t *testing.T, s *cms.Sketch, truth countsByKey) (mean, worst, overBound float64) {
	t.Helper()
	for h, n := range truth {
		got := s.CountHash(h)
		require.GreaterOrEqual(t, got, n)
		mean += float64(got-n) / float64(len(truth))
		worst = max(worst, float64(got-n))
		if got-n > s.ErrorBound() {
			overBound += 1 / float64(len(truth))
		}
	}
	return mean, worst, overBound
}

// A Sketch must never undercount. At most a fraction delta of the keys may be overcounted by more
// than ErrorBound, and none by more than three times that. This must also hold for unhashed integer
// IDs and for the keys of a single shard, whose hashes share some bits.
func TestSketchErrorBound(t *testing.T) {
	testkit.SkipIfShortOrInstrumented(t)
	baseline, seeds := 0.0, testkit.Size[uint64](t, 1, 3)
	for _, c := range []struct {
		name string
		id   func(i uint64) uint64
	}{
		{"hashes", func(i uint64) uint64 { return hash64.Integer(i) }},
		{"integers", func(i uint64) uint64 { return i }},
		{"high integers", func(i uint64) uint64 { return i << 40 }},
		{"an arc of a ring", func(i uint64) uint64 { return hash64.Integer(i)>>7 | 42<<57 }},
		{"a shard by modulo", func(i uint64) uint64 { return hash64.Integer(i)&^127 | 17 }},
	} {
		var mean float64
		for seed := range testkit.Seeds(t, seeds) {
			s := must(cms.New(0.001, 0.01))
			truth := countsByKey{}
			next := testkit.Zipf(2+seed, 1, 20_000)
			for range 60_000 {
				h := c.id(next() + seed<<20)
				truth.add(h)
				s.AddHash(h)
			}
			m, worst, overBound := overcounts(t, s, truth)
			_, maxRate := testkit.RateBounds(0.01, len(truth), 5)
			require.LessOrEqual(t, overBound, maxRate, c.name)
			require.LessOrEqual(t, worst, 3*float64(s.ErrorBound()), c.name)
			mean += m / float64(seeds)
		}
		if baseline == 0 {
			baseline = mean
		}
		require.LessOrEqual(t, mean, 1.1*baseline, c.name)
	}
}

// A key that collides with another in every row inherits its entire count, so this must be no more
// likely than with independent hashes. With plain double hashing, it would happen for about one
// pair in 4w^2.
func TestKeysDoNotCollideInAllRows(t *testing.T) {
	for _, c := range []struct{ width, depth int }{{64, 4}, {64, 8}, {32, 16}, {1000, 3}, {272, 5}} {
		const otherKeys = 300_000
		s := must(cms.NewSize(c.width, c.depth))
		s.AddHash(1 << 40)
		collisions := 0
		for h := range uint64(otherKeys) {
			if s.CountHash(h) > 0 {
				collisions++
			}
		}
		expected := otherKeys / math.Pow(float64(c.width), float64(c.depth))
		require.LessOrEqual(t, float64(collisions), expected+4*math.Sqrt(expected)+1, "%+v", c)
	}
}

// Conservative updates should roughly halve the mean error, regardless of skew.
func TestConservativeUpdateError(t *testing.T) {
	testkit.SkipIfShortOrInstrumented(t)
	for _, skew := range []float64{0.5, 1, 1.3} {
		plain, conservativeSketch := must(cms.NewSize(2000, 4)), must(cms.NewSize(2000, 4, cms.WithConservative()))
		stream, truth := zipf(5, skew, 30_000, 100_000)
		for _, h := range stream {
			plain.AddHash(h)
			conservativeSketch.AddHash(h)
		}
		p, _, _ := overcounts(t, plain, truth)
		l, _, _ := overcounts(t, conservativeSketch, truth)
		require.LessOrEqual(t, l, 0.65*p, "skew %v", skew)
	}
}

// Counters must saturate instead of wrapping, in every mode.
func TestSketchSaturates(t *testing.T) {
	for name, opts := range modes {
		s := must(cms.NewSize(10, 3, opts...))
		const maxCount = uint64(math.MaxUint64)
		require.Equal(t, maxCount-1, s.AddHashN(1, maxCount-1), name)
		require.Equal(t, maxCount, s.AddHash(1))
		require.Equal(t, maxCount, s.AddHash(1))
		require.Equal(t, maxCount, s.AddHashN(1, math.MaxUint64))
		require.EqualValues(t, uint64(math.MaxUint64), s.Total())
		require.NoError(t, s.Merge(s.Clone()))
		require.Equal(t, maxCount, s.CountHash(1), name)
		require.EqualValues(t, uint64(math.MaxUint64), s.Total())
		checkSketch(t, s)
		s.Halve()
		require.Equal(t, maxCount/2, s.CountHash(1))
	}
}

// The byte slice, string and hash forms of a key must be interchangeable, AddN must be equivalent
// to n calls to Add, and the empty key must be valid.
func TestSketchKeys(t *testing.T) {
	for name, opts := range modes {
		s := must(cms.NewSize(100, 4, opts...))
		require.EqualValues(t, 1, s.Add([]byte("a")))
		require.EqualValues(t, 2, s.AddString("a"))
		require.EqualValues(t, 3, s.AddHash(s.HashString("a")))
		require.EqualValues(t, 5, s.AddN([]byte("a"), 2))
		require.EqualValues(t, 8, s.AddStringN("a", 3))
		require.EqualValues(t, 12, s.AddHashN(s.Hash([]byte("a")), 4))
		require.Equal(t, []uint64{12, 12, 12}, []uint64{s.Count([]byte("a")), s.CountString("a"), s.CountHash(s.HashString("a"))}, name)
		require.EqualValues(t, 1, s.Add(nil))
		require.EqualValues(t, 1, s.CountString(""))
		checkSketch(t, s)
		a, b := s.Clone(), s.Clone()
		for h := range uint64(100) {
			a.AddHashN(h%30, 7)
			a.AddHashN(h%30, h)
			b.AddHashN(h%30, 7+h)
		}
		require.True(t, a.Equal(b), "one AddN must equal two that add the same total")
	}
}

func TestSketchAllocs(t *testing.T) {
	for name, opts := range modes {
		s := must(cms.New(0.01, 0.01, opts...))
		key, buf := []byte("key"), make([]byte, 0, 2*s.SizeBytes()+200)
		testkit.NoAllocs(t, name, func() {
			s.Add(key)
			s.AddString("key")
			s.AddN(key, 1<<40)
			s.Count(key)
			s.CountMean(key)
			buf, _ = s.AppendBinary(buf[:0])
		})
	}
}

func TestSketchParameters(t *testing.T) {
	for want, err := range map[string]error{
		"cms: epsilon is 0, want 0 < epsilon < 1":                                           errOf(cms.New(0, 0.1)),
		"cms: epsilon is 1, want 0 < epsilon < 1":                                           errOf(cms.New(1, 0.1)),
		"cms: epsilon is NaN, want 0 < epsilon < 1":                                         errOf(cms.New(math.NaN(), 0.1)),
		"cms: epsilon is -Inf, want 0 < epsilon < 1":                                        errOf(cms.New(math.Inf(-1), 0.1)),
		"cms: epsilon is 1e-300, which needs 2.72e+300 counters per row, want at most 2^32": errOf(cms.New(1e-300, 0.1)),
		"cms: delta is 0, want 0 < delta < 1":                                               errOf(cms.New(0.1, 0)),
		"cms: delta is +Inf, want 0 < delta < 1":                                            errOf(cms.New(0.1, math.Inf(1))),
		"cms: delta is 1e-08, which needs 19 rows, want at most 16":                         errOf(cms.New(0.1, 1e-8)),
		"cms: width is 0, want 1 to 2^32":                                                   errOf(cms.NewSize(0, 4)),
		"cms: width is -1 and depth 4, want at least 1":                                     errOf(cms.NewSize(-1, 4)),
		"cms: depth is 0, want 1 to 16":                                                     errOf(cms.NewSize(10, 0)),
		"cms: depth is 17, want 1 to 16":                                                    errOf(cms.NewSize(10, 17)),
		"cms: option 1 of NewSize is nil":                                                   errOf(cms.NewSize(10, 3, cms.WithConservative(), nil)),
		"cms: WithPanes does not apply to NewSize":                                          errOf(cms.NewSize(10, 3, cms.WithPanes(5))),
	} {
		require.EqualError(t, err, want)
	}
	require.ErrorContains(t, errOf(cms.NewSize(math.MaxInt, 4)), ", want ")
	s := must(cms.New(0.001, 0.01))
	require.Equal(t, []int{2719, 5}, []int{s.Width(), s.Depth()}, "e/0.001 and ln 100, rounded up")
	require.LessOrEqual(t, s.Epsilon(), 0.001)
	require.LessOrEqual(t, s.Delta(), 0.01)

	one := must(cms.NewSize(1, 1))
	one.AddHashN(1, math.MaxUint64)
	require.EqualValues(t, uint64(math.MaxUint64), one.ErrorBound(), "e times 2^64")

	var zero cms.Sketch
	require.Zero(t, zero.CountString("a")+zero.Total()+zero.ErrorBound()+uint64(zero.Width()+zero.Depth()+zero.SizeBytes()))
	require.Zero(t, zero.Epsilon()+zero.Delta()+zero.CountMean(nil))
	require.PanicsWithValue(t, "cms: Add called on a zero Sketch; use New", func() { zero.AddString("a") })
	checkSketch(t, &zero)
}

func TestNilSketchWithSizeError(t *testing.T) {
	for _, size := range [][2]int{{5, 1000}, {5, 0}, {0, 5}, {-1, 5}} {
		s, err := cms.NewSize(size[0], size[1])
		require.Error(t, err, size)
		require.Nil(t, s, size)
	}
}
