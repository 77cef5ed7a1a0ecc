package vclock_test

import (
	"maps"
	"math/rand/v2"
	"testing"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/vclock"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// Under the conditions of Clock.Without, a delayed message must not revert the value.
func TestPruneRetiredActor(t *testing.T) {
	type version struct {
		clock vclock.Clock
		value string
	}
	first := version{vclock.Clock{}.Tick("x").Tick("gone"), "first"}
	last := version{first.clock.Tick("gone"), "last"}
	x, y := last, first
	deliver := func(inFlight ...version) {
		for len(inFlight) > 0 {
			if inFlight[0].clock.Compare(y.clock) == vclock.After {
				y = inFlight[0]
			}
			inFlight = inFlight[1:]
			if x.clock == y.clock && len(inFlight) == 0 {
				x.clock = x.clock.Without("gone")
				y.clock = y.clock.Without("gone")
			}
		}
	}

	deliver(first)    // nothing else is in flight, but y is stale
	deliver(x, first) // y catches up while an old message is in flight
	want := version{vclock.Clock{}.Tick("x"), "last"}
	assert.Equal(t, want, x)
	assert.Equal(t, want, y)
}

// A clock must be equivalent to a set of dots, as in Riak's model, after any sequence of merges and
// ticks in which each actor continues from its own latest clock.
func TestClockMatchesDotSet(t *testing.T) {
	for run := range testkit.Seeds(t, 40) {
		rng := rand.New(rand.NewPCG(15, uint64(run)))
		type register struct {
			clock vclock.Clock
			dots  map[vclock.Dot]bool
		}
		registers := make([]register, 6)
		last := map[string]register{}
		for range 150 {
			i, j := rng.IntN(len(registers)), rng.IntN(len(registers))
			r, o := registers[i], registers[j]
			id := ids[rng.IntN(5)]
			if rng.IntN(2) == 0 {
				o = last[id]
			}
			r = register{r.clock.Merge(o.clock), maps.Clone(r.dots)}
			if r.dots == nil {
				r.dots = map[vclock.Dot]bool{}
			}
			maps.Copy(r.dots, o.dots)
			if o.clock == last[id].clock {
				r.clock = r.clock.Tick(id)
				r.dots[vclock.Dot{ID: id, N: r.clock.Get(id)}] = true
				last[id] = r
			}
			registers[i] = r
			for d := range r.dots {
				require.True(t, r.clock.Contains(d))
			}
			var sum uint64
			for _, n := range r.clock.All() {
				sum += n
			}
			require.Len(t, r.dots, int(sum))
			for _, o := range registers {
				within := true
				for d := range o.dots {
					within = within && r.dots[d]
				}
				require.Equal(t, within, r.clock.Descends(o.clock))
			}
		}
	}
}

// A zero counter must be equivalent to a missing entry. Another widely used implementation stores
// zeros and misorders one in twelve such pairs.
func TestZeroCounterEqualsMissing(t *testing.T) {
	one := reference{"d": 1}.clock(t)
	zero := reference{"b": 0}.clock(t)
	require.Equal(t, vclock.Clock{}, zero)
	require.Equal(t, vclock.After, one.Compare(zero))
	require.Equal(t, vclock.Equal, vclock.Clock{}.Compare(zero))
	require.NotEqual(t, vclock.Concurrent, one.Compare(one))
	require.True(t, zero.Contains(vclock.Dot{ID: "b"}))
}
