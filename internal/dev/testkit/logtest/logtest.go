// Package logtest captures the standard logger's output in tests.
package logtest

import (
	"log"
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

// Capture collects the standard logger's output, without timestamps, until the test ends. It also resets
// errlog's rate limits. The logger is global, so neither the test nor its parents may call t.Parallel.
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
