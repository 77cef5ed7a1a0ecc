package migration

import (
	"bytes"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/axiomhq/hyperloglog"
	bits "github.com/bits-and-blooms/bloom/v3"
	"github.com/distkit/distkit/bloom"
	"github.com/distkit/distkit/cms"
	"github.com/distkit/distkit/hll"
	"github.com/segmentio/topk"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	boom "github.com/tylertreat/BoomFilters"
)

func key(i int) []byte { return fmt.Append(nil, "key-", i) }

// newFilters returns a filter from each library, sized for 10,000 keys at a 1% false-positive rate
// and containing n keys.
func newFilters(n int) (*bits.BloomFilter, *bloom.Filter) {
	theirs, ours := bits.NewWithEstimates(10_000, 0.01), must(bloom.New(10_000, 0.01))
	for i := range n {
		theirs.Add(key(i))
		ours.Add(key(i))
	}
	return theirs, ours
}

func TestBitsAndBlooms(t *testing.T) {
	rows{
		"NewWithEstimates(n, p)": func(t *testing.T) {
			theirs, ours := newFilters(0)
			assert.InEpsilon(t, 1.1*float64(theirs.Cap()), ours.Bits(), 0.03)
			assert.InEpsilon(t, theirs.Cap(), must(bloom.NewClassic(10_000, 0.01)).Bits(), 0.01)
			assert.NotNil(t, bits.NewWithEstimates(10_000, 1e-9))
			assert.Error(t, second(bloom.New(10_000, 1e-9)))
			assert.NoError(t, second(bloom.NewClassic(10_000, 1e-9)))
		},
		"Test, TestString": func(t *testing.T) {
			theirs, ours := newFilters(10_000)
			differ := 0
			for i := range 10_000 {
				require.True(t, theirs.Test(key(i)), "bits-and-blooms is missing key %d", i)
				require.True(t, ours.Contains(key(i)), "distkit is missing key %d", i)
				if theirs.TestString(string(key(-1-i))) != ours.ContainsString(string(key(-1-i))) {
					differ++
				}
			}
			assert.InDelta(t, 200, differ, 80)
		},
		"TestAndAdd(data)": func(t *testing.T) {
			theirs, ours := newFilters(0)
			for range 2 {
				assert.Equal(t, theirs.TestAndAdd(key(1)), !ours.Add(key(1)))
			}
		},
		"ApproximatedSize": func(t *testing.T) {
			theirs, ours := newFilters(5000)
			assert.InEpsilon(t, theirs.ApproximatedSize(), ours.EstimatedCount(), 0.03)
		},
		"EstimateFalsePositiveRate(m, k, n)": func(t *testing.T) {
			theirs, empty := newFilters(0)
			planned := bits.EstimateFalsePositiveRate(theirs.Cap(), theirs.K(), 10_000)
			assert.Zero(t, empty.EstimatedFPR())
			assert.InEpsilon(t, planned, second(newFilters(10_000)).EstimatedFPR(), 0.3)
		},
		"Copy, ClearAll": func(t *testing.T) {
			theirs, ours := newFilters(1)
			theirCopy, ourCopy := theirs.Copy(), ours.Clone()
			theirs.ClearAll()
			ours.Reset()
			assert.Equal(t, []bool{false, true}, []bool{theirs.Test(key(0)), theirCopy.Test(key(0))})
			assert.Equal(t, []bool{false, true}, []bool{ours.Contains(key(0)), ourCopy.Contains(key(0))})
		},
		"WriteTo, ReadFrom": func(t *testing.T) {
			theirs, ours := newFilters(1)
			var file bytes.Buffer
			must(theirs.WriteTo(&file))
			assert.ErrorIs(t, second(ours.ReadFrom(&file)), bloom.ErrCorrupt)
		},
	}.run(t, "bloom.md", "Migrating from bits-and-blooms/bloom")
}

func TestCounters(t *testing.T) {
	rows{
		"BoomFilters: NewCountMinSketch(epsilon, delta), TotalCount": func(t *testing.T) {
			theirs, ours := boom.NewCountMinSketch(0.001, 0.01), must(cms.New(0.001, 0.01))
			for i := range 1000 {
				theirs.Add(key(i % 10))
				ours.Add(key(i % 10))
			}
			assert.Equal(t, theirs.Count(key(1)), ours.Count(key(1)))
			assert.Equal(t, theirs.TotalCount(), ours.Total())
			assert.EqualValues(t, theirs.Count(key(1))+1<<40, ours.AddN(key(1), 1<<40))
		},
		"WriteDataTo, ReadDataFrom": func(t *testing.T) {
			var file bytes.Buffer
			must(boom.NewCountMinSketch(0.001, 0.01).WriteDataTo(&file))
			assert.ErrorIs(t, second(new(cms.Sketch).ReadFrom(&file)), cms.ErrCorrupt)
		},
		"segmentio/topk: New(k, decay), Sample": func(t *testing.T) {
			theirs, ours := topk.New(1, 0.9), must(cms.NewTopK(1))
			assert.Equal(t, []bool{true, false}, []bool{theirs.Sample("hot", 10), theirs.Sample("cold", 1)})
			assert.Equal(t, []uint64{10, 1}, []uint64{ours.AddStringN("hot", 10), ours.AddStringN("cold", 1)})
			assert.Equal(t, []bool{true, false}, []bool{ours.ContainsString("hot"), ours.ContainsString("cold")})
		},
		"Top, Count": func(t *testing.T) {
			theirs, ours := topk.New(1, 0.9), must(cms.NewTopK(1))
			for i := range 100_000 {
				name := "hot"
				if i%100 != 0 {
					name = string(key(i))
				}
				theirs.Sample(name, 1)
				ours.AddString(name)
			}
			top := slices.Collect(ours.Items())[0]
			assert.Equal(t, theirs.Top()[0].Flow, top.Key)
			assert.LessOrEqual(t, first(theirs.Count("hot")), uint32(1000))
			assert.GreaterOrEqual(t, top.Count, uint64(1000))
			assert.Zero(t, first(theirs.Count(string(key(1)))))
			assert.NotZero(t, ours.CountString(string(key(1))))
		},
		"DecayAll": inVirtualTime(func(t *testing.T) {
			theirs, ours := topk.New(1, 0.9), must(cms.NewTrending(1, time.Hour))
			for range 100 {
				theirs.Sample("hot", 1)
				ours.AddString("hot")
			}
			theirs.DecayAll(0.5)
			time.Sleep(time.Hour)
			assert.InDelta(t, first(theirs.Count("hot")), ours.ScoreString("hot"), 0.1)
		}),
	}.run(t, "cms.md", "Migrating from BoomFilters or segmentio/topk")
}

func TestAxiom(t *testing.T) {
	rows{
		"New14(), NewNoSparse()": func(t *testing.T) {
			for theirs, ours := range map[*hyperloglog.Sketch]*hll.Sketch{
				hyperloglog.New14():       must(hll.New(14)),
				hyperloglog.NewNoSparse(): must(hll.New(14, hll.WithDense())),
			} {
				for i := range 100_000 {
					theirs.Insert(key(i))
					ours.Add(key(i))
				}
				assert.InEpsilon(t, theirs.Estimate(), ours.Estimate(), 0.04)
				assert.NotEqual(t, theirs.Estimate(), ours.Estimate())
			}
		},
		"Insert, InsertHash": func(t *testing.T) {
			theirs, ours := hyperloglog.New14(), must(hll.New(14))
			for id := range uint64(10_000) {
				theirs.InsertHash(id)
				ours.AddHash(id)
			}
			assert.Less(t, theirs.Estimate(), uint64(100))
			assert.InEpsilon(t, 10_000, ours.Estimate(), 0.03)
		},
		"Merge": func(t *testing.T) {
			assert.Error(t, hyperloglog.New14().Merge(hyperloglog.New16()))
			finer := must(hll.New(16))
			finer.Add(key(1))
			ours := must(hll.New(14))
			assert.NoError(t, ours.Merge(finer))
			assert.EqualValues(t, 1, ours.Estimate())
		},
		"MarshalBinary, UnmarshalBinary": func(t *testing.T) {
			assert.ErrorIs(t, new(hll.Sketch).UnmarshalBinary(must(hyperloglog.NewNoSparse().MarshalBinary())), hll.ErrCorrupt)
		},
	}.run(t, "hll.md", "Migrating from axiomhq/hyperloglog")
}
