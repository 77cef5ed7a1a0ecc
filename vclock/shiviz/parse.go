package shiviz

import (
	"io"
	"iter"
	"strings"

	"github.com/distkit/distkit/internal/codec"
	"github.com/distkit/distkit/vclock"
)

// Event is a logged event. Host's counter in Clock is the event's sequence number on that host.
type Event struct {
	Host, Text string
	Clock      vclock.Clock
}

// Parse returns an iterator over the events in a log written by this package, with or without
// [Header], or by GoVector, with or without timestamps. It reads one event at a time, so it can
// follow a growing log. It skips a byte order mark, a regular expression on the first line, and
// blank lines between events. Lines may end in LF or CRLF and are limited to 1 MiB. For other
// formats or multiple executions, use [ParseExecutions]. The iterator is single-use.
//
// At the first unreadable line, Parse yields an error with the line number and stops. The error
// either wraps [vclock.ErrCorrupt] or comes from r.
//
// Writer escapes newlines as \n, and Parse unescapes them. GoVector does no escaping, so if its
// events contain a literal \n, as in C:\new, call ParseExecutions with an explicit [Format] to
// preserve the text.
func Parse(r io.Reader) iter.Seq2[Event, error] {
	return func(yield func(Event, error) bool) {
		l := newLineReader(r)
		for {
			e, err := l.event()
			if err == io.EOF {
				return
			}
			if !yield(e, err) || err != nil {
				return
			}
		}
	}
}

// event parses the next event, or returns io.EOF at the end of the log.
func (l *lineReader) event() (Event, error) {
	host, clock, err := l.hostLine()
	if err != nil {
		return Event{}, err
	}
	e := Event{Host: unescapeName(host)}
	e.Clock, err = parseClock(clock)
	if err != nil {
		return Event{}, l.corrupt("%w", err)
	}
	// Allow the last event's text line to be missing. An editor may have removed it because it was
	// empty, or the host may have crashed while writing.
	text, err := l.next()
	if err == io.EOF {
		err = nil
	}
	e.Text = unescapeText(text)
	l.events++
	return e, err
}

// hostLine parses an event's first line, which holds its host and clock. It skips blank lines, the
// header, and any delimiters that precede the first event. A later delimiter is an error.
func (l *lineReader) hostLine() (host, clock string, err error) {
	for {
		head, err := l.next()
		switch {
		case err != nil:
			return "", "", err
		case strings.TrimSpace(head) == "", l.n == 1 && isEventPattern(head):
			continue
		case strings.HasSuffix(head, " ") && strings.Trim(head, "0123456789 ") == "":
			continue // GoVector writes each delimiter as an event with no host or clock
		case strings.HasPrefix(head, "=== ") && strings.HasSuffix(head, " ==="):
			if l.events > 0 {
				return "", "", l.corrupt("another execution begins; read this log with ParseExecutions")
			}
			continue
		}
		host, clock, ok := strings.Cut(head, " ")
		if ok && !strings.HasPrefix(clock, "{") && strings.Trim(host, "0123456789") == "" {
			host, clock, ok = strings.Cut(clock, " ") // skip GoVector's leading timestamp
		}
		switch {
		case !ok || host == "":
			return "", "", l.corrupt("want a host and a clock separated by a space")
		case !strings.HasPrefix(clock, "{"):
			return "", "", l.corrupt("want a clock in braces after the host")
		}
		return host, clock, nil
	}
}

// isEventPattern reports whether line looks like the regular expression that can start a ShiViz
// log.
func isEventPattern(line string) bool {
	return strings.Contains(line, "(?<host>") && strings.Contains(line, "(?<clock>")
}

func isHeader(line string) bool { return strings.TrimSpace(line)+"\n\n" == Header }

// parseClock parses a JSON clock and unescapes its IDs with unescapeName.
func parseClock(text string) (c vclock.Clock, err error) {
	if err := c.UnmarshalJSON([]byte(text)); err != nil || !strings.Contains(text, "%") {
		return c, err
	}
	var dots []vclock.Dot
	for id, n := range c.All() {
		dots = append(dots, vclock.Dot{ID: unescapeName(id), N: n})
	}
	return vclock.Make(dots...)
}

func (l *lineReader) corrupt(format string, args ...any) error {
	return corruptLine(l.n, format, args...)
}

func corruptLine(n int, format string, args ...any) error {
	return codec.CorruptIn("shiviz", "line %d: "+format, append([]any{n}, args...)...)
}
