package timerwheel_test

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/lru/internal/timerwheel"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// The wheel must find the same expired nodes as a linear scan, for deadlines ranging from
// nanoseconds to centuries, and even when time moves backward.
func TestWheelMatchesLinearScan(t *testing.T) {
	testkit.NotUnderRace(t)
	const nodes = 50
	for seed := range testkit.Seeds(t, uint64(50)) {
		r := rand.New(rand.NewPCG(seed, 0))
		// distance returns a duration with a random order of magnitude.
		distance := func() int64 { return r.Int64() >> r.IntN(63) }
		now := distance()
		w := timerwheel.New(now, nodes)
		for range 1000 {
			i := uint32(1 + r.IntN(nodes-1))
			switch r.IntN(4) {
			case 0, 1:
				if d := distance(); now < timerwheel.Never-d {
					w.Set(i, now+d)
				}
			case 2:
				w.Remove(i)
			case 3:
				if d := distance() >> 3; r.IntN(8) == 0 && now > -timerwheel.Never+d {
					now -= d
				} else if now < timerwheel.Never-d {
					now += d
				}
				var want, got []uint32
				for i := range uint32(nodes) {
					if w.Deadline(i) <= now {
						want = append(want, i)
					}
				}
				w.SetTime(now)
				budget := 10 * nodes
				for i, ok := w.NextExpired(&budget); ok; i, ok = w.NextExpired(&budget) {
					w.Remove(i)
					got = append(got, i)
				}
				w.UpdateNextDeadline()
				slices.Sort(got)
				require.Equal(t, want, got)
			}
			used := slices.Repeat([]bool{true}, nodes)
			require.NoError(t, w.Check(used))
		}
	}
}

// Grow preserves existing deadlines, and new nodes start without one.
func TestGrow(t *testing.T) {
	w := timerwheel.New(100, 2)
	w.Set(1, 200)
	w.Grow(4)
	for i, want := range []int64{timerwheel.Never, 200, timerwheel.Never, timerwheel.Never} {
		assert.Equal(t, want, w.Deadline(uint32(i)))
	}
	w.Set(3, 150)
	assert.EqualValues(t, 150, w.NextDeadline.Load())
}

// NextExpired examines at most budget nodes and resumes where it left off on the next call. The
// test uses a shared wheel, which should behave like any other.
func TestNextExpiredBudget(t *testing.T) {
	w := timerwheel.New(0, 100)
	w.Shared = true
	for i := range uint32(99) {
		w.Set(i+1, int64(i)+1)
	}
	w.SetTime(1000)
	taken := 0
	for calls := 1; taken < 99; calls++ {
		budget := 10
		for _, ok := w.NextExpired(&budget); ok; _, ok = w.NextExpired(&budget) {
			taken++
		}
		require.LessOrEqual(t, taken, 10*calls)
	}
}

// Check detects deadlines that were modified without calling Set.
func TestCheckDetectsCorruption(t *testing.T) {
	used := slices.Repeat([]bool{true}, 3)
	for want, corrupt := range map[string]func(w *timerwheel.Wheel){
		"is in no list":       func(w *timerwheel.Wheel) { *w.BeforeNever.Writable(2) = timerwheel.Never - 1<<40 },
		"but nextDeadline is": func(w *timerwheel.Wheel) { w.NextDeadline.Store(timerwheel.Never) },
		"is in slot":          func(w *timerwheel.Wheel) { *w.BeforeNever.Writable(1) = timerwheel.Never - 1 },
	} {
		w := timerwheel.New(0, 3)
		w.Set(1, 1<<30)
		require.NoError(t, w.Check(used))
		corrupt(w)
		assert.ErrorContains(t, w.Check(used), want)
	}
}
