package cms_test

import (
	"bytes"
	"encoding/binary"
	"math"
	"testing"

	"github.com/distkit/distkit/cms"
	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/stretchr/testify/require"
)

// requireCorrupt checks that UnmarshalBinary and ReadFrom both reject encoded with ErrCorrupt and
// leave the receiver unchanged. It returns the error from UnmarshalBinary.
func requireCorrupt(t *testing.T, k kind, encoded []byte, what string) error {
	t.Helper()
	got := k.zero()
	require.NoError(t, got.UnmarshalBinary(must(k.value.MarshalBinary())))
	err := got.UnmarshalBinary(encoded)
	require.ErrorIs(t, err, cms.ErrCorrupt, what)
	_, err2 := got.ReadFrom(bytes.NewReader(encoded))
	require.ErrorIs(t, err2, cms.ErrCorrupt, what)
	require.True(t, k.equal(k.value, got), what)
	return err
}

// A corruption is a modification of a valid encoding and a substring of the error that it should
// cause. The test recomputes the checksum after applying it.
type corruption struct {
	change  func(b []byte) []byte
	wantErr string
}

// setWord returns a function that overwrites the 64-bit word at offset with v.
func setWord(offset int, v uint64) func(b []byte) []byte {
	return func(b []byte) []byte {
		binary.LittleEndian.PutUint64(b[offset:], v)
		return b
	}
}

// appendPayload returns a function that appends bytes to the payload and updates the length field
// at offset.
func appendPayload(offset int, more ...byte) func(b []byte) []byte {
	return func(b []byte) []byte {
		binary.LittleEndian.PutUint64(b[offset:], wordAt(b, offset)+uint64(len(more)))
		return append(append(b[:len(b)-8:len(b)-8], more...), make([]byte, 8)...)
	}
}

func compose(changes ...func(b []byte) []byte) func(b []byte) []byte {
	return func(b []byte) []byte {
		for _, c := range changes {
			b = c(b)
		}
		return b
	}
}

var f64 = math.Float64bits

// corruptions lists the invalid encodings to test, by kind name.
var corruptions = map[string][]corruption{
	"sketch": {
		{func(b []byte) []byte {
			b[3] = 0
			return b
		}, "version is 0, want at least 1"},
		{func(b []byte) []byte {
			b[7] = 3
			return b
		}, "payload of 100 bytes, header says 84"},
		{func(b []byte) []byte {
			b[48] = 1
			return b
		}, "padding contains 0x01, want zeros"},
		{setWord(8, 0), "3 rows of 0 counters, want 1 to 16 rows of 1 to 2^32"},
		{setWord(8, 1<<32+1), "3 rows of 4294967297 counters, want 1 to 16 rows of 1 to 2^32"},
		{setWord(16, 0), "0 rows of 7 counters, want 1 to 16 rows of 1 to 2^32"},
		{setWord(16, 17), "17 rows of 7 counters, want 1 to 16 rows of 1 to 2^32"},
		{setWord(8, 8), "payload of 84 bytes, want 96 for 3 rows of 8 counters"},
		{setWord(8, 1<<32), "payload of 84 bytes, want 51539607552 for 3 rows of 4294967296 counters"},
		{setWord(24, 3), "exceeds the total of 3"},
		{appendPayload(40, 0), "payload of 85 bytes, want 84 for 3 rows of 7 counters"},
	},
	"topk": {
		{setWord(8, 0), "k is 0, want 1 to 2^24"},
		{setWord(8, 1<<24+1), "k is 16777217, want 1 to 2^24"},
		{setWord(16, 0), "0 counters per row, want 1 to 2^32 in at most 2^40 bytes"},
		{setWord(16, 1<<32+1), "4294967297 counters per row, want 1 to 2^32 in at most 2^40 bytes"},
		{setWord(16, 1<<32), "is too short for 17179869184 counters and 4 items"},
		{setWord(8, 3), "inconsistent header: 4 items, k is 3, and unlisted keys have counts up to 4"},
		{setWord(8, 5), "inconsistent header: 4 items, k is 5, and unlisted keys have counts up to 4"},
		{setWord(24, 3), "inconsistent header: 3 items, k is 4, and unlisted keys have counts up to 4"},
		{setWord(40, 1), "for a total of 1"},
		{setWord(32, 0), "counters are nonzero, but there are no unlisted keys"},
		{appendPayload(56, 0), "1 bytes after the items"},
		{appendPayload(56, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12), "12 bytes after the items"},
	},
	"topk-wide": {
		{func(b []byte) []byte {
			clear(b[64 : 64+8*12])
			return b
		}, "counters have 64 bits, want 32"},
	},
	"trending": {
		{setWord(8, 0), "k is 0, want 1 to 2^24"},
		{setWord(16, 1<<32), "is too short for 17179869184 counters and 4 items"},
		{setWord(16, 1<<35), "34359738368 counters per row, want 1 to 2^32 in at most 2^40 bytes"},
		{setWord(32, 0), "half-life is 0 ns, want 1 to 2^63-1"},
		{setWord(32, 1<<63), "half-life is 9223372036854775808 ns, want 1 to 2^63-1"},
		{setWord(40, 0), "newest addition is 8192 half-lives after the landmark, want 0 to 500"},
		{setWord(40, 1<<62), "newest addition is -8192 half-lives after the landmark, want 0 to 500"},
		{setWord(48, 1<<63), "newest addition is at -9223372036854775808 ns, want at least -4611686018427387904"},
		{setWord(56, f64(math.NaN())), "sums are NaN and"},
		{setWord(56, f64(math.Copysign(0, -1))), "sums are -0 and"},
		{setWord(64, f64(math.Inf(1))), "+Inf, want 0 to 2^600"},
		{setWord(64, f64(0x1p601)), "want 0 to 2^600"},
		{setWord(64, 0), "and the total is 0"},
		{setWord(8, 5), "4 items, k is 5, unlisted keys have weights up to"},
		{setWord(88, f64(-1)), "counter 0 has the invalid value -1; unlisted keys have weights up to"},
		{setWord(56, 0), "unlisted keys have weights up to 0"},
		{appendPayload(80, 0), "1 bytes after the items"},
	},
	"trending-empty": {
		{setWord(40, 1), "times are set, but there are no items"},
		{setWord(48, 1), "times are set, but there are no items"},
		{setWord(88, f64(1)), "counter 0 has the invalid value 1; unlisted keys have weights up to 0"},
	},
	"window": {
		{setWord(8, 0), "2 rows of 0 counters, want 1 to 16 rows of 1 to 2^32"},
		{setWord(16, 17), "17 rows of 6 counters, want 1 to 16 rows of 1 to 2^32"},
		{setWord(24, 1), "1 panes, want 2 to 64"},
		{setWord(24, 65), "65 panes, want 2 to 64"},
		{setWord(32, 0), "window is 0 ns, want 1 to 2^63-1"},
		{setWord(32, 1<<63), "window is 9223372036854775808 ns, want 1 to 2^63-1"},
		{setWord(24, 4), "payload of 168 bytes, want 224 for 4 panes of 2 rows of 6 counters"},
		{setWord(40, 1<<62), "newest pane is 4611686018427387904, want -2562048 to 5124095"},
		{setWord(64, 1), "exceeds the total of 1"},
	},
	"window-empty": {
		{setWord(40, 1), "newest pane is 1, want 0 in an empty window"},
		{setWord(88, 1), "row sum 1 in slot 0 exceeds the total of 0"},
		{setWord(72, 1), "newest pane is empty"},
	},
}

func TestDecodeErrorMessages(t *testing.T) {
	for _, k := range kinds() {
		for _, d := range corruptions[k.name] {
			encoded := testkit.Resum(d.change(must(k.value.MarshalBinary())))
			require.ErrorContains(t, requireCorrupt(t, k, encoded, d.wantErr), d.wantErr, k.name)
		}
	}
}

// The TopK and Trending decoders must validate every field of every item.
func TestDecodeInvalidItems(t *testing.T) {
	top := func(items ...[]byte) []byte {
		b := must(must(cms.NewTopK(3, cms.WithCounters(1))).MarshalBinary())
		return compose(setWord(24, uint64(len(items))), setWord(40, 100), appendPayload(56, bytes.Join(items, nil)...))(b)
	}
	trend := func(items ...[]byte) []byte {
		b := must(must(cms.NewTrending(3, 1, cms.WithCounters(1))).MarshalBinary())
		return compose(setWord(24, uint64(len(items))), setWord(64, f64(100)), appendPayload(80, bytes.Join(items, nil)...))(b)
	}
	item := func(hash byte, rest ...byte) []byte { return append([]byte{hash, 0, 0, 0, 0, 0, 0, 0}, rest...) }
	float := func(hash byte, count, err float64, key ...byte) []byte {
		b := binary.LittleEndian.AppendUint64(item(hash), f64(count))
		return append(binary.LittleEndian.AppendUint64(b, f64(err)), key...)
	}
	topK, trending := topKind("", must(cms.NewTopK(1))), trendKind("", must(cms.NewTrending(1, 1)))
	require.NoError(t, new(cms.TopK).UnmarshalBinary(testkit.Resum(top(item(1, 9, 0, 1, 'a'), item(2, 9, 8, 0)))))
	require.NoError(t, new(cms.Trending).UnmarshalBinary(testkit.Resum(trend(float(1, 9, 0, 1, 'a'), float(2, 9, 9, 0)))))
	for _, c := range []struct {
		k       kind
		encoded []byte
		wantErr string
	}{
		{topK, top(item(1, 5, 0, 0), item(1, 4, 0, 0)), "item 1 is a duplicate"},
		{topK, top(item(1, 5, 0, 0), item(2, 6, 0, 0)), "item 1 is out of order"},
		{topK, top(item(2, 5, 0, 0), item(1, 5, 0, 0)), "item 1 is out of order"},
		{topK, top(item(1, 5, 5, 0)), "item 0 has an invalid count 5 or error 5 for a total of 100"},
		{topK, top(item(1, 101, 0, 0)), "item 0 has an invalid count 101 or error 0 for a total of 100"},
		{topK, top(item(1, 60, 0, 0), item(2, 60, 0, 0)), "item 1 has an invalid count 60 or error 0 for a total of 100"},
		{topK, top(item(1, 0x85, 0, 0, 0)), "item 0 has a truncated or invalid number"},
		{topK, top(item(1, bytes.Repeat([]byte{0xff}, 12)...)), "item 0 has a truncated or invalid number"},
		{topK, top(item(1, 5, 0, 0x80)), "item 0 has a truncated or invalid length"},
		{topK, top(item(1, 5, 0, 4, 'a', 'b', 'c')), "item 0 has a truncated key"},
		{topK, top(item(1, 5, 0, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 1)), "item 0 has a truncated key"},
		{topK, top(item(1, 5, 0, 20, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16, 17, 18, 19, 20), nil), "item 1 is truncated"},
		{trending, trend(float(1, 5, 0, 0), float(1, 4, 0, 0)), "item 1 is a duplicate"},
		{trending, trend(float(1, 5, 0, 0), float(2, 6, 0, 0)), "item 1 is out of order"},
		{trending, trend(float(1, 0, 0, 0)), "item 0 has an invalid score or error"},
		{trending, trend(float(1, 5, 6, 0)), "item 0 has an invalid score or error"},
		{trending, trend(float(1, -5, 0, 0)), "item 0 has an invalid score or error"},
		{trending, trend(float(1, 5, math.NaN(), 0)), "item 0 has an invalid score or error"},
		{trending, trend(float(1, math.Inf(1), 0, 0)), "item 0 has an invalid score or error"},
		{trending, trend(float(1, 5, 0, 3, 'a', 'b')), "item 0 has a truncated key"},
		{trending, trend(float(1, 5, 0, 30, 'a'), nil), "is too short for 4 counters and 2 items"},
		{trending, trend(float(1, 5, 0, append([]byte{27}, make([]byte, 27)...)...), nil), "item 1 is truncated"},
	} {
		require.ErrorContains(t, requireCorrupt(t, c.k, testkit.Resum(c.encoded), c.wantErr), c.wantErr)
	}
}
