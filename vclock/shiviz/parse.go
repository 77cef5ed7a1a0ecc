package shiviz

import (
	"io"
	"iter"
	"strings"

	"github.com/distkit/distkit/internal/codec"
	"github.com/distkit/distkit/vclock"
)

// Event is one event of a log: its host, its text and its clock. The counter of Host in the clock
// is the number of the event.
type Event struct {
	Host, Text string
	Clock      vclock.Clock
}

// Parse reads a log in the format of this package, with or without [Header], and yields its
// events in their order. It also reads the logs of GoVector, with or without timestamps. It skips
// a regular expression in the first line, and blank lines between events. It reads one event at a time, so it can follow a log that is still
// growing. Lines end in LF or CRLF, and a byte order mark is ignored.
//
// At the first line that it cannot read, Parse yields an error that names the line, and
// stops. The error wraps [vclock.ErrCorrupt] or is the error of r. A line may have up to 1
// MiB. For a log in another format, or with several executions, use [ParseExecutions].
//
// A Writer writes a line break in a text as \n, and Parse reads it as one. GoVector does not escape
// texts. If yours contain \n, as in C:\new, pass a [Format] to ParseExecutions, which leaves texts as
// they are.
func Parse(r io.Reader) iter.Seq2[Event, error] {
	return func(yield func(Event, error) bool) {
		l := newLines(r)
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

// event reads one event. It returns io.EOF if there is none.
func (l *lines) event() (Event, error) {
	host, clock, err := l.head()
	if err != nil {
		return Event{}, err
	}
	e := Event{Host: nameOf(host)}
	e.Clock, err = parseClock(clock)
	if err != nil {
		return Event{}, l.corrupt("%w", err)
	}
	// The text of the last event may be missing. It was empty and an editor removed the line, or
	// the host crashed while it was writing.
	text, err := l.next()
	if err == io.EOF {
		err = nil
	}
	e.Text = textOf(text)
	l.events++
	return e, err
}

// head reads the first line of an event and skips the lines that may precede it.
func (l *lines) head() (host, clock string, err error) {
	for {
		head, err := l.next()
		switch {
		case err != nil:
			return "", "", err
		case strings.TrimSpace(head) == "", l.n == 1 && isExpression(head):
			continue
		case strings.HasSuffix(head, " ") && strings.Trim(head, "0123456789 ") == "":
			continue // GoVector writes its delimiters as the text of an event without host and clock
		case strings.HasPrefix(head, "=== ") && strings.HasSuffix(head, " ==="):
			if l.events > 0 {
				return "", "", l.corrupt("another execution begins; read this log with ParseExecutions")
			}
			continue
		}
		host, clock, ok := strings.Cut(head, " ")
		if ok && !strings.HasPrefix(clock, "{") && strings.Trim(host, "0123456789") == "" {
			host, clock, ok = strings.Cut(clock, " ") // a timestamp of GoVector stood before the host
		}
		switch {
		case !ok || host == "":
			return "", "", l.corrupt("want a host, a blank and a clock")
		case !strings.HasPrefix(clock, "{"):
			return "", "", l.corrupt("want a clock in braces after the host")
		}
		return host, clock, nil
	}
}

// isExpression reports whether a line is the regular expression with which a log for ShiViz may begin.
func isExpression(line string) bool {
	return strings.Contains(line, "(?<host>") && strings.Contains(line, "(?<clock>")
}

func isHeader(line string) bool { return strings.TrimSpace(line)+"\n\n" == Header }

// parseClock parses a clock whose ids are escaped like hosts.
func parseClock(text string) (c vclock.Clock, err error) {
	if err := c.UnmarshalJSON([]byte(text)); err != nil || !strings.Contains(text, "%") {
		return c, err
	}
	var dots []vclock.Dot
	for id, n := range c.All() {
		dots = append(dots, vclock.Dot{ID: nameOf(id), N: n})
	}
	return vclock.Make(dots...)
}

func (l *lines) corrupt(format string, args ...any) error { return corruptLine(l.n, format, args...) }

func corruptLine(n int, format string, args ...any) error {
	return codec.CorruptIn("shiviz", "line %d: "+format, append([]any{n}, args...)...)
}
