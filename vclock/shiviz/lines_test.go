package shiviz_test

import (
	"strings"
	"testing"

	"github.com/distkit/distkit/vclock/shiviz"
	"github.com/stretchr/testify/require"
)

func TestParseEditedLogs(t *testing.T) {
	const log = "client {\"client\":1}\nsent ping\nclient {\"client\":2}\nwaits\n"
	for _, header := range []string{"", shiviz.Header} {
		for _, text := range []string{
			"\ufeff" + header + log,
			header + strings.ReplaceAll(log, "}", "} \t"),
			strings.ReplaceAll(header+log, "\n", "\r\n"),
			header + strings.TrimSuffix(log, "\nwaits\n"),
		} {
			var events []shiviz.Event
			for e, err := range shiviz.Parse(strings.NewReader(text)) {
				require.NoError(t, err, text)
				require.Equal(t, "client", e.Host)
				events = append(events, e)
			}
			require.Len(t, events, 2)
			all, err := shiviz.ParseExecutions(strings.NewReader(text), shiviz.Format{})
			require.NoError(t, err, text)
			require.Equal(t, events, all[0].Events(), text)
			require.NoError(t, all[0].Check())
		}
	}
}

func TestParseExecutionsUnsupportedInput(t *testing.T) {
	for text, want := range map[string]string{
		"\xff\xfea\x00": "line 1: the log is UTF-16",
		"\x1f\x8b\x08":  "line 1: log is gzip-compressed",
		"a {\"a\":1}\n" + strings.Repeat("x", 4<<20): "line 2: want lines of at most 1048576 bytes",
	} {
		r := strings.NewReader(text)
		_, err := shiviz.ParseExecutions(r, shiviz.Format{})
		require.ErrorContains(t, err, want)
		require.Less(t, len(text)-r.Len(), 2<<20, "bytes read")
	}
}
