package vclock_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/vclock"
	"github.com/stretchr/testify/require"
)

// reference is a naive map-based vector clock. Unlike Clock, it may contain zero counters.
type reference map[string]uint64

func (t reference) leq(o reference) bool {
	for id, n := range t {
		if n > o[id] {
			return false
		}
	}
	return true
}

func (t reference) compare(o reference) vclock.Ordering {
	switch le, ge := t.leq(o), o.leq(t); {
	case le && ge:
		return vclock.Equal
	case le:
		return vclock.Before
	case ge:
		return vclock.After
	}
	return vclock.Concurrent
}

func (t reference) combine(o reference, pick func(a, b uint64) uint64) reference {
	r := reference{}
	for id := range t {
		r[id] = pick(t[id], o[id])
	}
	for id := range o {
		r[id] = pick(t[id], o[id])
	}
	return r
}

func larger(a, b uint64) uint64  { return max(a, b) }
func smaller(a, b uint64) uint64 { return min(a, b) }

// clock converts t to a Clock.
func (t reference) clock(tb testing.TB) vclock.Clock {
	var dots []vclock.Dot
	for id, n := range t {
		dots = append(dots, vclock.Dot{ID: id, N: n})
	}
	c, err := vclock.Make(dots...)
	require.NoError(tb, err)
	return c
}

func (t reference) String() string {
	var parts []string
	for _, id := range slices.Sorted(maps.Keys(t)) {
		if t[id] > 0 {
			parts = append(parts, fmt.Sprintf("%s:%d", quoted(id), t[id]))
		}
	}
	return "{" + strings.Join(parts, ", ") + "}"
}

// ids is kept small so that random clocks share IDs. It includes edge cases: the empty ID, IDs that
// are prefixes of each other or differ in a single byte, and lengths around one word, two words and
// the one-byte varint limit.
var ids = []string{
	"", "a", "aa", "ab", "b", "node-000", "node-001", "node-010", "node-0010", "node-01", "mode-000", "z\x00", "z\xff", "é",
	"1234567", "123X567", "1234567812345678", "1234567X12345678", "123456781234567", "1234567X1234567", "X23456781234567", "12345678X234567812345678",
	strings.Repeat("k", 127), strings.Repeat("k", 128), strings.Repeat("k", 128) + "l",
}

// counters includes values on both sides of the varint length boundaries.
var counters = []uint64{0, 1, 1, 2, 3, 126, 127, 128, 129, 16383, 16384, 1 << 21, 1<<35 - 1, 1 << 56, 1<<62 - 1, 1 << 62}

func randomReference(rng *rand.Rand) reference {
	t := reference{}
	for range rng.IntN(10) {
		t[ids[rng.IntN(len(ids))]] = counters[rng.IntN(len(counters))]
	}
	return t
}

// mutate returns a copy of t with up to two entries changed. Comparing it with t yields every
// ordering reasonably often.
func (t reference) mutate(rng *rand.Rand) reference {
	r := maps.Clone(t)
	for range rng.IntN(3) {
		r[ids[rng.IntN(len(ids))]] = counters[rng.IntN(len(counters))]
	}
	return r
}

// checkClock verifies the invariants of any Clock.
func checkClock(t testing.TB, c vclock.Clock) {
	t.Helper()
	require.NoError(t, vclock.Validate(c.Enc()))
	n := 0
	for id, v := range c.All() {
		n++
		require.Equal(t, v, c.Get(id))
		require.NotZero(t, v)
	}
	require.Equal(t, n, c.Len())
	require.Equal(t, c.Len() == 0, c == vclock.Clock{})
}

func TestClockMatchesReference(t *testing.T) {
	testkit.NotUnderRace(t)
	rng := rand.New(rand.NewPCG(1, 2))
	orderings := map[vclock.Ordering]int{}
	pairs := testkit.Size(t, 1500, 20_000)
	for range testkit.Cases(t, pairs) {
		ta := randomReference(rng)
		tb := ta.mutate(rng)
		if rng.IntN(2) == 0 {
			tb = randomReference(rng)
		}
		a, b := ta.clock(t), tb.clock(t)
		checkClock(t, a)
		require.Equal(t, ta.String(), a.String(), "%q", a.Enc())
		want := ta.compare(tb)
		orderings[want]++
		require.Equal(t, want, a.Compare(b), "%v %v", a, b)
		require.Equal(t, want == vclock.Equal, a == b)
		require.Equal(t, tb.leq(ta), a.Descends(b))

		merged, meet := a.Merge(b), a.Meet(b)
		checkClock(t, merged)
		checkClock(t, meet)
		require.Equal(t, ta.combine(tb, larger).clock(t), merged)
		require.Equal(t, ta.combine(tb, smaller).clock(t), meet)

		id := ids[rng.IntN(len(ids))]
		require.Equal(t, ta[id], a.Get(id))
		if ta[id] < 1<<62 {
			ticked := maps.Clone(ta)
			ticked[id]++
			c := a.Tick(id)
			checkClock(t, c)
			require.Equal(t, ticked.clock(t), c)
			require.True(t, c.Contains(vclock.Dot{ID: id, N: ta[id] + 1}))
			require.False(t, a.Contains(vclock.Dot{ID: id, N: ta[id] + 1}))
		}
		other := ids[rng.IntN(len(ids))]
		rest := maps.Clone(ta)
		delete(rest, id)
		delete(rest, other)
		c := a.Without(id, other)
		checkClock(t, c)
		require.Equal(t, rest.clock(t), c)
	}
	for _, o := range []vclock.Ordering{vclock.Equal, vclock.Before, vclock.After, vclock.Concurrent} {
		require.Greater(t, orderings[o], pairs/40, "pairs that are %v", o)
	}
}

// quoted returns id as a JSON string, except that invalid UTF-8 bytes are written as \x escapes.
func quoted(id string) string {
	q := strconv.Quote(id)
	return strings.ReplaceAll(q, `\x00`, `\u0000`)
}

// Real clocks tend to have the same IDs and counters of similar size. Exercise that case with IDs
// of many lengths that differ in a single byte, and counters of every varint length that differ in
// arbitrary bytes.
func TestSimilarClocksMatchReference(t *testing.T) {
	rng := rand.New(rand.NewPCG(3, 4))
	for round := range testkit.Cases(t, testkit.Size(t, 1000, 4000)) {
		size, ta, tb := 1+round%135, reference{}, reference{}
		for range 1 + rng.IntN(6) {
			id := []byte(strings.Repeat("a", size))
			id[rng.IntN(size)] = byte(rng.IntN(256))
			n := rng.Uint64() >> (2 + rng.IntN(62))
			ta[string(id)] = max(1, n)
			if rng.IntN(8) == 0 {
				id[rng.IntN(size)]++
			}
			tb[string(id)] = max(1, n^rng.Uint64()>>(2+rng.IntN(62))&(n|n>>1))
		}
		a, b := ta.clock(t), tb.clock(t)
		require.Equal(t, ta.compare(tb), a.Compare(b), "%v %v", a, b)
		require.Equal(t, ta.combine(tb, larger).clock(t), a.Merge(b))
		require.Equal(t, ta.combine(tb, smaller).clock(t), a.Meet(b))
	}
}
