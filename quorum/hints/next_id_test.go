package hints_test

import (
	"testing"

	"github.com/distkit/distkit/quorum/hints"
	"github.com/stretchr/testify/require"
)

// IDs must not be reused after a restart, even if the segments with the highest IDs have been
// deleted.
func TestIDsAreNotReused(t *testing.T) {
	dir := t.TempDir()
	var last uint64
	for range 5 {
		l := open(t, dir)
		put(t, l, "a", "k", "v")
		put(t, l, "b", "k", "v")
		for _, owner := range l.Owners() {
			for _, h := range pending(l, owner) {
				require.Greater(t, h.ID, last)
				if owner == "b" {
					last = h.ID
				}
				require.NoError(t, l.Done(owner, h.ID))
			}
		}
		require.NoError(t, l.Close())
		require.Len(t, files(t, dir), 1, "only the .next file may remain")
		require.ErrorIs(t, l.Put(hints.Hint{Owner: "a"}), hints.ErrClosed)
		require.ErrorIs(t, l.Done("a", 1), hints.ErrClosed)
	}
}

// If a crash lost both the segment and the .next file, the log would reuse IDs.
func TestNextIDIsDurableBeforeDeletion(t *testing.T) {
	dir := t.TempDir()
	l := open(t, dir)
	put(t, l, "a", "k", "v")
	var durable []string
	defer hints.SetSyncDir(func(string) error {
		durable = files(t, dir)
		return nil
	})()
	require.NoError(t, l.Done("a", 1))
	require.Equal(t, []string{"0000000000000001.hints", "0000000000000002.next"}, durable)
}
