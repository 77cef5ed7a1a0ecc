package redislimit

import (
	"crypto/sha256"
	"fmt"
	"math/big"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/distkit/distkit/internal/testkit"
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

// Charging every chunk that fits must take as many of the n events as possible.
func TestAppendChunks(t *testing.T) {
	for n := int64(0); n <= 70; n++ {
		chunks := appendChunks(nil, n)
		var sum int64
		for _, p := range chunks {
			sum += p
		}
		assert.Equal(t, n, sum)
		for capacity := int64(0); capacity <= 80; capacity++ {
			left := capacity
			for _, p := range chunks {
				if p <= left {
					left -= p
				}
			}
			assert.Equal(t, min(n, capacity), capacity-left, "%d events with capacity for %d", n, capacity)
		}
	}
	assert.Len(t, appendChunks(nil, 1_000_000), 20)
}

// Distinct keys have distinct names, and a key cannot choose its cluster slot.
func TestKeyNames(t *testing.T) {
	n, err := newNaming("p:")
	require.NoError(t, err)
	for key, want := range map[string]string{
		"alice": "p:alice", "a}b": "p:a}b", "": "p:{}", "{x}y": "p:{7b787d79}", "{": "p:{7b}",
		"7b787d79": "p:7b787d79", "sha256:": "p:sha256:",
	} {
		assert.Equal(t, want, n.name(key))
	}
	long := strings.Repeat("a", maxRawKeyLen)
	assert.Equal(t, "p:"+long, n.name(long))
	assert.Equal(t, fmt.Sprintf("p:{sha256:%x}", sha256.Sum256([]byte(long+"a"))), n.name(long+"a"))
	for _, prefix := range []string{"", "a:", "{tag}:", "x{tag}{", "}"} {
		_, err := newNaming(prefix)
		assert.NoError(t, err, "%q", prefix)
	}
	for _, prefix := range []string{"{", "a{b", "{}", "{}{x}"} {
		_, err := newNaming(prefix)
		assert.ErrorContains(t, err, "{ is allowed only in a hash tag", "%q", prefix)
	}
}

// Keys that are in use stay cached, while idle ones are evicted. A flood of keys must not grow the
// cache beyond its bound.
func TestTwoGenCache(t *testing.T) {
	r := twoGenCache[int]{}
	g := r.shard(16)
	g.put(16, 1, 100, 10)
	g.put(32, 2, 105, 10)
	g.put(32, 2, 111, 10) // moves key 16 to the old generation
	v, ok := g.get(16)
	assert.True(t, ok)
	assert.Equal(t, 1, v)
	g.put(32, 2, 122, 10)
	_, ok = g.get(16)
	assert.False(t, ok)
	_, ok = g.get(32)
	assert.True(t, ok)
	for i := range uint64(3 * perGeneration) {
		g.put(1000+i, 3, 123, 10)
	}
	assert.LessOrEqual(t, len(g.young)+len(g.old), 2*perGeneration)
	g.put(1, 1, 500, 10) // a long pause evicts both generations
	assert.Equal(t, 1, len(g.young)+len(g.old))
	g.drop(1)
	_, ok = g.get(1)
	assert.False(t, ok)
}
