package rule

import (
	"math"
	"math/big"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func must(r Rule, err *RangeError) Rule {
	if err != nil {
		panic(*err)
	}
	return r
}

// edgeCaseLimits have rates that are hard to represent: thirds, primes, one event per day, and more
// than one event per nanosecond.
var edgeCaseLimits = []Limit{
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

// randomLimit returns a valid limit whose fields vary over many orders of magnitude.
func randomLimit(rnd *rand.Rand) Limit {
	for {
		l := Limit{
			Events: 1 + rnd.Int64N(1<<rnd.IntN(40)),
			Period: 1 + time.Duration(rnd.Int64N(1<<rnd.IntN(53))),
			Burst:  1 + rnd.Int64N(1<<rnd.IntN(30)),
		}
		if _, err := newBucket(l); err == nil {
			return l
		}
	}
}

// Starting at any time, k full periods replenish k*Events tokens, plus at most one unit of
// rounding.
func TestRefillIsExact(t *testing.T) {
	rnd := rand.New(rand.NewPCG(1, 2))
	for i := range testkit.Cases(t, 10_000) {
		l := randomLimit(rnd)
		if i < len(edgeCaseLimits) {
			l = edgeCaseLimits[i]
		}
		r := must(newBucket(l))
		fine, coarse := r.fine, r.coarse
		from := rnd.Int64N(MaxTime)
		k := rnd.Int64N(max(1, (MaxTime-from)/int64(l.Period)))
		// Convert k*Events tokens to units, rounding down.
		want := new(big.Int).Mul(big.NewInt(k), big.NewInt(l.Events))
		want.Rsh(want.Lsh(want, uint(fine)), uint(coarse))
		got := big.NewInt(r.VirtualTime(from+k*int64(l.Period)) - r.VirtualTime(from))
		over := new(big.Int).Sub(got, want)
		require.True(t, over.Sign() >= 0 && over.Cmp(big.NewInt(1)) <= 0, "%v: %v of %v after %d periods from %d", l, got, want, k, from)
	}
}

// VirtualTime must be within one unit of the exact value, and RealTime must be its inverse.
func TestVirtualTimeAccuracy(t *testing.T) {
	rnd := rand.New(rand.NewPCG(3, 4))
	for i := range testkit.Cases(t, 10_000) {
		l := randomLimit(rnd)
		if i < len(edgeCaseLimits) {
			l = edgeCaseLimits[i]
		}
		r := must(newBucket(l))
		fine, coarse := r.fine, r.coarse
		now := 1 + rnd.Int64N(MaxTime)
		exact := new(big.Int).Mul(big.NewInt(now), big.NewInt(l.Events))
		exact.Lsh(exact, uint(fine))
		exact.Div(exact, new(big.Int).Lsh(big.NewInt(int64(l.Period)), uint(coarse)))
		off := r.VirtualTime(now) - exact.Int64()
		if l.Events<<fine == 2*int64(l.Period)<<coarse { // exactly two units per nanosecond
			require.EqualValues(t, -1, off)
		} else {
			require.True(t, off == 0 || off == 1, "%v at %d is off by %d", l, now, off)
		}

		u := r.VirtualTime(now)
		if at := r.RealTime(u); at > 0 {
			require.GreaterOrEqual(t, r.VirtualTime(at), u)
			require.Less(t, r.VirtualTime(at-1), u)
		}
	}
	r := must(newBucket(Limit{Events: 1, Period: math.MaxInt64, Burst: 1 << 59}))
	assert.Equal(t, int64(math.MaxInt64), r.RealTime(1<<59), "RealTime should saturate beyond MaxTime")
	assert.Zero(t, r.RealTime(0))
	assert.Zero(t, r.RealTime(math.MinInt64))
}

// A bucket uses the smallest unit for which the burst fits in the state and the rate is at most two
// units per nanosecond.
func TestUnits(t *testing.T) {
	for _, c := range []struct {
		limit        Limit
		fine, coarse uint8
		burst        int64
	}{
		{Limit{1, time.Second, 1}, 30, 0, 1 << 30},
		{Limit{3, time.Second, 3}, 29, 0, 3 << 29},
		{Limit{1, 1024, 1}, 11, 0, 1 << 11},
		{Limit{1, 1, 1}, 1, 0, 2},
		{Limit{1, time.Second, 1 << 50}, 9, 0, 1 << 59},
		{Limit{5e9, time.Second, 5e9}, 0, 2, 5e9 / 4},
		{Limit{Events: 1 << 40, Period: 3, Burst: 1 << 50}, 0, 38, 1 << 12},
	} {
		r := must(newBucket(c.limit))
		assert.Equal(t, []any{c.fine, c.coarse, c.burst}, []any{r.fine, r.coarse, r.burst}, "%v", c.limit)
	}
}

// A state is equivalent to a fresh one from its expiration time on, and still has debt until then.
func TestExpiresAt(t *testing.T) {
	rnd := rand.New(rand.NewPCG(15, 16))
	limit := Limit{10, time.Minute, 10}
	for _, r := range []Rule{must(newBucket(limit)), must(newWindow(limit, Fixed, 7)), must(newWindow(limit, Sliding, 7))} {
		for range testkit.Cases(t, 3000) {
			at := int64(time.Hour) + rnd.Int64N(int64(10*time.Minute))
			state, ok := r.Step(Fresh, at, 1+rnd.Int64N(10))
			require.True(t, ok)
			state = r.Refund(state, at, rnd.Int64N(11))
			end := r.ExpiresAt(state)
			q := Request{Now: end + rnd.Int64N(int64(3*time.Minute))>>rnd.IntN(64), N: 1 + rnd.Int64N(10)}
			var a, want Decision
			next, wantNext := r.Apply(state, q, &a), r.Apply(Fresh, q, &want)
			require.Equal(t, []any{wantNext, want}, []any{next, a})
			require.Equal(t, end > at, r.InDebt(state, max(at, end-1)))
		}
	}
}

func TestCheck(t *testing.T) {
	bucket, sliding := must(newBucket(Limit{10, time.Second, 10})), must(newWindow(Limit{10, time.Second, 10}, Sliding, 0))
	assert.NoError(t, Set{bucket, sliding}.Check([]int64{maxState, Fresh}))
	assert.ErrorContains(t, Set{bucket}.Check([]int64{maxState + 1}), "is full again at")
	assert.ErrorContains(t, sliding.Check(sliding.pack(window{index: 1 << 32})), "is number 4294967296")
}
