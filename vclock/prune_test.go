package vclock_test

import (
	"testing"

	"github.com/distkit/distkit/vclock"
	"github.com/stretchr/testify/assert"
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
