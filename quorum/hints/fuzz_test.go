package hints_test

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/quorum/hints"
	"github.com/stretchr/testify/require"
)

// TestFormat compares newly written files with golden files to detect changes in the on-disk
// format.
func TestFormat(t *testing.T) {
	dir := t.TempDir()
	l := open(t, dir)
	put(t, l, "node-3", "cart/7", "milk")
	put(t, l, "node-3", "", "")
	put(t, l, "node-4", "größe", "\x00\xff")
	require.NoError(t, l.Done("node-3", 1))
	require.NoError(t, l.Close())
	for _, name := range []string{"0000000000000001.hints", "0000000000000001.done", "0000000000000003.hints"} {
		data, err := os.ReadFile(filepath.Join(dir, name))
		require.NoError(t, err)
		testkit.Golden(t, filepath.Join("testdata", "v0", name), data)
	}
}

// FuzzOpen opens a store whose segment and .done file contain arbitrary bytes. Open must succeed,
// and both the hints it loads and a newly added hint must survive a restart.
func FuzzOpen(f *testing.F) {
	dir := f.TempDir()
	l, err := hints.Open(dir)
	require.NoError(f, err)
	for _, key := range []string{"a", "b", "c"} {
		require.NoError(f, l.PutAt(noon, hints.Hint{Owner: "owner", Key: key, Value: []byte("value")}))
	}
	require.NoError(f, l.Done("owner", 2))
	require.NoError(f, l.Close())
	segment, err := os.ReadFile(filepath.Join(dir, "0000000000000001.hints"))
	require.NoError(f, err)
	doneFile, err := os.ReadFile(filepath.Join(dir, "0000000000000001.done"))
	require.NoError(f, err)
	f.Add(segment, doneFile)
	f.Add(segment[:20], doneFile[:9])
	f.Add([]byte{}, []byte{})
	for _, at := range []int{4, len(segment) / 2} { // the version, and a record that is not the last
		changed := bytes.Clone(segment)
		changed[at]++
		f.Add(changed, doneFile)
	}
	f.Fuzz(func(t *testing.T, segment, doneFile []byte) {
		dir := t.TempDir()
		require.NoError(t, os.WriteFile(filepath.Join(dir, "0000000000000001.hints"), segment, 0o600))
		require.NoError(t, os.WriteFile(filepath.Join(dir, "0000000000000001.done"), doneFile, 0o600))
		l := open(t, dir, hints.WithSync(-1))
		checkStore(t, l)
		put(t, l, "owner", "new", "value")
		list := pending(l, "owner")
		require.Equal(t, "new", list[len(list)-1].Key)
		before := l.Stats()
		if err := l.Close(); err != nil {
			testkit.CheckDecodeError(t, err)
		}
		l = open(t, dir, hints.WithSync(-1))
		require.Equal(t, before.Hints, l.Stats().Hints)
		require.Equal(t, list, pending(l, "owner"))
	})
}
