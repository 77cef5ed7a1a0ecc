package shiviz_test

import (
	"strings"
	"testing"

	"github.com/distkit/distkit/vclock"
	"github.com/distkit/distkit/vclock/shiviz"
	"github.com/stretchr/testify/require"
)

// swapped is a log in which the server's events are out of order, as can happen when a log
// collector writes lines in arrival order.
const swapped = `client {"client":1}
put 90
server {"client":1, "server":2}
store 90
server {"client":1, "server":1}
got put 90
client {"client":2, "server":2}
done
`

func TestSwappedLines(t *testing.T) {
	events, err := collect(shiviz.Parse(strings.NewReader(swapped)))
	require.NoError(t, err)
	require.Len(t, events, 4)
	require.NoError(t, shiviz.Check(values(events)))
}

// An editor may strip the final newline, or the blank line of a final event with empty text.
func TestLastLineWithoutNewline(t *testing.T) {
	for _, log := range []string{"a {\"a\":1}", "a {\"a\":1}\n", "a {\"a\":1}\n\n"} {
		events, err := collect(shiviz.Parse(strings.NewReader(log)))
		require.NoError(t, err, "%q", log)
		require.Equal(t, []shiviz.Event{{Host: "a", Clock: makeClock(t, vclock.Dot{ID: "a", N: 1})}}, events, "%q", log)
	}
	events, err := collect(shiviz.Parse(strings.NewReader(strings.TrimSuffix(swapped, "\n"))))
	require.NoError(t, err)
	require.Equal(t, "done", events[3].Text)
}

// ShiViz trims a file before parsing it, so blank text must be escaped or the last event would be
// lost. Other text is escaped as little as possible, because ShiViz displays it verbatim.
func TestTextEscaping(t *testing.T) {
	for text, want := range map[string]string{
		"": `\`, "  ": `\  `, "\t\u00a0": "\\\t\u00a0",
		`C:\dir\file`: `C:\dir\file`, `{"k":"\"v\""}`: `{"k":"\"v\""}`, `a\`: `a\`,
		`C:\new`: `C:\\new`, `\\server`: `\\\server`, `\u2028`: `\\u2028`, `\u00e9`: `\u00e9`, `\`: `\\`, `\ `: `\\ `,
		"two\nlines": `two\nlines`, "\\\n": `\\\n`,
	} {
		var log strings.Builder
		require.NoError(t, shiviz.New(&log, newProcess(t, "a")).Local(text))
		require.Equal(t, "a {\"a\":1}\n"+want+"\n", log.String())
		require.NotEmpty(t, strings.TrimSpace(strings.TrimPrefix(log.String(), "a {\"a\":1}\n")))
		events, err := collect(shiviz.Parse(strings.NewReader(log.String())))
		require.NoError(t, err)
		require.Equal(t, text, events[0].Text)
	}
	// Earlier releases escaped every backslash, and their logs must still parse.
	events, err := collect(shiviz.Parse(strings.NewReader("a {\"a\":1}\nC:\\\\dir\\\\\\nx\n")))
	require.NoError(t, err)
	require.Equal(t, "C:\\dir\\\nx", events[0].Text)
}

// goVector is a log in GoVector's format. GoVector appends each execution after a delimiter line,
// and may put a timestamp before the host name.
const goVector = ` 
=== Execution #Mon Jan  5 10:00:00 UTC 2026  ===
a {"a":1}
Initialization Complete
1767607200000000000 a {"a":2}
INFO-ping
1767607200000000001  
=== Execution #Mon Jan  5 11:00:00 UTC 2026  ===
1767610800000000000 b {"b":1}
INFO-again
`

func TestGoVector(t *testing.T) {
	all, err := shiviz.ParseExecutions(strings.NewReader(goVector), shiviz.Format{})
	require.NoError(t, err)
	require.Len(t, all, 2)
	require.Equal(t, "Execution #Mon Jan  5 10:00:00 UTC 2026 ", all[0].Name)
	require.Equal(t, "Execution #Mon Jan  5 11:00:00 UTC 2026 ", all[1].Name)
	require.NoError(t, all[0].Check())
	require.NoError(t, all[1].Check())
	require.Equal(t, []shiviz.Entry{
		{Host: "a", Text: "Initialization Complete", Clock: makeClock(t, vclock.Dot{ID: "a", N: 1}), Line: 3},
		{
			Host: "a", Text: "INFO-ping", Clock: makeClock(t, vclock.Dot{ID: "a", N: 2}), Line: 5,
			Fields: map[string]string{"timestamp": "1767607200000000000"},
		},
	}, all[0].Entries)

	one, _, _ := strings.Cut(goVector, "1767607200000000001")
	events, err := collect(shiviz.Parse(strings.NewReader(one)))
	require.NoError(t, err)
	require.Equal(t, all[0].Events(), events)

	// Parse supports only one execution, so it must fail when it reaches the second.
	_, err = collect(shiviz.Parse(strings.NewReader(goVector)))
	require.ErrorIs(t, err, vclock.ErrCorrupt)
	require.ErrorContains(t, err, "line 8: another execution begins; read this log with ParseExecutions")
}

func TestCustomFormat(t *testing.T) {
	const log = `--- run one ---
[INFO] [12:00:00] n0 {"n0" : 1} sends 1
noise
[WARN] [12:00:01] n1 {"n0" : 1, "n1":1} gets 1
--- run two ---
[INFO] [13:00:00] n0 {"n0" : 1} sends C:\new
`
	f := shiviz.Format{
		Event:     `\[\w+\] \[(?<time>[^\]]+)\] (?<host>\S*) (?<clock>{.*?}) (?<event>.*)`,
		Delimiter: `^--- (?<trace>.*) ---$`,
	}
	all, err := shiviz.ParseExecutions(strings.NewReader(strings.ReplaceAll(log, "\n", "\r\n")), f)
	require.NoError(t, err)
	require.Len(t, all, 2)
	require.Equal(t, "run one", all[0].Name)
	require.Len(t, all[0].Entries, 2)
	require.Equal(t, 4, all[0].Entries[1].Line)
	require.Equal(t, map[string]string{"time": "12:00:01"}, all[0].Entries[1].Fields)
	require.Equal(t, 6, all[1].Entries[0].Line)
	require.Equal(t, `sends C:\new`, all[1].Entries[0].Text, "only the standard format has escapes")
	require.NoError(t, all[0].Check())

	// The expressions may also be given in a header at the start of the file.
	same, err := shiviz.ParseExecutions(strings.NewReader(f.Event+"\n--- (?<trace>.*) ---\n"+log), shiviz.Format{})
	require.NoError(t, err)
	require.Equal(t, all[0].Events(), same[0].Events())
	require.Equal(t, 6, same[0].Entries[1].Line)

	// A delimiter may match an empty line.
	blanks, err := shiviz.ParseExecutions(strings.NewReader("a {\"a\":1}\nx\n\na {\"a\":1}\ny\n"), shiviz.Format{Delimiter: "^$"})
	require.NoError(t, err)
	require.Equal(t, "x", blanks[0].Entries[0].Text)
	require.Equal(t, "y", blanks[1].Entries[0].Text)
	require.Equal(t, 4, blanks[1].Entries[0].Line)
}

// Parse and ParseExecutions must return the same events for a log produced by a Writer.
func TestParseExecutionsMatchesParse(t *testing.T) {
	for _, header := range []string{"", shiviz.Header} {
		var log strings.Builder
		log.WriteString(header)
		w := shiviz.New(&log, newProcess(t, "node 1"))
		for _, text := range []string{"plain", "two\nlines", `C:\new`, ""} {
			require.NoError(t, w.Local(text))
		}
		want, err := collect(shiviz.Parse(strings.NewReader(log.String())))
		require.NoError(t, err)
		all, err := shiviz.ParseExecutions(strings.NewReader(log.String()), shiviz.Format{})
		require.NoError(t, err)
		require.Len(t, all, 1)
		require.Equal(t, want, all[0].Events())
		require.Equal(t, "", want[3].Text)
	}
}

func TestExecutionErrors(t *testing.T) {
	for name, c := range map[string]struct {
		log  string
		f    shiviz.Format
		want string
	}{
		"expression": {"", shiviz.Format{Event: "("}, `shiviz: Format.Event is "(": `},
		"group":      {"", shiviz.Format{Event: "(?<host>x)"}, `shiviz: Format.Event is "(?<host>x)", want a pattern with the group (?<clock>...)`},
		"delimiter":  {"", shiviz.Format{Delimiter: "["}, `shiviz: Format.Delimiter is "[": `},
		"empty":      {"", shiviz.Format{}, "shiviz: corrupt encoding: line 1: no event matches "},
		"no clock":   {"a {\"a\":1} x\nb y\n", shiviz.Format{Event: `(?<host>\w+) (?<clock>{.*} )?(?<event>.*)`}, `shiviz: corrupt encoding: line 2: clock "": `},
		"clock":      {"a {\"a\":1}\nx\nb {\"b\":x}\ny\n", shiviz.Format{}, `shiviz: corrupt encoding: line 3: clock "{\"b\":x}": `},
	} {
		_, err := shiviz.ParseExecutions(strings.NewReader(c.log), c.f)
		require.ErrorContains(t, err, c.want, name)
	}
	all, err := shiviz.ParseExecutions(strings.NewReader("\na {\"a\":1}\nx\na {\"a\":3}\ny\n"), shiviz.Format{})
	require.NoError(t, err)
	require.EqualError(t, all[0].Check(), `shiviz: line 4, "y" of "a" with {"a":3}: own counter is 3, want 2`)
}

// Some programs log the clock as a quoted string with escaped quotation marks.
func TestQuotedClock(t *testing.T) {
	log := "Host = n1\nClock = \"{\\\"n1\\\":1}\"\n"
	all, err := shiviz.ParseExecutions(strings.NewReader(log), shiviz.Format{Event: `Host = (?<host>.*)\nClock = "(?<clock>.*)"(?<event>)`})
	require.NoError(t, err)
	require.Equal(t, makeClock(t, vclock.Dot{ID: "n1", N: 1}), all[0].Entries[0].Clock)
}

// GoVector does not escape event text, so ParseExecutions must not unescape it when given an
// explicit Format.
func TestUnescapedTexts(t *testing.T) {
	log := "a {\"a\":1}\nC:\\new\\\\x\n"
	all, err := shiviz.ParseExecutions(strings.NewReader(log), shiviz.Format{Event: `(?<host>\S*) (?<clock>{.*})\n(?<event>.*)`})
	require.NoError(t, err)
	require.Equal(t, `C:\new\\x`, all[0].Entries[0].Text)
	events, err := collect(shiviz.Parse(strings.NewReader(log)))
	require.NoError(t, err)
	require.Equal(t, "C:\new\\x", events[0].Text)
}
