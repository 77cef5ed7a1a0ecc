package vclock_test

// These tests follow the documented procedures that can lose data.

import (
	"slices"
	"testing"

	"github.com/distkit/distkit/vclock"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// The steps in docs/vclock.md must withstand a hint that is redelivered after a restart, a delayed
// write, and a new write that reaches a replica before it has purged.
func TestPurgeTombstones(t *testing.T) {
	type siblings = vclock.Siblings[string]
	var a, b siblings
	epoch := 0
	send := func(to *siblings, s siblings, sentIn int) {
		if sentIn == epoch {
			*to = to.Merge(s)
		}
	}
	a, _ = a.Put(vclock.Clock{}, "a", "deleted")
	delayed := a
	hintLog := []siblings{a}
	replayHints := func() {
		for _, hint := range hintLog {
			send(&b, hint, epoch)
		}
	}
	replayHints() // the log has not recorded this delivery yet
	tombstone := a.Discard(a.Context())
	a = tombstone
	purge := func(s *siblings) {
		if s.Equal(tombstone) {
			*s = siblings{}
		}
	}

	send(&b, tombstone, epoch)   // step 1
	hintLog = nil                // step 2
	epoch++                      // step 3
	floor := tombstone.Context() // step 4
	purge(&a)                    // step 5

	rewritten, _ := a.Put(floor, "a", "new")
	assert.Equal(t, []string{"new"}, slices.Collect(b.Merge(rewritten).Values()), "a write before b purges")
	purge(&b)
	replayHints()
	assert.Zero(t, b.Len(), "values after a restart replays the hint log")
	send(&a, delayed, 0)
	assert.Zero(t, a.Len(), "values after a delayed write")
}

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

// Skipping a departed member's messages as CatchUp describes must not skip anyone else's, even if
// one is in flight and the first skip releases another message from the departed member.
func TestCatchUpAfterDeparture(t *testing.T) {
	a, b, gone := newCausal(t, "a"), newCausal(t, "b"), newCausal(t, "gone")
	applied := map[*vclock.Causal[string]][]string{}
	receive := func(c *vclock.Causal[string], from string, stamp vclock.Clock, m string) {
		delivered, err := c.Receive(from, stamp, m)
		require.NoError(t, err)
		applied[c] = append(applied[c], delivered...)
	}
	receive(a, "gone", gone.Send(), "only to a")
	receive(b, "gone", gone.Send(), "only to b") // buffered
	inFlight := a.Send()

	for a.Clock().Get("gone") != b.Clock().Get("gone") {
		highest := max(a.Clock().Get("gone"), b.Clock().Get("gone"))
		skip, err := vclock.Make(vclock.Dot{ID: "gone", N: highest})
		require.NoError(t, err)
		applied[a] = append(applied[a], a.CatchUp(skip)...)
		applied[b] = append(applied[b], b.CatchUp(skip)...)
	}
	receive(b, "a", inFlight, "from a")
	receive(a, "b", b.Send(), "from b")
	assert.Equal(t, []string{"only to a", "from b"}, applied[a])
	assert.Equal(t, []string{"only to b", "from a"}, applied[b])
}

// A server restored from a backup takes a new ID, because it wrote again after the backup was made.
func TestNewActorAfterRestore(t *testing.T) {
	id := vclock.NewActor("a")
	backup, _ := vclock.Siblings[string]{}.Put(vclock.Clock{}, id, "backed up")
	peer, _ := backup.Put(backup.Context(), id, "before the restore")

	id = vclock.NewActor("a")
	restored, _ := backup.Put(backup.Context(), id, "after the restore")
	assert.ElementsMatch(t, []string{"before the restore", "after the restore"}, slices.Collect(peer.Merge(restored).Values()))
}
