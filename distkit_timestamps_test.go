package distkit_test

import (
	"fmt"
	"math"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distkit/distkit/bloom"
	"github.com/distkit/distkit/cms"
	"github.com/distkit/distkit/hll"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// timeWindow counts the distinct keys of the last hour. A Trending forgets them over several hours.
type timeWindow struct {
	storable
	addAt   func(time.Time, string)
	countAt func(time.Time) float64
	merge   func(other *timeWindow) error // nil for a Rotating
	keys    int
}

// add adds n new keys.
func (w *timeWindow) add(at time.Time, n int) {
	for range n {
		w.keys++
		w.addAt(at, strconv.Itoa(w.keys))
	}
}

func (w *timeWindow) count(at time.Time) int { return int(math.Round(w.countAt(at))) }

// restore replaces w's state with the checkpoint of another window.
func (w *timeWindow) restore(t *testing.T, from *timeWindow) {
	require.NoError(t, w.UnmarshalBinary(must(from.MarshalBinary())))
	w.keys = from.keys
}

func eachTimeWindow(t *testing.T, f func(t *testing.T, create func() *timeWindow)) {
	for name, create := range map[string]func() *timeWindow{
		"Rotating": func() *timeWindow {
			r := must(bloom.NewRotating(1000, 1e-4, bloom.WithWindow(time.Hour)))
			return &timeWindow{storable: r, addAt: func(at time.Time, key string) { r.AddStringAt(at, key) }, countAt: r.EstimatedCountAt}
		},
		"Window": func() *timeWindow {
			w := must(cms.NewWindow(0.1, 0.1, time.Hour))
			return &timeWindow{
				storable: w,
				addAt:    func(at time.Time, key string) { w.AddStringAt(at, key) },
				countAt:  func(at time.Time) float64 { return float64(w.TotalAt(at)) },
				merge:    func(other *timeWindow) error { return w.Merge(other.storable.(*cms.Window)) },
			}
		},
		"TopKWindow": func() *timeWindow {
			w := must(cms.NewTopKWindow(5, time.Hour))
			return &timeWindow{
				storable: w,
				addAt:    w.AddStringAt,
				countAt:  func(at time.Time) float64 { return float64(w.SnapshotAt(at).Total()) },
				merge:    func(other *timeWindow) error { return w.Merge(other.storable.(*cms.TopKWindow)) },
			}
		},
		"Trending": func() *timeWindow {
			w := must(cms.NewTrending(5, time.Hour))
			return &timeWindow{
				storable: w,
				addAt:    func(at time.Time, key string) { w.AddStringAt(at, key) },
				countAt:  w.TotalAt,
				merge:    func(other *timeWindow) error { return w.Merge(other.storable.(*cms.Trending)) },
			}
		},
		"hll": func() *timeWindow {
			w := must(hll.NewWindow(14, time.Hour))
			return &timeWindow{
				storable: w,
				addAt:    func(at time.Time, key string) { w.AddStringAt(at, key) },
				countAt:  func(at time.Time) float64 { return float64(w.EstimateAt(at)) },
				merge:    func(other *timeWindow) error { return w.Merge(other.storable.(*hll.Window)) },
			}
		},
	} {
		t.Run(name, func(t *testing.T) { f(t, create) })
	}
}

// stampNow returns the current time as if it were parsed from an event, without a monotonic reading.
func stampNow() time.Time { return time.Now().Round(0) }

func millisAsSeconds(t time.Time) time.Time { return time.Unix(t.UnixMilli(), 0) }

func TestOneBadTimestamp(t *testing.T) {
	eachTimeWindow(t, func(t *testing.T, create func() *timeWindow) {
		now := stampNow()
		for _, bad := range []time.Time{millisAsSeconds(now), now.AddDate(0, 5, 0), now.Add(27 * time.Hour)} {
			w := create()
			w.add(now, 3)
			w.add(bad, 1)
			w.add(now, 2)
			assert.Equal(t, 6, w.count(now), bad)
			assert.Zero(t, w.count(now.Add(8*time.Hour)), "%v: the window must keep sliding", bad)
		}
	})
}

func TestFirstTimestampAfter2100(t *testing.T) {
	eachTimeWindow(t, func(t *testing.T, create func() *timeWindow) {
		for name, now := range map[string]time.Time{"AddAt": stampNow(), "Add": time.Now()} {
			began, restored := create(), create()
			began.add(millisAsSeconds(now), 1)
			restored.restore(t, began)
			for _, w := range []*timeWindow{began, restored} {
				w.add(now, 3)
				want := 3
				if w.merge == nil { // a Rotating keeps its keys
					want = 4
				}
				assert.Equal(t, want, w.count(now), name)
				assert.Zero(t, w.count(now.Add(8*time.Hour)), name)
			}
		}
	})
}

// Each sequence ends with a jump that must expire the earlier events.
func TestBelievedTimestamps(t *testing.T) {
	const day = 24 * time.Hour
	eachTimeWindow(t, func(t *testing.T, create func() *timeWindow) {
		now := stampNow()
		for name, times := range map[string][2]time.Time{
			"local times parsed as UTC": {now.Add(-3 * day), now.Add(14 * time.Hour)},
			"monotonic reading":         {time.Now(), time.Now().Add(400 * day)},
			"replay":                    {now.Add(-400 * day), now.Add(-day)},
			"simulation":                {now.Add(30 * day), now.Add(400 * day)},
			"simulation after 2100":     {now.AddDate(100, 0, 0), now.AddDate(101, 0, 0)},
		} {
			w := create()
			w.add(times[0], 3)
			w.add(times[1], 2)
			assert.Equal(t, 2, w.count(times[1]), name)
			assert.Zero(t, w.count(times[1].Add(8*time.Hour)), name)
		}
	})
}

// These types know only when their newest pane began, which can be weeks before their newest event.
func TestStepsWithinWindowAreBelieved(t *testing.T) {
	const month = 30 * 24 * time.Hour
	filter := must(bloom.NewRotating(1000, 1e-4, bloom.WithWindow(month)))
	counts, top := must(cms.NewWindow(0.1, 0.1, month)), must(cms.NewTopKWindow(5, month))
	distinct := must(hll.NewWindow(14, month))
	start := stampNow()
	filter.AddStringAt(millisAsSeconds(start), "bad") // makes ContainsAt judge times too
	for i := range 50 {
		at, key := start.Add(time.Duration(i)*(month-time.Hour)), strconv.Itoa(i)
		require.False(t, filter.ContainsStringAt(at, strconv.Itoa(i-3)), i)
		filter.AddStringAt(at, key)
		counts.AddStringAt(at, key)
		top.AddStringAt(at, key)
		distinct.AddStringAt(at, key)
		want := uint64(min(i+1, 2))
		require.Equal(t, []uint64{want, want, want}, []uint64{counts.TotalAt(at), top.SnapshotAt(at).Total(), distinct.EstimateAt(at)}, i)
	}
}

// Good data looks implausible to a host whose clock is slow, which must not erase it.
func TestTimestampsOnSlowHost(t *testing.T) {
	eachTimeWindow(t, func(t *testing.T, create func() *timeWindow) {
		for name, disturb := range map[string]func(t *testing.T, w *timeWindow) *timeWindow{
			"zero time": func(_ *testing.T, w *timeWindow) *timeWindow {
				w.add(time.Time{}, 1)
				return w
			},
			"restore": func(t *testing.T, w *timeWindow) *timeWindow {
				restored := create()
				restored.restore(t, w)
				restored.add(time.Now(), 1)
				return restored
			},
			"merged shard": func(t *testing.T, w *timeWindow) *timeWindow {
				if w.merge != nil {
					total := create()
					require.NoError(t, total.merge(w))
					total.keys, w = w.keys, total
				}
				w.add(time.Now(), 1)
				return w
			},
		} {
			synctest.Test(t, func(t *testing.T) {
				actual := time.Now().AddDate(0, 0, 3)
				w := create()
				w.add(actual, 5)
				assert.GreaterOrEqual(t, disturb(t, w).count(actual), 5, name)
			})
		}
	})
}

func TestMergeImplausibleTime(t *testing.T) {
	eachTimeWindow(t, func(t *testing.T, create func() *timeWindow) {
		idle, bad := create(), create()
		if idle.merge == nil {
			return
		}
		lastWeek := stampNow().AddDate(0, 0, -7)
		idle.add(lastWeek, 3)
		bad.add(millisAsSeconds(lastWeek), 1)
		require.ErrorIs(t, idle.merge(bad), cms.ErrIncompatible)
		assert.Equal(t, 3, idle.count(lastWeek))
	})
}

// Each event is delivered twice, and one of two producers sends milliseconds.
func TestDeduplicateWithBadTimestamps(t *testing.T) {
	for firstBad := range 2 {
		r, now, handled := must(bloom.NewRotating(1000, 1e-4, bloom.WithWindow(time.Hour))), stampNow(), 0
		for i := range 200 {
			at, id := now, fmt.Sprint("event ", i%100)
			if i%2 == firstBad {
				at = millisAsSeconds(now)
			}
			if !r.ContainsStringAt(at, id) {
				handled++
				r.AddStringAt(at, id)
			}
		}
		assert.Equal(t, 100, handled)
	}
}
