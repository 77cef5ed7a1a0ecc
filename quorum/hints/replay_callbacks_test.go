package hints_test

import (
	"context"
	"os"
	"runtime"
	"testing"
	"time"

	"github.com/distkit/distkit/quorum/hints"
	"github.com/stretchr/testify/require"
)

// A panic or runtime.Goexit in the send function fails only the hint being sent. The remaining
// hints must still be delivered.
func TestReplaySendPanicOrGoexit(t *testing.T) {
	m := memoryWithHints(t, 4)
	var remaining int
	err := hints.Replay(t.Context(), m, "a", func(_ context.Context, h hints.Hint) error {
		switch h.ID {
		case 2:
			panic("oops")
		case 3:
			runtime.Goexit()
		}
		return nil
	})
	require.Error(t, err)
	for range m.Pending("a") {
		remaining++
	}
	require.Equal(t, 2, remaining, "failed hints must remain pending")
}

// A hint that makes the dead-letter function panic must stay pending without blocking the others,
// and Replay must report the panic even if a send also failed.
func TestDeadLetterPanic(t *testing.T) {
	m := hints.NewMemory(1 << 20)
	require.NoError(t, m.PutAt(noon.Add(-24*time.Hour), hints.Hint{Owner: "a", Key: "expired"}))
	put(t, m, "a", "delivered", "v")
	put(t, m, "a", "failed", "v")
	send := func(_ context.Context, h hints.Hint) error {
		if h.Key == "failed" {
			return os.ErrInvalid
		}
		return nil
	}
	dead := hints.WithDeadLetters(2, func(hints.Hint, error) error { panic("oops") })
	for range 2 {
		err := hints.ReplayAt(t.Context(), noon, m, "a", send, dead)
		require.ErrorIs(t, err, os.ErrInvalid)
		require.ErrorContains(t, err, "dead-letter function panicked: oops")
		require.Equal(t, "expired= failed=v", keys(m, "a"))
	}
}
