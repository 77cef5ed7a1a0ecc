package tlog_test

import (
	"encoding/binary"
	"errors"
	"slices"
	"testing"

	"github.com/distkit/distkit/merkle"
	"github.com/distkit/distkit/merkle/tlog"
	"github.com/stretchr/testify/require"
)

// hashesOf splits data into hashes, zero-padding the last one.
func hashesOf(data []byte) (hs []merkle.Hash) {
	for ; len(data) > 0; data = data[min(len(data), merkle.HashSize):] {
		var h merkle.Hash
		copy(h[:], data)
		hs = append(hs, h)
	}
	return hs
}

// FuzzVerify checks that the Verify functions never panic and accept only the proof that the log
// itself generates.
func FuzzVerify(f *testing.F) {
	l, d := newLogAndReference(40)
	join := func(hs []merkle.Hash) (b []byte) {
		for _, h := range hs {
			b = append(b, h[:]...)
		}
		return b
	}
	for i := range uint64(40) {
		f.Add(i, i+1, uint64(40), join(must(l.Inclusion(i, 40))))
		f.Add(uint64(0), i+1, uint64(40), join(must(l.Consistency(i+1, 40))))
	}
	for i := range uint64(39) {
		f.Add(i, uint64(39), uint64(40), join(must(l.Batch(40, i, 39))))
	}
	f.Add(uint64(1<<63), uint64(1<<64-1), uint64(1<<64-1), make([]byte, 64*32))
	f.Fuzz(func(t *testing.T, start, end, size uint64, data []byte) {
		proof := hashesOf(data)
		known := size <= 40
		root, leaf := merkle.Hash{1}, merkle.Hash{2}
		if known {
			root = must(l.RootAt(size))
		}
		if start < 40 {
			leaf = d[start]
		}
		agrees := func(err error, want []merkle.Hash, wantErr error) {
			t.Helper()
			if err != nil {
				require.True(t, errors.Is(err, merkle.ErrProof) || errors.Is(err, merkle.ErrRange), "%v", err)
			}
			require.Equal(t, err == nil, known && wantErr == nil && slices.Equal(proof, want))
		}
		want, wantErr := l.Inclusion(start, size)
		agrees(tlog.VerifyInclusion(root, size, start, leaf, proof), want, wantErr)
		if known {
			sub, subErr := l.SubtreeRoot(start, end)
			want, wantErr = l.SubtreeConsistency(start, end, size)
			agrees(tlog.VerifySubtreeConsistency(sub, start, end, root, size, proof), want, errors.Join(subErr, wantErr))
		} else {
			_ = tlog.VerifySubtreeConsistency(leaf, start, end, root, size, proof)
			_ = tlog.VerifyConsistency(leaf, start, root, end, proof)
		}
		indexes := []uint64{start, end}
		leaves := []merkle.Hash{leaf, {3}}
		if end < 40 {
			leaves[1] = d[end]
		}
		want, wantErr = l.Batch(size, indexes...)
		agrees(tlog.VerifyBatch(root, size, indexes, leaves, proof), want, wantErr)
	})
}

// FuzzFrontier checks that merging frontiers is equivalent to appending all of their entries to one
// frontier.
func FuzzFrontier(f *testing.F) {
	f.Add(uint16(0), []byte{1, 2, 3, 200, 0, 5})
	f.Add(uint16(65535), []byte{255, 255, 1})
	f.Fuzz(func(t *testing.T, begin uint16, parts []byte) {
		whole, merged := tlog.NewFrontierAt(uint64(begin)), tlog.NewFrontierAt(uint64(begin))
		for _, n := range parts[:min(len(parts), 20)] {
			part := tlog.NewFrontierAt(merged.Begin() + merged.Size())
			for i := range n {
				leaf := merkle.Hash(sum(binary.LittleEndian.AppendUint16(nil, uint16(i))))
				whole.Append(leaf)
				part.Append(leaf)
			}
			require.NoError(t, merged.Merge(part))
			require.True(t, merged.Equal(whole))
		}
	})
}

// FuzzLayout checks that any checkpoint, tile path or entry bundle that parses successfully
// re-encodes to the same bytes.
func FuzzLayout(f *testing.F) {
	f.Add([]byte(specCheckpoint))
	f.Add([]byte(specCheckpoint + "extension\n"))
	f.Add([]byte("tile/0/x001/067.p/8"))
	f.Add([]byte("tile/entries/000"))
	f.Add([]byte("\x00\x03abc\x00\x00"))
	f.Fuzz(func(t *testing.T, data []byte) {
		var c tlog.Checkpoint
		if err := c.UnmarshalText(data); err == nil {
			require.Equal(t, data, must(c.MarshalText()))
		} else {
			require.ErrorIs(t, err, merkle.ErrCorrupt)
		}
		if tile, err := tlog.ParseTilePath(string(data)); err == nil {
			require.Equal(t, string(data), tile.Path())
		} else {
			require.ErrorIs(t, err, merkle.ErrCorrupt)
		}
		if entries, err := tlog.ParseBundle(data); err == nil {
			bundle := []byte{}
			for _, e := range entries {
				bundle = must(tlog.AppendEntry(bundle, e))
			}
			require.True(t, slices.Equal(data, bundle))
		} else {
			require.ErrorIs(t, err, merkle.ErrCorrupt)
		}
	})
}
