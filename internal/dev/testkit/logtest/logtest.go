// Package logtest captures the log in tests.
package logtest

import (
	"fmt"
	"log"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/distkit/distkit/internal/errlog"
)

// Log holds captured output. It is safe for concurrent use.
type Log struct {
	mu   sync.Mutex
	text strings.Builder
}

// Capture collects the output of slog's default handler and of package log, without timestamps, until the test ends.
// It also resets errlog's throttles. The logger is global, so neither the test nor its parents may call t.Parallel.
func Capture(t testing.TB) *Log {
	writer, flags := log.Writer(), log.Flags()
	t.Cleanup(func() {
		log.SetOutput(writer)
		log.SetFlags(flags)
	})
	l := new(Log)
	log.SetOutput(l)
	log.SetFlags(0)
	errlog.Reset()
	return l
}

func (l *Log) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(p)
}

// String returns the output so far.
func (l *Log) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.String()
}

const value = `("(?:[^"\\]|\\.)*"|\S*)`

var line = regexp.MustCompile(`(?m)^(?:WARN|ERROR) (\w+): (.*?) component=` + value + ` cause=` + value + ` count=(\d+)(?: help=` + value + `)?(?: stack=` + value + `)?$`)

// Brief is like String, but shortens the library's lines to "package: component: message: cause". A count above
// 1 follows the message, as in " (2 times)", and a stack follows on indented lines.
func (l *Log) Brief() string {
	return line.ReplaceAllStringFunc(l.String(), func(text string) string {
		m := line.FindStringSubmatch(text)
		for i, value := range m {
			if plain, err := strconv.Unquote(value); err == nil {
				m[i] = plain
			}
		}
		pkg, message, component, cause, count, stack := m[1], m[2], m[3], m[4], m[5], m[7]
		if count != "1" {
			message += " (" + count + " times)"
		}
		if stack != "" {
			cause += strings.ReplaceAll("\n"+strings.TrimSpace(stack), "\n", "\n\t")
		}
		return fmt.Sprintf("%s: %s: %s: %s", pkg, component, message, cause)
	})
}
