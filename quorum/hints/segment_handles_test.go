package hints

import (
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// An expired segment must be deletable in the middle of an iteration. On Windows, that would fail
// if the iterator kept the file open while yielding.
func TestHintsExpireDuringIteration(t *testing.T) {
	l, err := Open(t.TempDir(), WithMaxBytes(1<<20, 1<<20))
	require.NoError(t, err)
	hint := Hint{Owner: "a", Key: "k", Value: make([]byte, 600<<10)}
	require.NoError(t, l.PutAt(time.Now().Add(-2*defaultMaxAge), hint))
	expired := l.owners["a"][0].path
	for range l.Pending("a") {
		require.NoError(t, l.Put(hint))
	}
	require.NoFileExists(t, expired)
	require.NoError(t, l.Close())
}

func TestFailedDeletionClosesFiles(t *testing.T) {
	l, err := Open(t.TempDir())
	require.NoError(t, err)
	require.NoError(t, l.Put(Hint{Owner: "a", Key: "k"}))
	s := l.owners["a"][0]
	const flush = false
	require.NoError(t, s.closeFiles(flush))
	require.NoError(t, os.Remove(s.path)) // makes the Log's own deletion fail

	require.NoError(t, l.Done("a", s.entries[0].id))
	require.NoError(t, l.Close())
	require.FileExists(t, s.donePath())
	require.Nil(t, s.doneFile)
}

// After a failed write, Done must reopen the .done file, which also completes its header.
func TestDoneAfterFailedWrite(t *testing.T) {
	l, err := Open(t.TempDir(), WithSync(-1))
	require.NoError(t, err)
	defer l.Close()
	for range 3 {
		require.NoError(t, l.Put(Hint{Owner: "a"}))
	}
	s := l.owners["a"][0]
	require.NoError(t, os.WriteFile(s.donePath(), nil, 0o600))
	s.doneFile, err = os.Open(s.donePath()) // read-only, so the next write fails
	require.NoError(t, err)
	require.Error(t, l.Done("a", 1))
	require.NoError(t, l.Done("a", 2))
}
