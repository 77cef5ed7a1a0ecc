package lru_test

import (
	"bytes"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distkit/distkit/lru"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// These tests follow the manual's procedures that can lose data.

func addToRow(t *testing.T, c *lru.Backed[int, int], key, n int) {
	t.Helper()
	_, err := c.Update(bg, key, func(old int, _ bool) (int, bool) { return old + n, true })
	require.NoError(t, err)
}

// This follows "Persist the cache across restarts" in docs/lru/eviction.md, with a write during
// shutdown and a crash in the next run.
func TestRestoreSnapshotAfterCrash(t *testing.T) {
	s := newFakeStore(t, map[int]int{1: 0})
	path := filepath.Join(t.TempDir(), "snapshot")
	start := func() *lru.Backed[int, int] {
		c := newBacked(t, 10, s, lru.Backing[int]{})
		data, err := os.ReadFile(path)
		if err != nil {
			require.ErrorIs(t, err, fs.ErrNotExist)
			return c
		}
		must(c.ReadFrom(bytes.NewReader(data)))
		require.NoError(t, os.Remove(path))
		return c
	}

	first := start()
	assertGet(t, first, 1, 0)
	addToRow(t, first, 1, 1) // the last write before Close
	assertClose(t, first)
	require.NoError(t, os.WriteFile(path, encode(t, first), 0o600))

	second := start()
	assert.Equal(t, 1, second.Len(), "the cache should start warm")
	addToRow(t, second, 1, 100) // then it crashes without saving a snapshot

	addToRow(t, start(), 1, 10)
	assert.Equal(t, map[int]int{1: 111}, s.values)
}

// This follows "Transactions and replicas" in docs/lru/database.md, with one write being saved and
// another pending when the transaction is due.
func TestTransactionWithWriteBehind(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newFakeStore(t, map[int]int{1: 0})
		s.latency = time.Second
		c := newBacked(t, 10, s, lru.Backing[int]{Writes: lru.WriteBehind, FlushInterval: time.Second})
		addToRow(t, c, 1, 1)
		time.Sleep(1500 * time.Millisecond)
		addToRow(t, c, 1, 10)

		require.NoError(t, c.Flush(bg))
		row, _ := s.get(1)
		s.put(1, row+100) // the transaction
		c.Invalidate(1)

		addToRow(t, c, 1, 1000)
		assertClose(t, c)
		assert.Equal(t, map[int]int{1: 1111}, s.values)
	})
}
