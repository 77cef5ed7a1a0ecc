package vclock_test

import (
	"encoding/base64"
	"encoding/binary"
	"strings"
	"testing"

	"github.com/cespare/xxhash/v2"
	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/vclock"
	"github.com/stretchr/testify/require"
)

// requireCorrupt checks that UnmarshalBinary and UnmarshalText both reject data with ErrCorrupt and
// leave the receiver unchanged.
func requireCorrupt(t *testing.T, data []byte, why ...any) {
	t.Helper()
	before := reference{"kept": 1}.clock(t)
	c := before
	require.ErrorIs(t, c.UnmarshalBinary(data), vclock.ErrCorrupt, why...)
	require.ErrorIs(t, c.UnmarshalText(base64.RawURLEncoding.AppendEncode(nil, data)), vclock.ErrCorrupt, why...)
	require.Equal(t, before, c)
}

// An intact encoding with a newer version must yield ErrNewerVersion, not ErrCorrupt. The checksum
// does not cover the version byte, so the test can change it directly.
func TestNewerVersions(t *testing.T) {
	clock, siblings := encodeEntries("\x01a\x01"), siblingsEncoding("\x00")
	clock[0], siblings[0] = 2, 1
	c := reference{"kept": 1}.clock(t)
	before := c
	text := base64.RawURLEncoding.AppendEncode(nil, clock)
	_, err := vclock.DecodeSiblings(siblings, decodeString)
	s := vclock.Siblings[string]{}
	for want, errs := range map[string][]error{
		"vclock: written by a newer release: version of clock is 2, but this release reads up to 1": {
			c.UnmarshalBinary(clock), c.UnmarshalText(text), s.UnmarshalJSON([]byte(`{"context":"` + string(text) + `"}`)),
		},
		"vclock: written by a newer release: version of siblings is 1, but this release reads up to 0": {err},
	} {
		for _, err := range errs {
			require.EqualError(t, err, want)
			require.ErrorIs(t, err, vclock.ErrNewerVersion)
			require.NotErrorIs(t, err, vclock.ErrCorrupt)
		}
	}
	require.Equal(t, before, c)
	clock[0] = 0
	requireCorrupt(t, clock, "version 0")
	clock[0], clock[5] = 2, 0
	requireCorrupt(t, clock, "version 2 with corrupt entries")
}

// The decoder must detect every single-bit flip and every truncation.
func TestDecodeDetectsCorruption(t *testing.T) {
	for _, w := range []reference{{}, {"a": 1}, {"node-000": 1000, "node-001": 2000, "node-002": 3000}} {
		bin, err := w.clock(t).MarshalBinary()
		require.NoError(t, err)
		for i := range bin {
			requireCorrupt(t, bin[:i], "truncated to %d bytes", i)
			for bit := range 8 {
				bad := append([]byte(nil), bin...)
				bad[i] ^= 1 << bit
				if i == 0 && bad[i] > 1 {
					require.ErrorIs(t, new(vclock.Clock).UnmarshalBinary(bad), vclock.ErrNewerVersion)
					continue
				}
				requireCorrupt(t, bad, "bit %d of byte %d", bit, i)
			}
		}
		requireCorrupt(t, append(bin, 0))
		requireCorrupt(t, append(bin, bin...))
	}
	requireCorrupt(t, nil)
}

// Each clock must have exactly one encoding, since both == and any cache or hash of the bytes
// depend on that. These inputs have valid checksums but malformed or non-canonical entries.
func TestDecodeNonCanonical(t *testing.T) {
	for why, entries := range map[string]string{
		"counter 0":                  "\x01a\x00",
		"counter above 2^62":         "\x01a" + string(binary.AppendUvarint(nil, 1<<62+1)),
		"counter 2^64-1":             "\x01a" + string(binary.AppendUvarint(nil, 1<<64-1)),
		"counter of eleven bytes":    "\x01a" + strings.Repeat("\xff", 10) + "\x01",
		"counter longer than needed": "\x01a\x81\x00",
		"counter 0 in two bytes":     "\x01a\x80\x00",
		"truncated counter":          "\x01a\x81",
		"counter missing":            "\x01a",
		"length longer than needed":  "\x81\x00a\x01",
		"length beyond the end":      "\x02a",
		"length above the ID limit":  "\x81\x08" + strings.Repeat("k", 1025) + "\x01",
		"length 2^64-1":              strings.Repeat("\xff", 9) + "\x01",
		"truncated length":           "\x81",
		"descending ids":             "\x01b\x01\x01a\x01",
		"duplicate ID":               "\x01a\x01\x01a\x01",
		"duplicate empty ID":         "\x00\x01\x00\x01",
		"ID before its prefix":       "\x02aa\x01\x01a\x01",
		"trailing byte":              "\x01a\x01\x00",
	} {
		requireCorrupt(t, encodeEntries(entries), why)
		s := binary.AppendUvarint(nil, uint64(len(entries)))
		_, err := vclock.DecodeSiblings(siblingsEncoding(string(s)+entries+"\x00"), decodeString)
		require.ErrorIs(t, err, vclock.ErrCorrupt, why)
	}
}

// The text form must be canonical too. On its own, encoding/base64 ignores line breaks and, outside
// strict mode, nonzero trailing bits.
func TestDecodeNonCanonicalToken(t *testing.T) {
	text, err := reference{"a": 1}.clock(t).MarshalText()
	require.NoError(t, err)
	var c vclock.Clock
	require.NoError(t, c.UnmarshalText(text))
	for _, bad := range []string{
		"", string(text) + "\n", "\r" + string(text), string(text[:5]) + "\n" + string(text[5:]), string(text) + "=",
		string(text[:len(text)-1]) + string(text[len(text)-1]+1), " " + string(text), strings.Repeat("A", 1<<20),
	} {
		require.ErrorIs(t, c.UnmarshalText([]byte(bad)), vclock.ErrCorrupt, "%.40q", bad)
	}
	std := base64.RawStdEncoding.EncodeToString(encodeEntries("\x03\xff\xff\xff\x01"))
	require.ErrorIs(t, c.UnmarshalText([]byte(std)), vclock.ErrCorrupt, "%s", std)
}

// Malformed or out-of-range JSON must be rejected without modifying the receiver.
func TestUnmarshalJSONInvalid(t *testing.T) {
	before := reference{"kept": 1}.clock(t)
	for _, bad := range []string{
		``, ` `, `[]`, `1`, `""`, `"a"`, `"a`, `"AXTjNDsBYQEBYgI" x`, `"\x"`, `nul`, `nullx`, `{`, `{"a"`, `{"a":`, `{"a":1`, `{"a":1,`, `{"a":1,}`, `{,}`, `{"a":1}}`, `{"a":1} x`,
		`{"a" 1}`, `{"a":1 "b":2}`, `{a:1}`, `{'a':1}`, `{"a":-1}`, `{"a":1.0}`, `{"a":1e3}`, `{"a":01}`, `{"a":"1"}`, `{"a":null}`, `{"a":}`,
		`{"a":18446744073709551616}`, `{"a":18446744073709551615}`, `{"a":4611686018427387905}`,
		`{"a":1,"a":1}`, `{"a":1,"\u0061":2}`, `{"a":0,"a":1}`, `{"a":0,"a":0}`,
		"{\"\xff\":1}", "{\"a\nb\":1}", `{"\ud83d":1}`, `{"\ud83dx":1}`, `{"\ud83d\n":1}`, `{"\ud83d\u0041":1}`, `{"\ude00\ud83d":1}`, `{"\u12":1}`, `{"\u12G4":1}`, `{"\ud83d\u12":1}`, `{"\x61":1}`, `{"\`, `{"\u`, `{"a`,
		`{"` + strings.Repeat("k", 1025) + `":1}`,
	} {
		c := before
		require.ErrorIs(t, c.UnmarshalJSON([]byte(bad)), vclock.ErrCorrupt, "%.40q", bad)
		require.Equal(t, before, c)
	}
	var wide strings.Builder
	for i := range 70 {
		wide.WriteString(`,"` + strings.Repeat(string(rune('0'+i)), 1000) + `":1`)
	}
	c := before
	require.ErrorIs(t, c.UnmarshalJSON([]byte("{"+wide.String()[1:]+"}")), vclock.ErrCorrupt)
	require.Equal(t, before, c)
}

// Oversized inputs and huge length fields must be rejected without large allocations.
func TestDecodeMemoryLimit(t *testing.T) {
	var c vclock.Clock
	huge := encodeEntries(strings.Repeat("\x01a\x01", 1<<20))
	cost := testkit.AllocatedBytes(func() {
		for range 100 {
			require.ErrorIs(t, c.UnmarshalBinary(huge), vclock.ErrCorrupt)
			require.ErrorIs(t, c.UnmarshalText(huge), vclock.ErrCorrupt)
		}
	})
	require.Less(t, cost, uint64(1<<20))

	many := binary.AppendUvarint([]byte("\x0c\x01a"), 1<<62) // claims 2^62 writes by "a", each with a value
	many = binary.AppendUvarint(many, 1<<62)
	cost = testkit.AllocatedBytes(func() {
		for range 100 {
			_, err := vclock.DecodeSiblings(siblingsEncoding(string(many)), decodeString)
			require.ErrorIs(t, err, vclock.ErrCorrupt)
		}
	})
	require.Less(t, cost, uint64(1<<20))
}

func siblingsEncoding(body string) []byte {
	b := binary.LittleEndian.AppendUint32([]byte{0}, uint32(xxhash.Sum64String(body)))
	return append(b, body...)
}

func TestDecodeSiblingsInvalid(t *testing.T) {
	const ctx = "\x03\x01a\x02" // {a:2}
	for body, want := range map[string]string{
		ctx + "\x00":                  "{a,2,[]}",
		ctx + "\x02\x02v2\x02v1":      "{a,2,[v2 v1]}",
		"\x00":                        "",
		"":                            "corrupt",
		ctx:                           "corrupt",
		ctx + "\x03\x01x\x01y\x01z":   "corrupt", // more values than writes
		ctx + "\x01":                  "corrupt",
		ctx + "\x01\x02v":             "corrupt",
		ctx + "\x81\x00\x01v":         "corrupt",
		ctx + "\x01\x81\x00v":         "corrupt",
		ctx + "\x00\x00":              "corrupt",
		"\x83\x00\x01a\x02\x00":       "corrupt",
		"\x04\x01a\x02":               "corrupt",
		"\xff\xff\xff\xff\xff\x01":    "corrupt",
		"\x00\x00":                    "corrupt",
		strings.Repeat("\xff", 1<<10): "corrupt",
	} {
		data := siblingsEncoding(body)
		s, err := vclock.DecodeSiblings(data, decodeString)
		if want == "corrupt" {
			require.ErrorIs(t, err, vclock.ErrCorrupt, "%.40q", body)
			require.True(t, s.Equal(vclock.Siblings[string]{}))
			continue
		}
		require.NoError(t, err, "%q", body)
		require.Equal(t, want, formatSiblings(s))
		for i := range data {
			_, err := vclock.DecodeSiblings(data[:i], decodeString)
			require.ErrorIs(t, err, vclock.ErrCorrupt)
			for bit := range 8 {
				bad := append([]byte(nil), data...)
				bad[i] ^= 1 << bit
				_, err := vclock.DecodeSiblings(bad, decodeString)
				if i == 0 {
					require.ErrorIs(t, err, vclock.ErrNewerVersion)
					continue
				}
				require.ErrorIs(t, err, vclock.ErrCorrupt)
			}
		}
	}
}
