package shiviz_test

import (
	"errors"
	"io"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/distkit/distkit/vclock"
	"github.com/distkit/distkit/vclock/shiviz"
	"github.com/stretchr/testify/require"
)

// Logs from other tools may have zero counters, extra whitespace, unescaped percent signs, CRLF
// line endings or no final newline.
func TestParseThirdPartyLog(t *testing.T) {
	log := shiviz.Header + "a {\"b\":0,\"a\":1}\r\nINFO 50% done\r\n\r\n\na {  \"a\" : 2 }\n\n100%zz%4G%G4% {\"100%zz%4G%G4%\":1}\n\\x stays"
	got, err := collect(shiviz.Parse(iotest.OneByteReader(strings.NewReader(log))))
	require.NoError(t, err)
	require.Equal(t, []shiviz.Event{
		{Host: "a", Text: "INFO 50% done", Clock: makeClock(t, vclock.Dot{ID: "a", N: 1})},
		{Host: "a", Text: "", Clock: makeClock(t, vclock.Dot{ID: "a", N: 2})},
		{Host: "100%zz%4G%G4%", Text: `\x stays`, Clock: makeClock(t, vclock.Dot{ID: "100%zz%4G%G4%", N: 1})},
	}, got)
	got, err = collect(shiviz.Parse(strings.NewReader("")))
	require.NoError(t, err)
	require.Empty(t, got)
}

// Parse must yield exactly one error for a malformed log, and the error must include the line
// number.
func TestParseMalformedLogs(t *testing.T) {
	for log, want := range map[string]string{
		"a":                          "line 1: want a host",
		"\n\na\n":                    "line 3: want a host",
		" {\"a\":1}\nx\n":            "line 1: want a host",
		"a [1]\nx\n":                 "line 1: want a clock in braces",
		"a null\nx\n":                "line 1: want a clock in braces",
		"a {\"a\":1\nx\n":            "line 1: ",
		"a {\"a\":1,\"a\":2}\nx\n":   "line 1: ",
		"a {\"a\":-1}\nx\n":          "line 1: ",
		"a {\"a\":1}\nx\n" + "b\n":   "line 3: want a host",
		"a {\"%41\":1,\"A\":1}\nx\n": "line 1: ",
		strings.Repeat("x", 2<<20):   "line 1: want lines of at most",
		"a {\"a\":1}\n" + strings.Repeat("x", 2<<20): "line 2: want lines of at most",
	} {
		n := 0
		for _, err := range shiviz.Parse(strings.NewReader(log)) {
			if err != nil {
				require.ErrorIs(t, err, vclock.ErrCorrupt)
				require.ErrorContains(t, err, "shiviz: corrupt encoding: "+want)
				n++
			}
		}
		require.Equal(t, 1, n, "%.40q", log)
	}
	boom := errors.New("boom")
	got, err := collect(shiviz.Parse(io.MultiReader(strings.NewReader("a {\"a\":1}\nx\nb"), iotest.ErrReader(boom))))
	require.Equal(t, boom, err)
	require.Len(t, got, 1)
	for range shiviz.Parse(strings.NewReader("a {\"a\":1}\nx\nb {\"b\":1}\ny\n")) {
		break
	}
}

// GoVector uses a different expression in the header line when its events have timestamps.
func TestParseCustomHeader(t *testing.T) {
	const log = `(?<timestamp>\d+) (?<host>\S*) (?<clock>{.*})\n(?<event>.*)

1700000000000000001 a {"a":1}
start
1700000000000000002 b {"a":1, "b":1}
got it
`
	executions, err := shiviz.ParseExecutions(strings.NewReader(log), shiviz.Format{})
	require.NoError(t, err)
	events, err := collect(shiviz.Parse(strings.NewReader(log)))
	require.NoError(t, err)
	require.Len(t, events, 2)
	require.Equal(t, executions[0].Events(), events)
}
