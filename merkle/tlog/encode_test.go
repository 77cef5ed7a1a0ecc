package tlog_test

import (
	"encoding/binary"
	"testing"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/merkle/tlog"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// Appending to a decoded log or frontier must produce the correct root.
func TestAppendAfterDecode(t *testing.T) {
	l, d := newLogAndReference(5001)
	var back tlog.Log
	require.NoError(t, back.UnmarshalBinary(must(l.MarshalBinary())))
	checkLog(t, d[:5001], &back)
	var f tlog.Frontier
	require.NoError(t, f.UnmarshalBinary(must(l.Frontier().MarshalBinary())))
	leaf := tlog.LeafHash([]byte("next"))
	back.AppendHash(leaf)
	f.Append(leaf)
	assert.Equal(t, append(d, leaf).mth(), back.Root())
	assert.Equal(t, back.Root(), f.Root())
}

// The version 0 log and frontier encodings must not change.
func TestGolden(t *testing.T) {
	l, d := newLogAndReference(5)
	testkit.Golden(t, "testdata/v0/log.bin", must(l.MarshalBinary()))
	testkit.Golden(t, "testdata/v0/frontier.bin", must(frontier(d, 1, 5).MarshalBinary()))
}

func TestDecodeErrors(t *testing.T) {
	l, d := newLogAndReference(600)
	change := func(v interface {
		MarshalBinary() ([]byte, error)
		UnmarshalBinary([]byte) error
	}, at int, x uint64,
	) error {
		encoded := must(v.MarshalBinary())
		binary.LittleEndian.PutUint64(encoded[at:], x)
		return v.UnmarshalBinary(testkit.Resum(encoded))
	}
	assert.EqualError(t, change(l, 8, 599), "tlog: corrupt encoding: payload of 19200 bytes, want 32 for each of 599 entries")
	assert.EqualError(t, change(frontier(d, 3, 600), 8, 601), "tlog: corrupt encoding: begins with entry 601, but ends before entry 600")
	assert.EqualError(t, change(frontier(d, 3, 600), 8, 0), "tlog: corrupt encoding: payload of 352 bytes, want 4 hashes for entries [0, 600)")
}
