package cms_test

import (
	"math"
	"runtime"
	"sync"
	"testing"

	"github.com/distkit/distkit/cms"
	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/stretchr/testify/require"
)

// fourShards returns a Sharded with four shards, regardless of the number of CPUs.
func fourShards(opts ...cms.Option) *cms.Sharded {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(4))
	return must(cms.NewSharded(0.01, 0.01, opts...))
}

// Run adds, merges and queries concurrently. Afterward, every estimate must be between the true
// count and the estimate of a single Sketch that received the same events.
func TestShardedMatchesSketch(t *testing.T) {
	const workers = 8
	for name, opts := range modes {
		t.Run(name, func(t *testing.T) {
			s, single := fourShards(opts...), must(cms.New(0.01, 0.01, opts...))
			extra := must(cms.New(0.01, 0.01, opts...))
			extra.AddStringN("merged", 1000)
			stream, _ := zipf(1, 1.1, 5000, 1000)
			var wg sync.WaitGroup
			for range workers {
				wg.Go(func() {
					added := map[string]uint64{}
					for _, id := range stream {
						key := userKey(id)
						s.Add([]byte(key))
						s.AddString(key)
						s.AddHash(s.HashString(key))
						s.AddN([]byte(key), 3)
						s.AddStringN(key, 4)
						added[key] += 10
						if s.Count([]byte(key)) < added[key] {
							t.Errorf("estimate for %s is missing completed adds", key)
						}
					}
					if err := s.Merge(extra); err != nil || s.Snapshot().CountString("merged") < 1000 {
						t.Errorf("snapshot is missing merged counts (Merge error: %v)", err)
					}
				})
			}
			wg.Wait()

			truth := map[string]uint64{"merged": workers * 1000}
			for _, id := range stream {
				truth[userKey(id)] += workers * 10
			}
			snapshot := s.Snapshot()
			for key, n := range truth {
				single.AddStringN(key, n)
				require.GreaterOrEqual(t, s.CountString(key), n)
				require.LessOrEqual(t, s.CountString(key), snapshot.CountString(key))
			}
			if name == "plain" { // conservative updates are order-dependent
				require.True(t, single.Equal(snapshot))
			}
			require.Equal(t, single.Total(), s.Total())
			require.Equal(t, single.ErrorBound(), s.ErrorBound())
			require.Equal(t, 4*single.SizeBytes(), s.SizeBytes())
			s.Reset()
			single.Reset()
			require.True(t, single.Equal(s.Snapshot()))
		})
	}
}

func TestShardedCountsSaturate(t *testing.T) {
	const maxCount = uint64(math.MaxUint64)
	for name := range modes {
		s, half := fourShards(modes[name]...), must(cms.New(0.01, 0.01, modes[name]...))
		half.AddHashN(1, maxCount/2+1)
		for range 4 { // each Merge goes to a different shard
			require.NoError(t, s.Merge(half))
		}
		require.Equal(t, maxCount, s.CountHash(1), name)
		require.Equal(t, maxCount, s.Snapshot().CountHash(1), name)
	}
}

// Add must not block if another goroutine is descheduled while holding a shard's lock.
func TestShardedAddWithLockedShard(t *testing.T) {
	s := fourShards()
	s.WithEachShardLocked(func() {
		for range 10 {
			s.AddHash(1)
		}
	})
	require.EqualValues(t, 40, s.CountHash(1))
}

func TestShardedParameters(t *testing.T) {
	s := must(cms.NewSharded(0.1, 0.1))
	for want, err := range map[string]error{
		"cms: epsilon is 0, want 0 < epsilon < 1":                                                                       errOf(cms.NewSharded(0, 0.1)),
		"cms: WithCounters does not apply to NewSharded":                                                                errOf(cms.NewSharded(0.1, 0.1, cms.WithCounters(1))),
		"cms: incompatible: cannot merge a zero Sketch":                                                                 s.Merge(nil),
		"cms: incompatible: cannot merge sketches with different dimensions (depth 3, width 28 vs. depth 3, width 272)": s.Merge(must(cms.New(0.01, 0.1))),
	} {
		require.EqualError(t, err, want)
	}
	var zero cms.Sharded
	require.Zero(t, zero.CountString("a")+zero.Total()+zero.ErrorBound()+uint64(zero.SizeBytes()))
	require.True(t, zero.Snapshot().Equal(new(cms.Sketch)))
	require.Equal(t, "cms.Sharded(zero value)", zero.String())
	zero.Reset()
	require.PanicsWithValue(t, "cms: Add called on a zero Sharded; use NewSharded", func() { zero.AddString("a") })
	require.PanicsWithValue(t, "cms: Merge called on a zero Sharded; use NewSharded", func() { _ = zero.Merge(s.Snapshot()) })
	testkit.NoAllocs(t, "Sharded", func() {
		s.AddString("a")
		s.CountString("a")
	})
}
