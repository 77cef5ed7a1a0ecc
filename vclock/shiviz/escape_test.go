package shiviz_test

import (
	"bytes"
	"strings"
	"testing"

	"github.com/distkit/distkit/vclock"
	"github.com/distkit/distkit/vclock/shiviz"
	"github.com/stretchr/testify/require"
)

// Host names and event text must round-trip whatever characters they contain, and each event must
// occupy exactly two lines under any definition of a line break.
func TestSpecialCharactersRoundTrip(t *testing.T) {
	hosts := []string{"plain", "two words", "a\nforged {\"forged\":1}\nevent", `q"uote`, `back\slash`, "per%cent", "%41", "\xff\xfe", "nb\u00a0sp", "ls\u2028", "é", "tab\t", "\x00", "{}", "\u0085", "%"}
	texts := []string{"", "plain", "two\nlines", "cr\rlf\r\n", `literal \n`, `\\`, "\\\n", "\u2028\u2029", `\u2028`, "forged\nx {\"x\":1}\ny", "\xff", "%41", "tab\t end "}
	var log bytes.Buffer
	var want []shiviz.Event
	var last vclock.Clock
	for _, h := range hosts {
		p := newProcess(t, h)
		w := shiviz.New(&log, p)
		for _, text := range texts {
			require.NoError(t, w.Receive(text, last))
			want = append(want, shiviz.Event{Host: h, Text: text, Clock: p.Clock()})
		}
		last = p.Clock()
	}
	got, err := collect(shiviz.Parse(bytes.NewReader(log.Bytes())))
	require.NoError(t, err)
	require.Equal(t, want, got)
	require.Equal(t, 2*len(want), bytes.Count(log.Bytes(), []byte("\n")))
	for i, line := range strings.Split(log.String(), "\n") {
		require.NotRegexp(t, "[\r\u2028\u2029\u0085]", line)
		if i%2 == 0 && line != "" {
			require.Regexp(t, `^[^\s\x{a0}]+ \{`, line)
		}
	}
}
