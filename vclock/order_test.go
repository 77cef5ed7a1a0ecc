package vclock_test

import (
	"math/rand/v2"
	"testing"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/vclock"
	"github.com/stretchr/testify/require"
)

// flip returns the ordering that results from swapping the operands of Compare.
func flip(o vclock.Ordering) vclock.Ordering {
	switch o {
	case vclock.Before:
		return vclock.After
	case vclock.After:
		return vclock.Before
	}
	return o
}

// Clocks must form a distributive lattice with Merge as the join and Meet as the meet.
func TestLattice(t *testing.T) {
	testkit.NotUnderRace(t)
	rng := rand.New(rand.NewPCG(3, 4))
	for range testkit.Cases(t, testkit.Size(t, 2000, 10_000)) {
		ta := randomReference(rng)
		tb := ta.mutate(rng)
		tc := tb.mutate(rng)
		a, b, c := ta.clock(t), tb.clock(t), tc.clock(t)

		require.Equal(t, a, a.Merge(a))
		require.Equal(t, a, a.Meet(a))
		require.Equal(t, a.Merge(b), b.Merge(a))
		require.Equal(t, a.Meet(b), b.Meet(a))
		require.Equal(t, a.Merge(b).Merge(c), a.Merge(b.Merge(c)))
		require.Equal(t, a.Meet(b).Meet(c), a.Meet(b.Meet(c)))
		require.Equal(t, a, a.Merge(a.Meet(b)), "absorption")
		require.Equal(t, a, a.Meet(a.Merge(b)), "absorption")
		require.Equal(t, a.Meet(b.Merge(c)), a.Meet(b).Merge(a.Meet(c)), "distributivity")
		require.Equal(t, a, a.Merge(vclock.Clock{}))
		require.Equal(t, vclock.Clock{}, a.Meet(vclock.Clock{}))

		require.Equal(t, a.Compare(b), flip(b.Compare(a)))
		require.Equal(t, a.Descends(b), a.Merge(b) == a)
		require.Equal(t, a.Descends(b), a.Meet(b) == b)
		require.True(t, a.Merge(b).Descends(a))
		require.True(t, a.Descends(a.Meet(b)))
		if a.Descends(b) && b.Descends(c) {
			require.True(t, a.Descends(c), "transitivity")
		}
		require.Equal(t, vclock.After, a.Tick("b").Compare(a))
	}
}

// In a random execution, Compare must agree exactly with the happened-before relation, which the
// test tracks as explicit sets of events.
func TestCausality(t *testing.T) {
	type event struct {
		past  map[int]bool
		clock vclock.Clock
	}
	hosts := []string{"a", "b", "c", "dd", "e"}
	for run := range testkit.Seeds(t, 30) {
		rng := rand.New(rand.NewPCG(5, uint64(run)))
		var events []event
		var messages []event
		state := make([]event, len(hosts))
		for n := range 70 {
			h := rng.IntN(len(hosts))
			next := event{map[int]bool{n: true}, state[h].clock}
			for e := range state[h].past {
				next.past[e] = true
			}
			if len(messages) > 0 && rng.IntN(2) == 0 { // messages may be delayed, duplicated or reordered
				m := messages[rng.IntN(len(messages))]
				for e := range m.past {
					next.past[e] = true
				}
				next.clock = next.clock.Merge(m.clock)
			}
			next.clock = next.clock.Tick(hosts[h])
			if rng.IntN(2) == 0 {
				messages = append(messages, next)
			}
			state[h] = next
			events = append(events, next)
		}
		for i, a := range events {
			checkClock(t, a.clock)
			for j, b := range events {
				want := vclock.Concurrent
				switch {
				case i == j:
					want = vclock.Equal
				case b.past[i]:
					want = vclock.Before
				case a.past[j]:
					want = vclock.After
				}
				require.Equal(t, want, a.clock.Compare(b.clock), "events %d and %d of run %d", i, j, run)
			}
		}
	}
}

// These cases mirror Riak's vector clock tests.
func TestRiakCases(t *testing.T) {
	var fresh vclock.Clock
	a1, b1 := fresh.Tick("a"), fresh.Tick("b")
	require.True(t, a1.Descends(fresh))
	require.True(t, b1.Descends(fresh))
	require.False(t, a1.Descends(b1))
	a2 := a1.Tick("a")
	c := a2.Merge(b1).Tick("c")
	require.True(t, c.Descends(a2))
	require.True(t, c.Descends(b1))
	require.False(t, b1.Descends(c))
	require.False(t, b1.Descends(a1))
	require.Equal(t, []uint64{2, 1, 1}, []uint64{c.Get("a"), c.Get("b"), c.Get("c")})

	merges := []struct{ left, right, want reference }{
		{reference{"5": 5}, reference{"6": 6, "7": 7}, reference{"5": 5, "6": 6, "7": 7}},
		{reference{"6": 6, "7": 7}, reference{"5": 5}, reference{"5": 5, "6": 6, "7": 7}},
		{reference{"1": 1, "2": 1}, reference{"1": 1, "3": 1}, reference{"1": 1, "2": 1, "3": 1}},
		{reference{"1": 1, "2": 2, "4": 4}, reference{"3": 3, "4": 3}, reference{"1": 1, "2": 2, "3": 3, "4": 4}},
		{reference{}, reference{"1": 1}, reference{"1": 1}},
		{reference{}, reference{}, reference{}},
	}
	for _, m := range merges {
		require.Equal(t, m.want.clock(t), m.left.clock(t).Merge(m.right.clock(t)))
	}
}

func TestOrderingString(t *testing.T) {
	require.Equal(t, "equal before after concurrent invalid", vclock.Equal.String()+" "+vclock.Before.String()+" "+
		vclock.After.String()+" "+vclock.Concurrent.String()+" "+vclock.Ordering(9).String())
}
