package redislimit

import (
	"math/big"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/ratelimit"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// rational returns a span in microseconds as an exact fraction.
func (r *rate) rational(s span) *big.Rat {
	part := big.NewRat(s.part, r.unit)
	return part.Add(part, new(big.Rat).SetInt64(s.whole))
}

// floor returns r rounded down. r must not be negative.
func floor(r *big.Rat) int64 { return new(big.Int).Quo(r.Num(), r.Denom()).Int64() }

func ceil(r *big.Rat) int64 {
	n := floor(r)
	if new(big.Rat).SetInt64(n).Cmp(r) < 0 {
		n++
	}
	return n
}

// Span arithmetic must match exact fractions, including for awkward rates and rates near the ends
// of the valid range.
func TestRateAgainstFractions(t *testing.T) {
	testkit.NotUnderRace(t)
	rnd := rand.New(rand.NewPCG(3, 5))
	tried := 0
	for range testkit.Cases(t, 8000) {
		l := ratelimit.Limit{
			Events: 1 + rnd.Int64N(1<<(1+rnd.IntN(40))),
			Period: time.Duration(1 + rnd.Int64N(1<<(1+rnd.IntN(55)))),
			Burst:  1 + rnd.Int64N(1<<(1+rnd.IntN(40))),
		}
		q, err := newRate(l)
		if err != nil {
			assert.ErrorIs(t, err, ratelimit.ErrInvalidLimit)
			continue
		}
		tried++
		token := big.NewRat(int64(l.Period), 1000) // µs
		token.Quo(token, new(big.Rat).SetInt64(l.Events))
		times := func(n int64) *big.Rat { return new(big.Rat).Mul(token, new(big.Rat).SetInt64(n)) }
		fill := times(l.Burst)
		require.Zero(t, q.rational(q.fill).Cmp(fill), "%v", l)

		debt := q.cost(rnd.Int64N(l.Burst + 1))
		exact := new(big.Rat).Set(q.rational(debt))
		n := 1 + rnd.Int64N(l.Burst)
		exact.Add(exact, times(n))
		after, ok := q.charge(debt, n)
		require.Zero(t, q.rational(after).Cmp(exact), "%v: %d after %v", l, n, debt)
		require.Equal(t, exact.Cmp(fill) <= 0, ok, "%v: %d after %v", l, n, debt)
		wait := new(big.Rat).Sub(exact, fill)
		if wait.Sign() > 0 {
			require.Equal(t, time.Duration(ceil(wait))*time.Microsecond, q.retryAfter(debt, n))
		} else {
			require.Zero(t, q.retryAfter(debt, n))
			left := new(big.Rat).Sub(fill, exact)
			require.Equal(t, floor(left.Quo(left, token)), q.remaining(after))
		}
		require.Equal(t, time.Duration(ceil(q.rational(debt)))*time.Microsecond, q.ceil(debt))
	}
	assert.Greater(t, tried, 5_000)
}
