package node

import (
	"context"
	"testing"
	"time"

	"github.com/distkit/distkit/examples/internal/storage"
	"github.com/distkit/distkit/quorum/hints"
	"github.com/distkit/distkit/vclock"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// An expired hint is dropped instead of sent, so that it does not block a purge of its key.
func TestDrainDropsExpiredHints(t *testing.T) {
	dir := t.TempDir()
	old, err := hints.Open(dir)
	require.NoError(t, err)
	require.NoError(t, old.PutAt(time.Now().Add(-24*time.Hour), hints.Hint{Owner: "b", Key: "key", Value: []byte(emptyVersions)}))
	require.NoError(t, old.Close())

	h, err := openHandoff(dir, storage.FsyncOff, 1000, func(string) bool { return true }, time.Now)
	require.NoError(t, err)
	assert.True(t, h.has("key"))
	h.drain(t.Context(), "b", func(context.Context, hints.Hint) error {
		t.Error("an expired hint was sent")
		return nil
	})
	assert.NoError(t, h.close())
	assert.False(t, h.has("key"))
	assert.Zero(t, h.log.Stats().Hints)
}

// A read merges the siblings from all hints for its key, and no longer sees hints that the log has
// dropped.
func TestHandoffGet(t *testing.T) {
	h, err := openHandoff(t.TempDir(), storage.FsyncOff, 1000, func(string) bool { return true }, time.Now)
	require.NoError(t, err)
	x, _ := Versions{}.Put(vclock.Clock{}, vclock.ResumeActor("a"), []byte("x"))
	y, _ := Versions{}.Put(vclock.Clock{}, vclock.ResumeActor("b"), []byte("y"))
	require.NoError(t, h.put("dead", "old", x))
	require.NoError(t, h.put("dead", "old", y))
	got, err := h.get("dead", "old", maxHintsPerRead)
	require.NoError(t, err)
	require.True(t, x.Merge(y).Equal(got))
	got, err = h.get("dead", "old", 1)
	require.NoError(t, err)
	require.True(t, y.Equal(got))

	_, err = h.log.Drop("dead") // simulate eviction from a full log
	require.NoError(t, err)
	require.NoError(t, h.put("dead", "new", x))
	require.False(t, h.has("old"))
	require.True(t, h.has("new"))
	require.NoError(t, h.close())
}
