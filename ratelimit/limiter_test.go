package ratelimit_test

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/ratelimit"
	"github.com/distkit/distkit/ratelimit/internal/rule"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

var t0 = time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)

// Every decision and result must match a simple reference implementation. The random call sequences
// cover all algorithms, out-of-order timestamps, and retries that are exactly on time or one
// nanosecond early.
func TestLimiterAgainstReference(t *testing.T) {
	testkit.NotUnderRace(t)
	rnd := rand.New(rand.NewPCG(5, 6))
	for _, a := range []ratelimit.Algorithm{ratelimit.TokenBucket, ratelimit.FixedWindow, ratelimit.SlidingWindow} {
		t.Run(a.String(), func(t *testing.T) {
			for i := range 16 {
				l := smallLimit(rnd)
				if a == ratelimit.TokenBucket && i < len(edgeCaseLimits) {
					l = edgeCaseLimits[i]
				}
				if a != ratelimit.TokenBucket {
					l.Burst = 0
					l.Period = l.Period + time.Millisecond
				}
				checkAgainstReference(t, rnd, l, a, testkit.Size(t, 60, 150))
			}
		})
	}
}

// smallLimit returns a random limit that is small enough for random calls to exhaust.
func smallLimit(rnd *rand.Rand) ratelimit.Limit {
	return ratelimit.Limit{Events: 1 + rnd.Int64N(50), Period: 1 + time.Duration(rnd.Int64N(1<<rnd.IntN(45))), Burst: 64 * (1 + rnd.Int64N(3))}
}

func newReference(r *rule.Rule, l ratelimit.Limit, a ratelimit.Algorithm) reference {
	if a == ratelimit.TokenBucket {
		return newReferenceBucket(r, l)
	}
	return &referenceWindow{limit: l, sliding: a == ratelimit.SlidingWindow, counts: map[int64]int64{}, last: math.MinInt64}
}

func checkAgainstReference(t *testing.T, rnd *rand.Rand, l ratelimit.Limit, a ratelimit.Algorithm, steps int) {
	limiter, err := ratelimit.New(l, ratelimit.WithAlgorithm(a))
	if err != nil && a == ratelimit.TokenBucket {
		l.Burst = 0
		limiter, err = ratelimit.New(l, ratelimit.WithAlgorithm(a))
	}
	require.NoError(t, err)
	l = limiter.Limit()
	ref := newReference(must(ratelimit.NewRule(l, a)), l, a)
	now := t0
	bound := limiter.Peek().Limit
	for i := range steps {
		n := rnd.Int64N(1 + 2*bound>>rnd.IntN(8))
		got := limiter.TakeAt(now, n)
		at := ratelimit.ToNanos(now)
		msg := fmt.Sprintf("%v, step %d: %d at %d: %+v", l, i, n, at, got)
		if n > bound {
			require.Equal(t, ratelimit.InfDuration, got.RetryAfter, msg)
			require.False(t, got.Allowed, msg)
			continue
		}
		require.Equal(t, ref.allow(at, n), got.Allowed, msg)
		require.Equal(t, ref.remaining(at), got.Remaining, msg)
		require.Equal(t, ref.resetTime(at), at+int64(got.ResetAfter), msg)
		require.Equal(t, bound, got.Limit, msg)
		require.Zero(t, got.Index)
		peek := limiter.PeekAt(now)
		require.Equal(t, got.Remaining > 0, peek.Allowed, msg)
		require.Equal(t, got.Remaining, peek.Remaining, msg)
		require.Equal(t, got.ResetAfter, peek.ResetAfter, msg)
		if got.Allowed {
			require.Zero(t, got.RetryAfter, msg)
		} else {
			require.Equal(t, ref.retryTime(at, n), at+int64(got.RetryAfter), msg)
			early := now.Add(got.RetryAfter - 1)
			require.False(t, limiter.AllowAt(early, n), "a nanosecond early: %s", msg)
			require.False(t, ref.allow(ratelimit.ToNanos(early), n))
			if rnd.IntN(2) == 0 {
				now = now.Add(got.RetryAfter)
				require.True(t, limiter.AllowAt(now, n), "on time: %s", msg)
				require.True(t, ref.allow(ratelimit.ToNanos(now), n))
			}
		}
		step := time.Duration(rnd.Int64N(1 + 2*int64(l.Period)>>rnd.IntN(12)))
		if rnd.IntN(4) == 0 {
			step = -step // simulate a late call from another goroutine
		}
		now = now.Add(step)
	}
}

// Any interval of length W contains at most rate*(W + 1ns) + burst allowed events, even if
// timestamps arrive out of order.
func TestOverAdmissionBound(t *testing.T) {
	rnd := rand.New(rand.NewPCG(7, 8))
	for range testkit.Cases(t, 100) {
		l := smallLimit(rnd)
		limiter := must(ratelimit.New(l))
		type event struct{ at, n int64 }
		var admitted []event
		now := int64(0)
		mean := int64(l.Period)/l.Events + 1
		for range 400 {
			n := 1 + rnd.Int64N(l.Burst)>>rnd.IntN(8)
			if limiter.AllowAt(t0.Add(time.Duration(now)), n) {
				admitted = append(admitted, event{now, n})
			}
			now += rnd.Int64N(4*mean) - mean // sometimes moves backward
		}
		require.NotEmpty(t, admitted)
		slices.SortFunc(admitted, func(a, b event) int { return cmp.Compare(a.at, b.at) })
		for i, from := range admitted {
			var sum int64
			for _, to := range admitted[i:] {
				sum += to.n
				// Check sum <= events*(W+1)/period + burst, without dividing.
				if (sum-l.Burst)*int64(l.Period) > l.Events*(to.at-from.at+1) {
					t.Fatalf("%v: %d in %d ns", l, sum, to.at-from.at)
				}
			}
		}
	}
}

// Alternating between two timestamps a second apart, as two goroutines might, must not create
// tokens. Some other rate limiters fail this test.
func TestLimiterOutOfOrderTimes(t *testing.T) {
	limiter := must(ratelimit.New(ratelimit.PerSecond(10)))
	admitted := 0
	for i := range 20_000 {
		if limiter.AllowAt(t0.Add(time.Duration(i%2)*time.Second), 1) {
			admitted++
		}
	}
	// The limit would permit 20 events over that second. Treating the earlier timestamp
	// conservatively allows only 11.
	assert.Equal(t, 11, admitted)
}

func TestEventCountEdgeCases(t *testing.T) {
	for _, a := range []ratelimit.Algorithm{ratelimit.TokenBucket, ratelimit.FixedWindow, ratelimit.SlidingWindow} {
		limiter := must(ratelimit.New(ratelimit.PerSecond(5), ratelimit.WithAlgorithm(a)))
		require.True(t, limiter.AllowAt(t0, 5))
		full := limiter.PeekAt(t0)
		assert.True(t, limiter.AllowAt(t0, 0), "zero events are always allowed")
		for _, n := range []int64{-1, math.MinInt64, 6, math.MaxInt64} {
			got := limiter.TakeAt(t0, n)
			assert.False(t, got.Allowed)
			assert.Equal(t, ratelimit.InfDuration, got.RetryAfter, "n is %d", n)
			granted, _ := limiter.TakeUpToAt(t0, n)
			assert.Zero(t, granted)
			assert.False(t, limiter.ReserveAt(t0, n).OK())
		}
		assert.Equal(t, full, limiter.PeekAt(t0), "rejections must not change the state")
		assert.True(t, limiter.ReserveAt(t0, 0).OK())
	}
}

func TestTakeUpTo(t *testing.T) {
	limiter := must(ratelimit.New(ratelimit.PerSecond(10).WithBurst(4)))
	granted, r := limiter.TakeUpToAt(t0, 3)
	assert.EqualValues(t, 3, granted)
	assert.InDelta(t, 300*time.Millisecond, r.ResetAfter, 2)
	r.ResetAfter = 0
	assert.Equal(t, ratelimit.Result{Allowed: true, Limit: 4, Remaining: 1}, r)

	// Of the 2.7 tokens available, two are granted. The other 0.7 is kept, so the next token is due
	// in 30 ms.
	granted, r = limiter.TakeUpToAt(t0.Add(170*time.Millisecond), 100)
	assert.EqualValues(t, 2, granted)
	assert.True(t, r.Allowed)
	granted, r = limiter.TakeUpToAt(t0.Add(170*time.Millisecond), 1)
	assert.Zero(t, granted)
	assert.False(t, r.Allowed)
	assert.InDelta(t, 30*time.Millisecond, r.RetryAfter, 2)
	granted, r = limiter.TakeUpToAt(t0, 0)
	assert.Zero(t, granted)
	assert.True(t, r.Allowed)

	before := limiter.Peek().Remaining
	granted, _ = limiter.TakeUpTo(1)
	assert.EqualValues(t, min(1, before), granted)
}

// Out-of-range times are clamped, and must not cause a panic or an invalid result.
func TestExtremeTimes(t *testing.T) {
	extremes := []time.Time{{}, time.Unix(0, 0), time.Unix(-1<<62, 0), t0, time.Unix(1<<40, 0), time.Unix(1<<62, 999)}
	for _, a := range []ratelimit.Algorithm{ratelimit.TokenBucket, ratelimit.FixedWindow, ratelimit.SlidingWindow} {
		longest := ratelimit.Limit{Events: 3, Period: 73 * 365 * 24 * time.Hour}
		for _, l := range append(edgeCaseLimits[:len(edgeCaseLimits):len(edgeCaseLimits)], longest) {
			if a != ratelimit.TokenBucket {
				l.Burst = 0
			}
			for i := range extremes {
				limiter, err := ratelimit.New(l, ratelimit.WithAlgorithm(a))
				if err != nil {
					continue // the limit is too large for a window
				}
				for j := range extremes {
					at := extremes[(i+j)%len(extremes)]
					r := limiter.TakeAt(at, limiter.Peek().Limit)
					require.False(t, r.RetryAfter < 0 || r.ResetAfter < 0 || r.Remaining < 0, "%v: %+v", l, r)
					require.True(t, r.Allowed || r.RetryAfter > 0, "%v: %+v", l, r)
					res := limiter.ReserveAt(at, 1)
					require.GreaterOrEqual(t, res.DelayFrom(at), time.Duration(0))
					res.CancelAt(at)
					require.NoError(t, limiter.SetLimitAt(at, l))
				}
			}
		}
	}
}

func TestWindowAlignment(t *testing.T) {
	noon := time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	limiter := must(ratelimit.New(ratelimit.PerHour(2), ratelimit.WithAlgorithm(ratelimit.FixedWindow)))
	r := limiter.TakeAt(noon.Add(59*time.Minute), 2)
	assert.Equal(t, time.Minute, r.ResetAfter, "windows should start on the hour")
	assert.False(t, limiter.AllowAt(noon.Add(59*time.Minute), 1))
	assert.True(t, limiter.AllowAt(noon.Add(time.Hour), 1))

	limiter = must(ratelimit.New(ratelimit.PerHour(2), ratelimit.WithAlgorithm(ratelimit.FixedWindow), ratelimit.WithAlign(noon.Add(59*time.Minute))))
	assert.Equal(t, time.Hour, limiter.TakeAt(noon.Add(59*time.Minute), 1).ResetAfter)
	assert.Equal(t, time.Nanosecond, limiter.TakeAt(noon.Add(119*time.Minute-1), 1).ResetAfter)
}

// This is the standard sliding window example. With 25% of the current window elapsed, the previous
// window's 42 events are weighted to 31.5. Adding the current window's 18 gives 49.5 out of 100.
func TestSlidingWindowWorkedExample(t *testing.T) {
	limiter := must(ratelimit.New(ratelimit.PerMinute(100), ratelimit.WithAlgorithm(ratelimit.SlidingWindow)))
	require.True(t, limiter.AllowAt(t0.Add(-30*time.Second), 42))
	require.True(t, limiter.AllowAt(t0.Add(10*time.Second), 18))
	now := t0.Add(15 * time.Second)
	assert.EqualValues(t, 50, limiter.PeekAt(now).Remaining, "100 - 49.5, rounded down")
	assert.False(t, limiter.AllowAt(now, 51))
	assert.True(t, limiter.AllowAt(now, 50))
	// The next event fits when 42*(60-e)/60 + 68 + 1 <= 100, which is e = 15.71 s into the window.
	r := limiter.TakeAt(now, 1)
	assert.False(t, r.Allowed)
	assert.Equal(t, time.Duration(714_285_715), r.RetryAfter)
}

// A sliding window rejects some requests from a client that sends evenly at 99% of its limit. The
// manual quotes these rates.
func TestSlidingWindowWithSteadyClient(t *testing.T) {
	const requests = 10_000
	for events, want := range map[int64]float64{5: 0.19, 50: 0.01} {
		limiter := must(ratelimit.New(ratelimit.PerMinute(events), ratelimit.WithAlgorithm(ratelimit.SlidingWindow)))
		interval := time.Minute * 100 / time.Duration(99*events)
		rejected := 0.0
		for i := range requests {
			if !limiter.AllowAt(t0.Add(time.Duration(i)*interval), 1) {
				rejected++
			}
		}
		assert.InDelta(t, want, rejected/requests, 0.005, "%d per minute", events)
	}
}

// Concurrent calls with the same timestamp are allowed exactly one burst in total.
func TestConcurrentBurst(t *testing.T) {
	for _, a := range []ratelimit.Algorithm{ratelimit.TokenBucket, ratelimit.FixedWindow, ratelimit.SlidingWindow} {
		for range 50 {
			limiter := must(ratelimit.New(ratelimit.PerSecond(100), ratelimit.WithAlgorithm(a)))
			var admitted atomic.Int64
			var group sync.WaitGroup
			for i := range 8 {
				group.Go(func() {
					for range 50 {
						switch i % 3 {
						case 0:
							if limiter.AllowAt(t0, 1) {
								admitted.Add(1)
							}
						case 1:
							if limiter.TakeAt(t0, 1).Allowed {
								admitted.Add(1)
							}
						default:
							granted, _ := limiter.TakeUpToAt(t0, 1)
							admitted.Add(granted)
						}
					}
				})
			}
			group.Wait()
			require.EqualValues(t, 100, admitted.Load())
		}
	}
}

// Concurrent calls with slightly out-of-order timestamps must stay within the same overall bound as
// sequential calls.
func TestConcurrentAdmissionBound(t *testing.T) {
	limit := ratelimit.Limit{Events: 1000, Period: time.Second, Burst: 20}
	limiter := must(ratelimit.New(limit))
	type event struct{ at, n int64 }
	var mu sync.Mutex
	var all []event
	var group sync.WaitGroup
	for i := range 4 {
		group.Go(func() {
			rnd := rand.New(rand.NewPCG(9, uint64(i)))
			var mine []event
			for j := range 2000 {
				at := int64(j)*50_000 + rnd.Int64N(100_000)
				n := 1 + rnd.Int64N(3)
				if limiter.AllowAt(t0.Add(time.Duration(at)), n) {
					mine = append(mine, event{at, n})
				}
			}
			mu.Lock()
			all = append(all, mine...)
			mu.Unlock()
		})
	}
	group.Wait()
	var total int64
	first, last := int64(math.MaxInt64), int64(0)
	for _, e := range all {
		total += e.n
		first, last = min(first, e.at), max(last, e.at)
	}
	assert.LessOrEqual(t, total, limit.Burst+limit.Events*(last-first+2)/int64(limit.Period)+1)
	assert.GreaterOrEqual(t, total, int64(50), "too few events were allowed")
	rest := limiter.PeekAt(t0.Add(time.Duration(last)))
	assert.GreaterOrEqual(t, rest.Remaining, int64(0))
}

func TestAllocations(t *testing.T) {
	allowed := must(ratelimit.New(ratelimit.Unlimited))
	denied := must(ratelimit.New(ratelimit.PerDay(1)))
	many := must(ratelimit.New(ratelimit.PerSecond(1e9)))
	denied.Allow()
	for name, l := range map[string]*ratelimit.Limiter{"unlimited": allowed, "denied": denied, "allowed": many} {
		testkit.NoAllocs(t, name, func() {
			l.Allow()
			l.AllowAt(t0, 1)
			l.Take(1)
			l.TakeUpTo(2)
			l.Peek()
			r := l.Reserve(1)
			r.Delay()
			r.Cancel()
		})
	}
}

// On a zero Limiter, queries return zero values, and all other methods panic with a message that
// points to New.
func TestZeroLimiter(t *testing.T) {
	var l ratelimit.Limiter
	assert.Zero(t, l.Peek())
	assert.Zero(t, l.PeekAt(t0))
	assert.Zero(t, l.Limit())
	for name, f := range map[string]func(){
		"Allow":    func() { l.Allow() },
		"AllowAt":  func() { l.AllowAt(t0, 0) },
		"Take":     func() { l.Take(1) },
		"TakeUpTo": func() { l.TakeUpTo(1) },
		"Reserve":  func() { l.Reserve(1) },
		"Wait":     func() { _ = l.Wait(t.Context()) },
		"SetLimit": func() { _ = l.SetLimit(ratelimit.PerSecond(1)) },
		"Reset":    func() { l.Reset() },
	} {
		assert.PanicsWithValue(t, "ratelimit: method called on a zero Limiter; use New", f, name)
	}
	var r ratelimit.Reservation
	assert.False(t, r.OK())
	assert.Equal(t, ratelimit.InfDuration, r.Delay())
	assert.Equal(t, ratelimit.InfDuration, r.DelayFrom(t0))
	r.Cancel()
	r.CancelAt(t0)
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// edgeCaseLimits have rates that are hard to represent: thirds, primes, one event per day, and more
// than one event per nanosecond.
var edgeCaseLimits = []ratelimit.Limit{
	{Events: 3, Period: time.Second, Burst: 3},
	{Events: 7, Period: time.Second, Burst: 1},
	{Events: 1, Period: 24 * time.Hour, Burst: 1},
	{Events: 999_983, Period: time.Second, Burst: 1000},
	{Events: 13, Period: 17 * time.Millisecond, Burst: 5},
	{Events: 1, Period: 1, Burst: 10},
	{Events: 1, Period: 1024, Burst: 3},
	{Events: 5_000_000_000, Period: time.Second, Burst: 5_000_000_000},
	{Events: 600_000_000, Period: time.Second, Burst: 1},
	{Events: 11, Period: 7 * 24 * time.Hour, Burst: 20},
	{Events: 1 << 40, Period: 3, Burst: 1 << 50},
}

// If the interval between events is a whole number of nanoseconds, results have no rounding error.
// For example, at 10 events per second, the next event is due in exactly 100 ms.
func TestWholeNanosecondsAreExact(t *testing.T) {
	rnd := rand.New(rand.NewPCG(17, 18))
	for range testkit.Cases(t, 3000) {
		gap := time.Duration(1 + rnd.Int64N(1<<rnd.IntN(44)))
		events := 1 + rnd.Int64N(min(1000, 1+int64(time.Hour/gap)))
		l := ratelimit.Limit{Events: events, Period: time.Duration(events) * gap, Burst: 1 + rnd.Int64N(100)}
		limiter := must(ratelimit.New(l))
		now := t0.Add(time.Duration(rnd.Int64N(int64(time.Hour))))
		r := limiter.TakeAt(now, l.Burst)
		require.Equal(t, time.Duration(l.Burst)*gap, r.ResetAfter, "%v", l)
		n := 1 + rnd.Int64N(l.Burst)
		require.Equal(t, time.Duration(n)*gap, limiter.TakeAt(now, n).RetryAfter, "%v", l)
		require.Equal(t, time.Duration(n)*gap, limiter.ReserveAt(now, n).DelayFrom(now), "%v", l)
		at := now.Add(time.Duration(rnd.Int64N(int64(gap))))
		require.Equal(t, time.Duration(n)*gap+gap-at.Sub(now), limiter.TakeAt(at, 1).RetryAfter, "%v", l)
	}
}

// Negative or huge costs, which can come from untrusted input such as a request size, must not
// create tokens.
func TestOutOfRangeCosts(t *testing.T) {
	k := must(ratelimit.NewKeyed(ratelimit.PerHour(100)))
	m := must(ratelimit.NewMulti([]ratelimit.Limit{ratelimit.PerHour(100), ratelimit.PerDay(1000)}))
	l := must(ratelimit.New(ratelimit.PerHour(100)))
	log := must(ratelimit.NewSlidingLog(ratelimit.PerHour(100)))
	tiered := must(ratelimit.NewTiered(ratelimit.PerHour(60), 40, l))
	key := k.KeyString("a")
	for _, allow := range []func(time.Time, int64) bool{key.AllowAt, m.AllowAt, log.AllowAt, tiered.AllowAt} {
		for _, n := range []int64{-1, -100, math.MinInt64, math.MinInt64 + 1, math.MaxInt64, math.MaxInt64 - 1, 1 << 62, 101} {
			require.False(t, allow(t0, n), "%d", n)
		}
		require.True(t, allow(t0, 100))
		for _, n := range []int64{-1, math.MinInt64, math.MaxInt64, 1} {
			require.False(t, allow(t0, n), "%d", n)
		}
	}
}

// FuzzLimiter checks that no combination of limit, times and costs causes a panic, a negative
// delay, or more events than the limit allows.
func FuzzLimiter(f *testing.F) {
	f.Add(int64(3), int64(time.Second), int64(5), []byte("\x01\x00\x00\x00\x01\x02\x03\x04"))
	f.Add(int64(1), int64(1), int64(1), []byte("\xff\xff\xff\xff\x80\x00\x00\x01"))
	f.Add(int64(math.MaxInt64), int64(math.MaxInt64), int64(1<<61-1), []byte("abcdefgh"))
	f.Add(int64(1<<40), int64(3), int64(1<<50), []byte("12345678"))
	f.Fuzz(func(t *testing.T, events, period, burst int64, data []byte) {
		l := ratelimit.Limit{Events: events, Period: time.Duration(period), Burst: burst}
		limiter, err := ratelimit.New(l)
		if err != nil {
			require.ErrorIs(t, err, ratelimit.ErrInvalidLimit)
			return
		}
		l = limiter.Limit()
		key := must(ratelimit.NewKeyed(l)).KeyHash(1)
		var admitted float64
		low, high := int64(math.MaxInt64), int64(math.MinInt64)
		for i := 0; len(data) >= 4; i++ {
			at := int64(int16(binary.LittleEndian.Uint16(data))) << (data[3] % 32)
			n := int64(int8(data[2])) << (data[3] % 56)
			now := t0.Add(time.Duration(at))
			r := limiter.TakeAt(now, n)
			require.Equal(t, r, key.TakeAt(now, n))
			require.False(t, r.RetryAfter < 0 || r.ResetAfter < 0 || r.Remaining < 0 || r.Remaining > l.Burst, "%+v", r)
			require.Equal(t, !r.Allowed, r.RetryAfter > 0, "%+v", r)
			if r.Allowed {
				admitted += float64(n)
				low, high = min(low, at), max(high, at)
			}
			res := limiter.ReserveAt(now, n)
			require.GreaterOrEqual(t, res.DelayFrom(now), time.Duration(0))
			if delay := res.DelayFrom(now); res.OK() && delay > 0 {
				res.CancelAt(now)
			} else if res.OK() {
				admitted += float64(n)
				low, high = min(low, at), max(high, at)
				require.Equal(t, n, firstResult(key.TakeUpToAt(now, n)))
			}
			data = data[4:]
		}
		if admitted > 0 {
			bound := float64(l.Burst) + float64(l.Events)*(float64(high-low)+1)/float64(l.Period)
			require.LessOrEqual(t, admitted, bound*(1+1e-9), "%v", l)
		}
	})
}

func TestAlignToDistantTime(t *testing.T) {
	for _, year := range []int{0, 1, 1900, 2020, 2200, 9999} {
		synctest.Test(t, func(t *testing.T) { // the clock starts at midnight UTC
			opts := []ratelimit.Option{
				ratelimit.WithAlgorithm(ratelimit.FixedWindow),
				ratelimit.WithAlign(time.Date(year, 1, 1, 9, 20, 0, 0, time.UTC)),
			}
			l := must(ratelimit.New(ratelimit.PerHour(10), opts...))
			assert.Equal(t, 20*time.Minute, l.Take(1).ResetAfter, "year %d", year)
			require.NoError(t, l.SetLimit(ratelimit.PerDay(10)))
			assert.Equal(t, 9*time.Hour+20*time.Minute, l.Take(1).ResetAfter, "year %d, after SetLimit", year)

			k := must(ratelimit.NewKeyedMulti([]ratelimit.Limit{ratelimit.PerHour(10), ratelimit.PerDay(1)}, opts...))
			require.True(t, k.AllowString("ann"))
			assert.Equal(t, 9*time.Hour+20*time.Minute, k.KeyString("ann").Take(1).RetryAfter, "year %d, Keyed", year)
		})
	}
}

// A wide sliding window, whose state does not fit in one word, must also match the reference
// implementation.
func TestWideSlidingWindow(t *testing.T) {
	rnd := rand.New(rand.NewPCG(81, 82))
	for range testkit.Cases(t, 10) {
		l := ratelimit.Limit{Events: 1000 + rnd.Int64N(1000), Period: time.Duration(1e5 + rnd.Int64N(1e5))}
		checkAgainstReference(t, rnd, l, ratelimit.SlidingWindow, 100)
	}
	_, err := ratelimit.NewKeyed(ratelimit.PerSecond(32_767), ratelimit.WithAlgorithm(ratelimit.SlidingWindow))
	require.NoError(t, err, "the largest limit that fits in one word")
	_, err = ratelimit.NewKeyed(ratelimit.PerSecond(32_768), ratelimit.WithAlgorithm(ratelimit.SlidingWindow))
	require.ErrorIs(t, err, ratelimit.ErrInvalidLimit)
	_, err = ratelimit.NewKeyed(ratelimit.PerSecond(1<<20), ratelimit.WithAlgorithm(ratelimit.SlidingWindow))
	assert.EqualError(t, err, "ratelimit: invalid limit: events of 1048576/s is 1048576, want at most 32767 in a sliding window of that length")
}

func TestWideConcurrent(t *testing.T) {
	limiter := must(ratelimit.New(ratelimit.PerSecond(1_000_000), ratelimit.WithAlgorithm(ratelimit.SlidingWindow)))
	require.True(t, limiter.AllowAt(t0, 999_000))
	var allowed atomic.Int64
	var group sync.WaitGroup
	for g := range 4 {
		group.Go(func() {
			for i := range 500 {
				if limiter.AllowAt(t0, 1) {
					allowed.Add(1)
				}
				r := limiter.ReserveAt(t0, 2000)
				r.CancelAt(t0)
				if g == 0 && i%50 == 0 {
					if err := limiter.SetLimitAt(t0, ratelimit.PerSecond(1_000_000)); err != nil {
						panic(err)
					}
				}
			}
		})
	}
	group.Wait()
	assert.EqualValues(t, 1000, allowed.Load())
}
