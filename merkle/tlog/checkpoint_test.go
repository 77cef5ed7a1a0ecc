package tlog_test

import (
	"strings"
	"testing"

	"github.com/distkit/distkit/merkle"
	"github.com/distkit/distkit/merkle/tlog"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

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
