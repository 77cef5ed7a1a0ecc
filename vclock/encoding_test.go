package vclock_test

import (
	"encoding"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"strings"
	"testing"

	"github.com/cespare/xxhash/v2"
	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/vclock"
	"github.com/stretchr/testify/require"
)

var (
	_ encoding.BinaryAppender    = vclock.Clock{}
	_ encoding.BinaryMarshaler   = vclock.Clock{}
	_ encoding.BinaryUnmarshaler = (*vclock.Clock)(nil)
	_ encoding.TextAppender      = vclock.Clock{}
	_ encoding.TextMarshaler     = vclock.Clock{}
	_ encoding.TextUnmarshaler   = (*vclock.Clock)(nil)
	_ json.Marshaler             = vclock.Clock{}
	_ json.Unmarshaler           = (*vclock.Clock)(nil)
)

// encodeEntries prefixes entries with a version byte and a correct checksum. The entries need not
// be valid.
func encodeEntries(entries string) []byte {
	b := binary.LittleEndian.AppendUint32([]byte{1}, uint32(xxhash.Sum64String(entries)))
	return append(b, entries...)
}

func TestRoundTrip(t *testing.T) {
	rng := rand.New(rand.NewPCG(7, 8))
	for range testkit.Cases(t, 5000) {
		c := randomReference(rng).clock(t)
		bin, err := c.MarshalBinary()
		require.NoError(t, err)
		require.Equal(t, encodeEntries(c.Enc()), bin)
		var d vclock.Clock
		require.NoError(t, d.UnmarshalBinary(bin))
		require.Equal(t, c, d)

		text, err := c.MarshalText()
		require.NoError(t, err)
		require.NotContains(t, string(text), "=")
		var e vclock.Clock
		require.NoError(t, e.UnmarshalText(text))
		require.Equal(t, c, e)

		js, err := c.MarshalJSON()
		if c.Get("z\xff") > 0 {
			require.ErrorContains(t, err, `"z\xff" is not UTF-8`)
			continue
		}
		require.NoError(t, err)
		var f, g vclock.Clock
		require.NoError(t, json.Unmarshal(js, &f))
		require.Equal(t, c, f)
		require.NoError(t, g.UnmarshalJSON([]byte(c.String())))
		require.Equal(t, c, g)
		var m map[string]uint64
		require.NoError(t, json.Unmarshal(js, &m))
		require.Equal(t, c, reference(m).clock(t))
	}
}

func TestAppendKeepsPrefix(t *testing.T) {
	c := reference{"a": 1}.clock(t)
	b, err := c.AppendBinary([]byte("x"))
	require.NoError(t, err)
	require.Equal(t, "x"+string(encodeEntries("\x01a\x01")), string(b))
	b, err = c.AppendText([]byte("x"))
	require.NoError(t, err)
	text, _ := c.MarshalText()
	require.Equal(t, "x"+string(text), string(b))
}

// Every release must be able to read these golden files and must write identical bytes.
func TestGoldenEncodings(t *testing.T) {
	for name, c := range map[string]vclock.Clock{
		"empty":    {},
		"two":      reference{"a": 1, "b": 2}.clock(t),
		"varints":  reference{"node-000": 127, "node-001": 128, "node-002": 1 << 62, "": 1, strings.Repeat("k", 200): 16384}.clock(t),
		"awkward":  reference{"z\x00": 3, "z\xff": 4, "é": 5, `q"\`: 6, "a/b c": 7}.clock(t),
		"hundreds": largeClock(t),
	} {
		t.Run(name, func(t *testing.T) {
			bin, err := c.MarshalBinary()
			require.NoError(t, err)
			path := "testdata/v1/" + name
			testkit.Golden(t, path+".bin", bin)
			frozen, err := os.ReadFile(path + ".bin")
			require.NoError(t, err)
			var d vclock.Clock
			require.NoError(t, d.UnmarshalBinary(frozen))
			require.Equal(t, c, d)
			text, err := c.MarshalText()
			require.NoError(t, err)
			testkit.Golden(t, path+".txt", text)
			if js, err := c.MarshalJSON(); err == nil {
				testkit.Golden(t, path+".json", js)
			}
		})
	}
}

func largeClock(t *testing.T) vclock.Clock {
	w := reference{}
	for i := range 300 {
		w[fmt.Sprintf("node-%03d", i)] = uint64(i*i + 1)
	}
	return w.clock(t)
}

// Verify the example encoding in docs/formats.md.
func TestFormatExample(t *testing.T) {
	bin, err := reference{"a": 1, "b": 2}.clock(t).MarshalBinary()
	require.NoError(t, err)
	require.Equal(t, "01 74 e3 34 3b 01 61 01 01 62 02", fmt.Sprintf("% x", bin))
	require.Equal(t, hex.EncodeToString(encodeEntries("\x01a\x01\x01b\x02")), hex.EncodeToString(bin))
}

func TestStringIsOneLine(t *testing.T) {
	c := reference{"a\nb": 1, "\x7f": 2, "q\"\\": 3}.clock(t)
	require.NotContains(t, c.String(), "\n")
	require.Equal(t, "{\"a\\u000ab\":1, \"q\\\"\\\\\":3, \"\x7f\":2}", c.String())
}

// Encoding must fail for a clock that exceeds the decoder's limits, so that the writer sees the
// error instead of the reader.
func TestEncodingLimits(t *testing.T) {
	long := strings.Repeat("k", 1025)
	wide := vclock.Clock{}
	for i := range 100 {
		wide = wide.Tick(fmt.Sprintf("%01000d", i))
	}
	for _, c := range []struct {
		clock vclock.Clock
		want  string
	}{
		{vclock.Clock{}.Tick(long), "vclock: id \"" + long[:40] + "\"... has 1025 bytes, want at most 1024"},
		{reference{"a": 1 << 62}.clock(t).Tick("a"), `vclock: counter of "a" is 4611686018427387905, want at most 2^62`},
		{wide, "vclock: clock has 100300 bytes, want at most 65536"},
	} {
		dst := []byte("kept")
		b, err := c.clock.AppendBinary(dst)
		require.EqualError(t, err, c.want)
		require.Equal(t, dst, b)
		b, err = c.clock.AppendText(dst)
		require.EqualError(t, err, c.want)
		require.Equal(t, dst, b)
		_, err = c.clock.MarshalJSON()
		require.EqualError(t, err, c.want)
		var s vclock.Siblings[string]
		b, err = vclock.AppendSiblings(dst, s.Discard(c.clock), appendString)
		require.EqualError(t, err, c.want)
		require.Equal(t, dst, b)
	}
}

// The encoder must detect an oversized counter at any byte offset.
func TestEncodeOversizedCounter(t *testing.T) {
	for before := range 24 {
		for l := range 24 {
			c := reference{strings.Repeat("a", before): 1, strings.Repeat("b", l+1): 1<<62 - 1}.clock(t)
			for n := range 3 {
				_, err := c.MarshalBinary()
				require.Equal(t, n == 2, err != nil, "%v", c)
				c = c.Tick(strings.Repeat("b", l+1))
			}
		}
	}
}

func TestMakeInvalidDots(t *testing.T) {
	var many []vclock.Dot
	for i := range 66 {
		many = append(many, vclock.Dot{ID: fmt.Sprintf("%01000d", i), N: 1})
	}
	for _, c := range []struct {
		dots []vclock.Dot
		want string
	}{
		{[]vclock.Dot{{"a", 1}, {"b", 1}, {"a", 2}}, `vclock: id "a" appears more than once`},
		{[]vclock.Dot{{strings.Repeat("k", 1025), 1}}, `has 1025 bytes, want at most 1024`},
		{[]vclock.Dot{{"a", 1<<62 + 1}}, `vclock: counter of "a" is 4611686018427387905, want at most 2^62`},
		{many, `vclock: clock has 66198 bytes, want at most 65536`},
	} {
		got, err := vclock.Make(c.dots...)
		require.ErrorContains(t, err, c.want)
		require.Equal(t, vclock.Clock{}, got)
		require.False(t, errors.Is(err, vclock.ErrCorrupt))
	}
	dots := []vclock.Dot{{"b", 1}, {"a", 0}, {"a", 2}}
	c, err := vclock.Make(dots...)
	require.NoError(t, err)
	require.Equal(t, `{"a":2, "b":1}`, c.String())
	require.Equal(t, []vclock.Dot{{"b", 1}, {"a", 0}, {"a", 2}}, dots, "Make must not modify its argument")
}

func appendString(b []byte, s string) ([]byte, error) { return append(b, s...), nil }
