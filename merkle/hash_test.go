package merkle_test

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/distkit/distkit/merkle"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// UnmarshalText accepts base64, which checkpoints use, as well as hex. The test value is the RFC
// 9162 root of the empty log.
func TestHashFromBase64(t *testing.T) {
	var fromHex, fromBase64 merkle.Hash
	require.NoError(t, fromHex.UnmarshalText([]byte("e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855")))
	require.NoError(t, fromBase64.UnmarshalText([]byte("47DEQpj8HBSa+/TImW+5JCeuQeRkm5NMpJWZG3hSuFU=")))
	require.Equal(t, fromHex, fromBase64)
	for _, bad := range []string{"47DEQpj8HBSa+/TImW+5JCeuQeRkm5NMpJWZG3hSuFV=", "47DEQpj8HBSa+/TImW+5JCeuQeRkm5NMpJWZG3hSuFU\n", "47DEQpj8HBSa-_TImW-5JCeuQeRkm5NMpJWZG3hSuFU="} {
		require.ErrorIs(t, fromBase64.UnmarshalText([]byte(bad)), merkle.ErrCorrupt, bad)
	}
	require.Equal(t, fromHex, fromBase64, "failed decoding should not modify the receiver")
}

func TestHashFormat(t *testing.T) {
	h := merkle.Hash{0xab, 31: 1}
	text := "ab" + strings.Repeat("00", 30) + "01"
	for format, want := range map[string]string{
		"%v": text, "%s": text, "%x": text, "%X": strings.ToUpper(text), "%q": strconv.Quote(text), "%.4s": "ab00", "%66v": "  " + text,
		"%#x": "0x" + text, "%d": fmt.Sprint([merkle.HashSize]byte(h)),
	} {
		assert.Equal(t, want, fmt.Sprintf(format, h), format)
	}
}

func TestHashText(t *testing.T) {
	h := merkle.Hash{1, 2, 31: 255}
	text, err := h.MarshalText()
	require.NoError(t, err)
	var back merkle.Hash
	require.NoError(t, back.UnmarshalText(text))
	assert.Equal(t, h, back)
	for _, bad := range []string{"", "00", string(text) + "0", "zz" + string(text[2:]), string(text[:62]) + "FF"} {
		assert.ErrorIs(t, back.UnmarshalText([]byte(bad)), merkle.ErrCorrupt, bad)
		assert.Equal(t, h, back)
	}
}
