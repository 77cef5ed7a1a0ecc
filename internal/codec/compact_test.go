package codec_test

import (
	"bytes"
	"encoding/base64"
	"testing"

	"github.com/distkit/distkit/internal/codec"
	"github.com/stretchr/testify/require"
)

var compact = codec.Compact{Package: "vclock", Value: "clock", Version: 1, MaxSize: 8}

func compactEncoding(payload string) []byte {
	b := append(compact.AppendHeader(nil, 0), payload...)
	compact.SetSum(b)
	return b
}

func TestCompactRoundTrip(t *testing.T) {
	for _, payload := range []string{"", "a", "12345678"} {
		encoded := compactEncoding(payload)
		require.Len(t, encoded, codec.CompactHeader+len(payload))
		got, err := compact.Open(encoded)
		require.NoError(t, err)
		require.Equal(t, payload, string(got))

		text := compact.AppendText([]byte("head"), encoded)
		require.Equal(t, "head", string(text[:4]))
		again, err := compact.DecodeText(text[4:])
		require.NoError(t, err)
		require.Equal(t, encoded, again)
	}
}

func TestCompactInvalidInput(t *testing.T) {
	valid := compactEncoding("abc")
	with := func(at int, v byte) []byte {
		b := bytes.Clone(valid)
		b[at] = v
		return b
	}
	for want, encoded := range map[string][]byte{
		"vclock: corrupt encoding: size of clock is 4 bytes, want at least 5":                       valid[:4],
		"vclock: corrupt encoding: size of clock is 14 bytes, want at most 13":                      compactEncoding("123456789"),
		"vclock: corrupt encoding: checksum of clock does not match":                                with(5, 'x'),
		"vclock: corrupt encoding: version of clock is 0, want 1":                                   with(0, 0),
		"vclock: written by a newer release: version of clock is 2, but this release reads up to 1": with(0, 2),
	} {
		_, err := compact.Open(encoded)
		require.EqualError(t, err, want)
		if encoded[0] == 2 {
			require.ErrorIs(t, err, codec.ErrNewerVersion)
		} else {
			require.ErrorIs(t, err, codec.ErrCorrupt)
		}
	}
	text := string(compact.AppendText(nil, valid))
	for bad, want := range map[string]string{
		text + "\n": "vclock: corrupt encoding: clock: text must not contain line breaks",
		text + "=":  "vclock: corrupt encoding: clock: text is not base64: illegal base64 data at input byte 11",
		base64.RawURLEncoding.EncodeToString(compactEncoding("123456789")): "vclock: corrupt encoding: size of clock is 14 bytes, want at most 13",
	} {
		_, err := compact.DecodeText([]byte(bad))
		require.EqualError(t, err, want)
		require.ErrorIs(t, err, codec.ErrCorrupt)
	}
}
