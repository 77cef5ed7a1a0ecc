package tlog_test

import (
	"strings"
	"testing"

	"github.com/distkit/distkit/merkle"
	"github.com/distkit/distkit/merkle/tlog"
	"github.com/stretchr/testify/assert"
)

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
