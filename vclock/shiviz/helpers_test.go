package shiviz_test

import (
	"bytes"
	"iter"
	"slices"
	"sync"

	"github.com/distkit/distkit/vclock/shiviz"
)

// collect returns the events up to the first error, along with that error.
func collect(events iter.Seq2[shiviz.Event, error]) ([]shiviz.Event, error) {
	var all []shiviz.Event
	for e, err := range events {
		if err != nil {
			return all, err
		}
		all = append(all, e)
	}
	return all, nil
}

type errWriter struct{ err error }

func (f errWriter) Write([]byte) (int, error) { return 0, f.err }

// syncBuffer is an io.Writer that is safe for concurrent use and counts calls to Write.
type syncBuffer struct {
	mu    sync.Mutex
	buf   bytes.Buffer
	calls int
}

func (l *syncBuffer) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.calls++
	return l.buf.Write(b)
}

func values(events []shiviz.Event) iter.Seq[shiviz.Event] { return slices.Values(events) }
