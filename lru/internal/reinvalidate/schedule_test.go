package reinvalidate

import (
	"math"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const ms = time.Millisecond

// recorder wraps a Schedule and records when each key is repeated.
type recorder struct {
	*Schedule
	start time.Time

	mu     sync.Mutex
	times  map[float64][]time.Duration
	rounds int
}

func newRecorder() *recorder {
	r := &recorder{start: time.Now(), times: map[float64][]time.Duration{}}
	r.Schedule = New(func(keys []any) {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.rounds++
		for _, boxed := range keys {
			key := boxed.(float64)
			r.times[key] = append(r.times[key], time.Since(r.start))
		}
	})
	return r
}

func (r *recorder) failAt(at time.Duration, key float64) {
	synctest.Sleep(at - time.Since(r.start))
	r.Failed(key)
}

func (r *recorder) drain() {
	synctest.Sleep(time.Minute)
}

func TestNewFailureKeepsEarlierRepetitions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRecorder()
		for _, at := range []time.Duration{0, 500 * ms, 700 * ms} {
			r.failAt(at, 1)
		}
		r.drain()
		assert.Equal(t, []time.Duration{100 * ms, 600 * ms, 800 * ms, 1000 * ms, 1700 * ms, 10_000 * ms, 10_700 * ms}, r.times[1])
		assert.Nil(t, r.plans)
	})
}

// For each failure and each delay, a repetition must occur between one and about two times that
// delay later. A failure causes at most three repetitions.
func TestRandomFailures(t *testing.T) {
	for seed := range testkit.Seeds(t, 50) {
		synctest.Test(t, func(t *testing.T) {
			random := rand.New(rand.NewPCG(uint64(seed), 0))
			r := newRecorder()
			failures := map[float64][]time.Duration{}
			var at time.Duration
			for range 60 {
				at += time.Duration(random.Int64N(int64(ms) << random.IntN(15)))
				key := float64(random.IntN(3))
				r.failAt(at, key)
				failures[key] = append(failures[key], at)
			}
			r.drain()

			for key, times := range failures {
				assert.LessOrEqual(t, len(r.times[key]), len(delays)*len(times))
				for _, failed := range times {
					for _, delay := range delays {
						next, _ := slices.BinarySearch(r.times[key], failed+delay)
						require.Less(t, next, len(r.times[key]))
						assert.LessOrEqual(t, r.times[key][next], failed+2*(delay+step))
					}
				}
			}
		})
	}
}

func TestRepeatedFailuresShareSchedule(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRecorder()
		for i := range 2000 {
			r.failAt(time.Duration(i)*ms, 1)
		}
		r.drain()
		assert.LessOrEqual(t, r.rounds, 21+3+2, "want at most one round per 0.1, 1 and 10 s interval")
	})
}

func TestManyKeys(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRecorder()
		for key := range 2 * MaxKeys {
			r.failAt(time.Duration(key)*time.Microsecond, float64(key))
		}
		r.failAt(5*time.Second, 0)
		r.drain()
		assert.Len(t, r.times, MaxKeys)
		assert.Len(t, r.times[0], 6, "a scheduled key can be extended even at MaxKeys")
		assert.Equal(t, 9, r.rounds)

		r.Failed(-1.0)
		r.drain()
		assert.Len(t, r.times[-1], 3, "new keys are accepted once the schedule has drained")
	})
}

func TestFailing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRecorder()
		r.Succeeded(1.0)
		assert.False(t, r.Failing(1.0))
		r.Failed(1.0)
		assert.True(t, r.Failing(1.0))
		assert.False(t, r.Failing(2.0))
		r.Succeeded(1.0)
		assert.False(t, r.Failing(1.0))

		r.Failed(1.0)
		r.Loaded(1.0)
		assert.False(t, r.Failing(1.0))
		r.TimedOut(1.0)
		r.Loaded(1.0)
		assert.True(t, r.Failing(1.0))
		r.Succeeded(1.0)
		assert.False(t, r.Failing(1.0))
		r.drain()
		assert.Len(t, r.times[1], 3, "the failed write may still commit")
	})
}

func TestClose(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRecorder()
		r.Failed(1.0)
		r.Failed(math.NaN())
		timer := r.Schedule.rounds[time.Second].timer
		assert.Equal(t, []any{1.0}, r.Close())
		assert.False(t, timer.Stop())
		r.Failed(2.0)
		assert.Empty(t, r.Close())
		r.drain()
		assert.Empty(t, r.times)
	})
}

func TestCloseAfterSynctestBubble(t *testing.T) {
	r := newRecorder()
	synctest.Test(t, func(*testing.T) { r.Failed(1.0) })
	assert.Equal(t, []any{1.0}, r.Close())
}
