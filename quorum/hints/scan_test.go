package hints_test

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/quorum/hints"
	"github.com/stretchr/testify/require"
)

var header = []byte{0xD1, 0x6B, 'h', 's', 0, 0, 0, 0}

// junkPatterns returns several byte patterns of the given size that a corrupt sector might contain.
func junkPatterns(size int) map[string][]byte {
	noise := make([]byte, size)
	_, _ = rand.NewChaCha8([32]byte{}).Read(noise)
	return map[string][]byte{"zeros": make([]byte, size), "ones": bytes.Repeat([]byte{0xFF}, size), "noise": noise}
}

// buildSegment encodes a segment with n hints. Record i occupies data[bounds[i]:bounds[i+1]].
func buildSegment(n int, hint func(i int) hints.Hint) (data []byte, bounds []int) {
	data = slices.Clone(header)
	bounds = []int{len(header)}
	for i := range n {
		data = hints.AppendHint(data, hint(i))
		bounds = append(bounds, len(data))
	}
	return data, bounds
}

// TestCorruptionAtEveryOffset overwrites part of a segment at every offset. The scan must find
// every unmodified record, return no spurious records, and count the lost ones.
func TestCorruptionAtEveryOffset(t *testing.T) {
	step := testkit.Size(t, 7, 1)
	if testkit.Slow() {
		step = 7
	}
	inner := func(owner string, id uint64) []byte {
		return hints.AppendHint(nil, hints.Hint{ID: id, Owner: owner, Key: "forged", At: noon})
	}
	for name, x := range map[string]struct {
		exact bool // the lost count must be exact even at the end of the file
		hint  func(i int) hints.Hint
	}{
		"one size": {true, func(i int) hints.Hint {
			return hints.Hint{ID: uint64(1 + i), Owner: "b", Key: "key", Value: []byte("value"), At: noon}
		}},
		"ids shared with other owners": {true, func(i int) hints.Hint {
			return hints.Hint{ID: uint64(1 + 3*i), Owner: "b", Key: "key", Value: []byte("value"), At: noon}
		}},
		"many sizes": {false, func(i int) hints.Hint {
			return hints.Hint{ID: uint64(1 + i), Owner: "b", Key: fmt.Sprint(i), Value: make([]byte, i*i%71), At: noon}
		}},
		"records as values": {false, func(i int) hints.Hint {
			values := [][]byte{inner("b", 1<<20), inner("c", uint64(1+i)), inner("b", 0), nil, nil}
			if i > 14 { // near the end, no later record could expose a forged high ID
				values[0] = nil
			}
			return hints.Hint{ID: uint64(1 + i), Owner: "b", Value: values[i%5], At: noon}
		}},
	} {
		const n = 30
		original, bounds := buildSegment(n, x.hint)
		for _, size := range []int{3, 512} {
			for pattern, junk := range junkPatterns(size) {
				for at := 0; at < len(original); at += step {
					bad := slices.Clone(original)
					copy(bad[at:], junk)
					got, counted := hints.Scan(bad)
					var want []uint64
					for i := range n { // a record may be recovered if only its length is corrupt
						from := bounds[i]
						to := bounds[i+1]
						id := x.hint(i).ID
						if bytes.Equal(bad[from:to], original[from:to]) || bytes.Equal(bad[from+4:to], original[from+4:to]) && slices.Contains(got, id) {
							want = append(want, id)
						}
					}
					lost := uint64(n - len(got))
					atEnd := !slices.Contains(got, x.hint(n-1).ID)
					switch {
					case !slices.Equal(want, got):
					case counted == lost, atEnd && lost == 1 && counted == 0: // a lost final record looks like a torn write
						continue
					case pattern == "zeros" && counted == 0 && len(bytes.TrimRight(bad, "\x00")) <= bounds[min(len(got)+1, n)]: // trailing zeros look like a crash
						continue
					case atEnd && !x.exact && counted > 0:
						continue
					}
					t.Fatalf("%s, %d bytes of %s at %d: found %v and counted %d, want %v", name, size, pattern, at, got, counted, want)
				}
			}
		}
	}
}

// A corrupt sector in a 1,000-hint segment must lose only the hints that overlap it, and Open must
// not truncate the file.
func TestCorruptSector(t *testing.T) {
	original, bounds := buildSegment(1000, func(i int) hints.Hint {
		return hints.Hint{ID: uint64(1 + i), Owner: "b", Key: fmt.Sprint(i), Value: []byte(strings.Repeat("v", 60)), At: noon}
	})
	for pattern, junk := range junkPatterns(512) {
		for _, at := range []int{0, 1024, bounds[500]} {
			dir := t.TempDir()
			path := filepath.Join(dir, "0000000000000001.hints")
			bad := slices.Clone(original)
			copy(bad[at:], junk)
			require.NoError(t, os.WriteFile(path, bad, 0o600))
			touched := 0
			for i := range 1000 {
				if bounds[i] < at+512 && bounds[i+1] > at {
					touched++
				}
			}
			l := open(t, dir, hints.WithSync(-1))
			require.Len(t, pending(l, "b"), 1000-touched, "%s at %d", pattern, at)
			require.EqualValues(t, touched, l.Stats().Damaged, "%s at %d", pattern, at)
			put(t, l, "b", "new", "")
			require.ErrorIs(t, l.Close(), hints.ErrCorrupt)
			after, err := os.ReadFile(path)
			require.NoError(t, err)
			require.Equal(t, bad, after)
		}
	}
}

// A torn write must be discarded entirely, even if its value contains a valid record.
func TestTornWriteWithEmbeddedRecord(t *testing.T) {
	forged := hints.AppendHint(nil, hints.Hint{ID: 3, Owner: "b", At: noon})
	data, bounds := buildSegment(2, func(i int) hints.Hint {
		return hints.Hint{ID: uint64(1 + i), Owner: "b", Value: forged, At: noon}
	})
	for cut := bounds[1]; cut < len(data); cut++ {
		ids, lost := hints.Scan(data[:cut])
		require.Equal(t, []uint64{1}, ids, "cut at %d", cut)
		require.Zero(t, lost)
	}
}

// Corruption in a .done file must resurrect only the hints whose done records were overwritten.
func TestCorruptDoneFile(t *testing.T) {
	dir := t.TempDir()
	l := open(t, dir, hints.WithSync(-1))
	for range 100 {
		put(t, l, "b", "k", "v")
	}
	for id := range uint64(99) {
		require.NoError(t, l.Done("b", 1+id))
	}
	require.NoError(t, l.Close())
	path := filepath.Join(dir, "0000000000000001.done")
	original, err := os.ReadFile(path)
	require.NoError(t, err)
	for _, at := range []int{0, 512} {
		bad := slices.Clone(original)
		copy(bad[at:], junkPatterns(512)["noise"])
		require.NoError(t, os.WriteFile(path, bad, 0o600))
		l = open(t, dir, hints.WithSync(-1))
		require.Equal(t, 1+26, l.Stats().Hints, "one sector overlaps 26 done records")
		require.NoError(t, l.Close())
	}
}

// After a crash, a file can have its new length but contain zeros where data was not yet synced.
// That must not be reported as corruption.
func TestTrailingZerosAfterCrash(t *testing.T) {
	original, bounds := buildSegment(3, func(i int) hints.Hint {
		return hints.Hint{ID: uint64(1 + i), Owner: "b", Key: fmt.Sprint(i), Value: []byte("value"), At: noon}
	})
	for cut := range len(original) + 1 {
		if cut > 0 && cut < len(header) {
			continue // sector writes are atomic, so the header cannot be torn
		}
		dir := t.TempDir()
		data := append(original[:cut:cut], make([]byte, 8<<10)...)
		require.NoError(t, os.WriteFile(filepath.Join(dir, "0000000000000001.hints"), data, 0o600))
		intact := 0
		for intact < 3 && bytes.HasPrefix(data, original[:bounds[intact+1]]) {
			intact++
		}

		l := open(t, dir, hints.WithSync(-1))
		require.Zero(t, l.Stats().Damaged, "zeros from byte %d", cut)
		put(t, l, "b", "new", "")
		require.Len(t, pending(l, "b"), intact+1)
		require.NoError(t, l.Close())
	}
}
