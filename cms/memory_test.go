package cms_test

import (
	"fmt"
	"math"
	"slices"
	"testing"
	"time"

	"github.com/distkit/distkit/cms"
	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/stretchr/testify/require"
)

func TestSketchMemory(t *testing.T) {
	for _, epsilon := range []float64{0.9, 0.1, 0.01, 1e-4} {
		for _, delta := range []float64{0.3, 0.01} {
			bytes := must(cms.Memory(epsilon, delta))
			require.EqualValues(t, must(cms.New(epsilon, delta)).SizeBytes(), bytes)
			minEpsilon := must(cms.Epsilon(bytes, delta))
			require.LessOrEqual(t, minEpsilon, epsilon)
			require.Equal(t, bytes, must(cms.Memory(minEpsilon, delta)))
		}
	}
	require.Positive(t, must(cms.Memory(must(cms.Epsilon(math.MaxUint64, 0.01)), 0.01)))
	_, err := cms.Epsilon(59, 0.01)
	require.EqualError(t, err, "cms: memory is 59 bytes, want at least 60 for 5 rows")
	_, err = cms.Memory(0, 0.01)
	require.EqualError(t, err, "cms: epsilon is 0, want 0 < epsilon < 1")
	_, err = cms.CountersFor(10, 0)
	require.EqualError(t, err, "cms: minCount is 0, want 1 to the total (10)")
}

func TestWindowMemory(t *testing.T) {
	for _, panes := range []int{2, 7, 8, 64} {
		for _, epsilon := range []float64{0.9, 0.1, 0.0123, 1e-3} {
			for _, delta := range []float64{0.3, 0.01} {
				bytes := must(cms.WindowMemory(epsilon, delta, panes))
				require.EqualValues(t, must(cms.NewWindow(epsilon, delta, time.Hour, cms.WithPanes(panes))).SizeBytes(), bytes)
				minEpsilon := must(cms.WindowEpsilon(bytes, delta, panes))
				require.LessOrEqual(t, minEpsilon, epsilon)
				require.Equal(t, bytes, must(cms.WindowMemory(minEpsilon, delta, panes)))
				require.LessOrEqual(t, must(cms.WindowMemory(must(cms.WindowEpsilon(bytes+5, delta, panes)), delta, panes)), bytes+5)
				if less, err := cms.WindowEpsilon(bytes-1, delta, panes); err == nil {
					require.Greater(t, less, minEpsilon)
				}
			}
		}
	}
	require.Positive(t, must(cms.WindowMemory(must(cms.WindowEpsilon(math.MaxUint64, 0.01, 64)), 0.01, 64)))
	for want, call := range map[string]func() (any, error){
		"cms: number of panes is 1, want 2 to 64":                           func() (any, error) { return cms.WindowMemory(0.1, 0.1, 1) },
		"cms: number of panes is 65, want 2 to 64":                          func() (any, error) { return cms.WindowEpsilon(1<<20, 0.1, 65) },
		"cms: epsilon is 0, want 0 < epsilon < 1":                           func() (any, error) { return cms.WindowMemory(0, 0.1, 8) },
		"cms: delta is 2, want 0 < delta < 1":                               func() (any, error) { return cms.WindowEpsilon(1<<20, 2, 8) },
		"cms: memory is 551 bytes, want at least 552 for 8 panes of 5 rows": func() (any, error) { return cms.WindowEpsilon(551, 0.01, 8) },
	} {
		_, err := call()
		require.EqualError(t, err, want)
	}
}

func TestTopKAndTrendingMemory(t *testing.T) {
	for _, k := range []int{1, 2, 100, 3000} {
		for _, share := range []float64{1, 0.01, 1e-4, 0.00003} {
			bytes, counters, err := cms.TopKMemory(k, share)
			require.NoError(t, err)
			require.EqualValues(t, must(cms.NewTopK(k, cms.WithCounters(counters))).SizeBytes(), bytes)
			minShare, same, err := cms.TopKShare(k, bytes)
			require.NoError(t, err)
			require.Equal(t, counters, same)
			require.LessOrEqual(t, minShare, share)
			again, _, err := cms.TopKMemory(k, minShare)
			require.NoError(t, err)
			require.Equal(t, bytes, again)

			bytes, counters, err = cms.TrendingMemory(k, share)
			require.NoError(t, err)
			require.EqualValues(t, must(cms.NewTrending(k, time.Hour, cms.WithCounters(counters))).SizeBytes(), bytes)
			minShare, same, err = cms.TrendingShare(k, bytes)
			require.NoError(t, err)
			require.Equal(t, counters, same)
			require.LessOrEqual(t, minShare, share)
		}
	}
	for want, call := range map[string]func() (uint64, int, error){
		"cms: number of items is 0, want 1 to 2^24":                     func() (uint64, int, error) { return cms.TopKMemory(0, 0.1) },
		"cms: share is 0, want 0 < share <= 1":                          func() (uint64, int, error) { return cms.TopKMemory(1, 0) },
		"cms: share is NaN, want 0 < share <= 1":                        func() (uint64, int, error) { return cms.TrendingMemory(1, math.NaN()) },
		"cms: a share of 1e-10 needs 1e+10 counters, want at most 2^32": func() (uint64, int, error) { return cms.TopKMemory(1, 1e-10) },
		"cms: number of items is 16777217, want 1 to 2^24": func() (uint64, int, error) {
			_, n, err := cms.TopKShare(1<<24+1, 1<<40)
			return 0, n, err
		},
		"cms: memory is 100 bytes, want at least " + minTopKMemory(1) + " for 1 items": func() (uint64, int, error) {
			_, n, err := cms.TopKShare(1, 100)
			return 0, n, err
		},
	} {
		_, _, err := call()
		require.EqualError(t, err, want)
	}
}

func minTopKMemory(k int) string {
	return fmt.Sprint(must(cms.NewTopK(k, cms.WithCounters(1024))).SizeBytes())
}

// With the counter count recommended by TopKMemory, TopK and Trending must both find every key that
// reaches the target share, even if the other keys are nearly as frequent.
func TestTopKMemoryRecall(t *testing.T) {
	const k, share, events = 50, 1.0 / 4000, 400_000
	_, counters, err := cms.TopKMemory(k, share)
	require.NoError(t, err)
	top, trending := must(cms.NewTopK(k, cms.WithCounters(counters))), must(cms.NewTrending(k, time.Hour, cms.WithCounters(counters)))
	now, added := time.Unix(1e9, 0), 0
	add := func(key uint64) {
		top.AddHash(key, nil)
		trending.AddHashAt(now, key, nil)
		added++
	}
	// Give 50 keys the target share, and every other key a third of it.
	for round := range 100 {
		for key := range uint64(k) {
			add(key)
		}
		if round%3 == 0 {
			for other := range uint64((events/100 - k) * 3) {
				add(1000 + other)
			}
		}
	}
	require.InDelta(t, events, added, 0.03*events)
	for key := range uint64(k) {
		require.True(t, top.ContainsHash(key) && trending.ContainsHash(key), "key %d", key)
	}
}

// With the counter count recommended by CountersFor, a TopK should find the 100 most frequent keys
// even if the distribution is nearly flat. The numbers in docs/cms.md come from this test's log.
func TestCountersForRecall(t *testing.T) {
	testkit.SkipUnlessLong(t, "it needs a million events")
	testkit.SkipIfShortOrInstrumented(t)
	testkit.NotUnderRace(t)
	const keys, events, k = 50_000, 1_000_000, 100
	for _, exponent := range []float64{0.5, 0.7, 1, 1.3} {
		next, stream, counts := testkit.Zipf(1, exponent, keys), make([]uint64, events), make([]uint64, keys)
		for i := range stream {
			stream[i] = next()
			counts[stream[i]]++
		}
		sorted := slices.Sorted(slices.Values(counts))
		minCount := sorted[keys-k]
		found := func(counters int) (found, certain int) {
			top := must(cms.NewTopK(k, cms.WithCounters(counters)))
			for _, key := range stream {
				top.AddHash(key, fmt.Append(nil, key))
			}
			for item := range top.Items() {
				var key int
				_, err := fmt.Sscan(item.Key, &key)
				require.NoError(t, err)
				if counts[key] >= minCount {
					found++
				}
				if item.Count-item.Error > top.MinCount() {
					certain++
				}
			}
			return found, certain
		}
		counters := must(cms.CountersFor(events, minCount))
		before, _ := found(1024)
		after, certain := found(counters)
		t.Logf("exponent %.1f: %d of %d found with 1,024 counters; with %d %d found, %d certain", exponent, before, k, counters, after, certain)
		require.GreaterOrEqual(t, after, k-1)
		require.Greater(t, certain, k/2)
	}
}
