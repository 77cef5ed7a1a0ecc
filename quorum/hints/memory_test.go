package hints_test

import (
	"testing"

	"github.com/distkit/distkit/quorum/hints"
	"github.com/stretchr/testify/require"
)

func TestMemoryIsBounded(t *testing.T) {
	m := hints.NewMemory(400)
	for range 4 {
		put(t, m, "node", "k", "0123456789")
	}
	require.ErrorIs(t, m.PutAt(noon, hints.Hint{Owner: "node", Key: "k", Value: make([]byte, 10)}), hints.ErrFull)
	require.EqualValues(t, 1, m.Stats().Refused)
	require.NoError(t, m.Done("node", pending(m, "node")[1].ID))
	put(t, m, "node", "k", "0123456789")
	require.Equal(t, hints.Stats{Hints: 4, Owners: 1, Bytes: 380, Stored: 5, Delivered: 1, Refused: 1}, m.Stats())
	checkStore(t, m)
	require.ErrorIs(t, hints.NewMemory(0).Put(hints.Hint{Owner: "node"}), hints.ErrFull)
	require.NoError(t, m.Close())
	require.ErrorIs(t, m.Put(hints.Hint{Owner: "node"}), hints.ErrClosed)
}

func TestMemoryCopiesValues(t *testing.T) {
	m := hints.NewMemory(1000)
	value := []byte("old")
	require.NoError(t, m.PutAt(noon, hints.Hint{Owner: "a", Value: value}))
	copy(value, "new")
	require.Equal(t, "=old", keys(m, "a"))
}
