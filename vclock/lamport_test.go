package vclock_test

import (
	"math"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/vclock"
	"github.com/stretchr/testify/require"
)

func TestLamport(t *testing.T) {
	var l vclock.Lamport
	require.Zero(t, l.Last())
	require.Equal(t, uint64(1), l.Tick())
	for _, c := range []struct{ observe, want uint64 }{{0, 2}, {2, 3}, {1, 4}, {100, 101}, {101 + 1<<40, 102 + 1<<40}} {
		got, err := l.Observe(c.observe)
		require.NoError(t, err)
		require.Equal(t, c.want, got)
		require.Equal(t, c.want, l.Last())
	}
}

// Observe must reject times that are far ahead. Otherwise a single message with the maximum time
// would wrap the clock to 0, as it does in another widely used implementation.
func TestLamportRejectsLargeJumps(t *testing.T) {
	var l vclock.Lamport
	l.Tick()
	for _, far := range []uint64{math.MaxUint64, math.MaxUint64 - 1, 1 << 63, 2 + 1<<40} {
		got, err := l.Observe(far)
		require.ErrorIs(t, err, vclock.ErrDrift)
		require.ErrorContains(t, err, "want at most 2^40 past 1")
		require.Zero(t, got)
		require.Equal(t, uint64(1), l.Last())
	}
	l.Set(math.MaxUint64 - 5) // reaching this through Observe would take 16 million messages
	_, err := l.Observe(math.MaxUint64 - 1)
	require.NoError(t, err)
	require.Equal(t, uint64(math.MaxUint64), l.Last())
	_, err = l.Observe(5)
	require.ErrorIs(t, err, vclock.ErrDrift, "Observe must fail at the maximum time")
	require.Equal(t, uint64(math.MaxUint64), l.Last())
}

// If one event happened before another, it must have a smaller time, even when messages are lost,
// delayed or duplicated.
func TestLamportClockCondition(t *testing.T) {
	for run := range testkit.Seeds(t, 20) {
		rng := rand.New(rand.NewPCG(11, uint64(run)))
		type event struct {
			past map[int]bool
			time uint64
		}
		hosts := make([]vclock.Lamport, 4)
		state := make([]map[int]bool, len(hosts))
		var events, messages []event
		for n := range 100 {
			h := rng.IntN(len(hosts))
			e := event{past: map[int]bool{n: true}}
			for p := range state[h] {
				e.past[p] = true
			}
			if len(messages) > 0 && rng.IntN(2) == 0 {
				m := messages[rng.IntN(len(messages))]
				for p := range m.past {
					e.past[p] = true
				}
				var err error
				e.time, err = hosts[h].Observe(m.time)
				require.NoError(t, err)
			} else {
				e.time = hosts[h].Tick()
			}
			state[h] = e.past
			messages = append(messages, e)
			events = append(events, e)
			for p := range e.past {
				require.True(t, p == n || events[p].time < e.time, "event %d at time %d precedes event %d at time %d", p, events[p].time, n, e.time)
			}
		}
	}
}

func TestLamportConcurrent(t *testing.T) {
	var l vclock.Lamport
	times := make([][]uint64, 8)
	var wg sync.WaitGroup
	for g := range times {
		wg.Go(func() {
			for i := range uint64(2000) {
				if i%2 == 0 {
					times[g] = append(times[g], l.Tick())
					continue
				}
				at, err := l.Observe(i)
				if err != nil {
					t.Error(err)
				}
				times[g] = append(times[g], at)
			}
		})
	}
	wg.Wait()
	seen := map[uint64]bool{}
	for _, issued := range times {
		require.True(t, slices.IsSorted(issued))
		for _, at := range issued {
			require.False(t, seen[at], "duplicate time %d", at)
			seen[at] = true
		}
	}
	require.Len(t, seen, 16000)
}

func TestLamportAllocs(t *testing.T) {
	var l vclock.Lamport
	testkit.NoAllocs(t, "Lamport", func() {
		l.Tick()
		_, _ = l.Observe(5)
		l.Last()
	})
}
