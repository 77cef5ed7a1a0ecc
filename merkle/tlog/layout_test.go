package tlog_test

import (
	"io/fs"
	"slices"
	"strings"
	"testing"

	"github.com/distkit/distkit/merkle"
	"github.com/distkit/distkit/merkle/tlog"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestTilePaths(t *testing.T) {
	for path, tile := range map[string]tlog.Tile{
		"tile/0/000":                                   {Width: 256},
		"tile/0/x001/x234/067":                         {Index: 1234067, Width: 256}, // example from the specification
		"tile/1/x001/000.p/9":                          {Level: 1, Index: 1000, Width: 9},
		"tile/63/999.p/255":                            {Level: 63, Index: 999, Width: 255},
		"tile/entries/x012/345":                        {Level: tlog.EntriesLevel, Index: 12_345, Width: 256},
		"tile/entries/000.p/1":                         {Level: tlog.EntriesLevel, Width: 1},
		"tile/0/x018/x446/x744/x073/x709/x551/615.p/7": {Index: 1<<64 - 1, Width: 7},
	} {
		assert.Equal(t, path, tile.Path())
		assert.True(t, fs.ValidPath(path))
		got, err := tlog.ParseTilePath(path)
		require.NoError(t, err)
		assert.Equal(t, tile, got)
	}
	for _, path := range []string{
		"", "tile", "tile/", "tile/0", "tile/0/", "tile/0/0", "tile/0/00", "tile/0/1000", "tile/0/x000/001", "tile/0/001/002", "tile/0/x001", "tile/0/x001/2",
		"tile/00/000", "tile/64/000", "tile/-1/000", "tile/+1/000", "tile/data/000", "tile/0/000.p", "tile/0/000.p/", "tile/0/000.p/0", "tile/0/000.p/256",
		"tile/0/000.p/01", "tile/0/000.p/+1", "tile/0/000/", "/tile/0/000", "tile/0/000.p/1/", "tile/0/../000", "tile/0/x018/x446/x744/x073/x709/x551/616", "checkpoint",
	} {
		_, err := tlog.ParseTilePath(path)
		assert.ErrorIs(t, err, merkle.ErrCorrupt, path)
	}
}

func TestBundles(t *testing.T) {
	bundle := must(tlog.AppendEntry(nil, []byte("abc")))
	bundle = must(tlog.AppendEntry(bundle, nil))
	assert.Equal(t, "\x00\x03abc\x00\x00", string(bundle))
	assert.Equal(t, [][]byte{[]byte("abc"), {}}, must(tlog.ParseBundle(bundle)))
	assert.Empty(t, must(tlog.ParseBundle(nil)))
	for want, bad := range map[string]string{
		"bundle is truncated in the length prefix of entry 1": "\x00\x00\x00",
		"bundle has 2 bytes of entry 0, want 3":               "\x00\x03ab",
		"bundle has more than 256 entries":                    strings.Repeat("\x00\x00", 257),
	} {
		_, err := tlog.ParseBundle([]byte(bad))
		assert.EqualError(t, err, "tlog: corrupt encoding: "+want)
		assert.ErrorIs(t, err, merkle.ErrCorrupt)
	}
	_, err := tlog.AppendEntry(nil, make([]byte, 1<<16))
	assert.ErrorIs(t, err, merkle.ErrRange)
}

// specCheckpoint is the example from c2sp.org/tlog-checkpoint.
const specCheckpoint = "example.com/behind-the-sofa\n20852163\nCsUYapGGPo4dkMgIAUqom/Xajj7h2fB2MPA3j2jxq2I=\n"

func TestCheckpoints(t *testing.T) {
	var c tlog.Checkpoint
	require.NoError(t, c.UnmarshalText([]byte(specCheckpoint)))
	assert.Equal(t, "example.com/behind-the-sofa", c.Origin)
	assert.EqualValues(t, 20_852_163, c.Size)
	assert.Equal(t, "0ac5186a91863e8e1d90c808014aa89bf5da8e3ee1d9f07630f0378f68f1ab62", c.Root.String())
	assert.Nil(t, c.Extensions)
	assert.Equal(t, specCheckpoint, string(must(c.MarshalText())))

	c.Extensions = []string{"one", "— two"}
	text := must(c.MarshalText())
	assert.Equal(t, specCheckpoint+"one\n— two\n", string(text))
	var decoded tlog.Checkpoint
	require.NoError(t, decoded.UnmarshalText(text))
	assert.Equal(t, c, decoded)

	head := specCheckpoint
	for bad, want := range map[string]string{
		"":                                     "checkpoint does not end with a newline",
		head[:len(head)-1]:                     "checkpoint does not end with a newline",
		head + "x":                             "checkpoint does not end with a newline",
		"a\n1\n":                               "checkpoint of 2 lines, want at least 3",
		head + "\n":                            "line 4 of the checkpoint is empty",
		"\n" + head:                            "line 1 of the checkpoint is empty",
		"a\tb\n" + head:                        `line 1 of the checkpoint is "a\tb", want no control characters`,
		"\xff\n" + head:                        `line 1 of the checkpoint is "\xff", want UTF-8`,
		"a\n01\n" + head:                       `checkpoint size is "01", want a decimal number`,
		"a\n-1\n" + head:                       `checkpoint size is "-1", want a decimal number`,
		"a\n1\nAA==\n":                         `checkpoint root is "AA==", want 32 bytes in base64`,
		strings.Replace(head, "2I=", "2J=", 1): `checkpoint root is "CsUYapGGPo4dkMgIAUqom/Xajj7h2fB2MPA3j2jxq2J=", want 32 bytes in base64`,
	} {
		err := decoded.UnmarshalText([]byte(bad))
		assert.EqualError(t, err, "tlog: corrupt encoding: "+want)
		assert.ErrorIs(t, err, merkle.ErrCorrupt)
		assert.Equal(t, c, decoded)
	}
	_, err := tlog.Checkpoint{}.MarshalText()
	assert.EqualError(t, err, "tlog: checkpoint origin is empty")
	_, err = tlog.Checkpoint{Origin: "a", Extensions: []string{"b", "c\nd"}}.MarshalText()
	assert.EqualError(t, err, `tlog: extension 1 of the checkpoint is "c\nd", want no control characters`)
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
