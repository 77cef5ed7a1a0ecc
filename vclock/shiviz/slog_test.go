package shiviz_test

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/distkit/distkit/vclock/shiviz"
	"github.com/stretchr/testify/require"
)

func TestHandler(t *testing.T) {
	var log strings.Builder
	p := newProcess(t, "a")
	w := shiviz.New(&log, p)
	l := slog.New(w.Handler())
	require.True(t, l.Enabled(context.Background(), slog.LevelDebug-100))
	l.Info("elected leader", "term", 3, "votes", "a b")
	l.Debug("no attributes")
	l.With("x", 1).WithGroup("g").With("y", 2).Warn("groups", "z", time.Second, slog.Group("h", "msg", "m", "level", "l", "time", 0))
	l.Log(context.Background(), slog.LevelError+2, "two\nlines", "k", "v\nw")
	slog.New(w.Handler().WithGroup("empty")).Info("none")
	require.NoError(t, w.Handler().WithAttrs(nil).Handle(context.Background(), slog.NewRecord(time.Now(), slog.LevelInfo, "direct", 0)))
	got, err := collect(shiviz.Parse(strings.NewReader(log.String())))
	require.NoError(t, err)
	var texts []string
	for _, e := range got {
		texts = append(texts, e.Text)
	}
	require.Equal(t, []string{
		`INFO elected leader term=3 votes="a b"`,
		`DEBUG no attributes`,
		`WARN groups x=1 g.y=2 g.z=1s g.h.msg=m g.h.level=l g.h.time=0`,
		"ERROR+2 two\nlines k=\"v\\nw\"",
		`INFO none`,
		`INFO direct`,
	}, texts)
	require.Equal(t, uint64(6), p.Clock().Get("a"))
	require.NoError(t, shiviz.Check(values(got)))

	boom := errors.New("boom")
	h := shiviz.New(errWriter{boom}, p).Handler()
	require.ErrorIs(t, h.Handle(context.Background(), slog.NewRecord(time.Time{}, 0, "x", 0)), boom)
}

// An attribute that logs while being formatted must not deadlock the handler, and its events must
// precede the outer event. As with slog.TextHandler, attributes passed to With are formatted only
// once.
func TestHandlerReentrantLogging(t *testing.T) {
	var log strings.Builder
	l := slog.New(shiviz.New(&log, newProcess(t, "a")).Handler())
	l.Info("value", "k", loggingValuer{l, "value"})
	l.Info("string", "k", loggingValuer{l, "string"})
	l.Info("text", "k", loggingValuer{l, "text"})
	with := l.WithGroup("g").With("k", loggingValuer{l, "with"})
	with.Info("one")
	with.Info("two", "n", 2)
	got, err := collect(shiviz.Parse(strings.NewReader(log.String())))
	require.NoError(t, err)
	var texts []string
	for _, e := range got {
		texts = append(texts, strings.TrimPrefix(e.Text, "INFO "))
	}
	require.Equal(t, []string{
		"resolve value", "value k=v",
		"resolve string", "String", "string k=s",
		"resolve text", "MarshalText", "text k=t",
		"resolve with", "one g.k=v", "two g.k=v g.n=2",
	}, texts)
	require.NoError(t, shiviz.Check(values(got)))
}

// Loggers derived from the same handler must be able to write to the log concurrently.
func TestHandlerConcurrent(t *testing.T) {
	var log syncBuffer
	h := shiviz.New(&log, newProcess(t, "a")).Handler()
	var wg sync.WaitGroup
	for g := range 4 {
		l := slog.New(h).With("g", g)
		wg.Go(func() {
			for i := range 100 {
				l.Info("x", "i", i)
			}
		})
	}
	wg.Wait()
	got, err := collect(shiviz.Parse(&log.buf))
	require.NoError(t, err)
	seen := map[string]bool{}
	for _, e := range got {
		require.Regexp(t, `^INFO x g=\d i=\d+$`, e.Text)
		seen[e.Text] = true
	}
	require.Len(t, seen, 400)
	require.NoError(t, shiviz.Check(values(got)))
}

// loggingValuer is an attribute value that logs while it is being formatted. Depending on how, it
// also logs from String or MarshalText.
type loggingValuer struct {
	log *slog.Logger
	how string
}

func (c loggingValuer) LogValue() slog.Value {
	c.log.Info("resolve " + c.how)
	switch c.how {
	case "string":
		return slog.AnyValue(loggingStringer{c})
	case "text":
		return slog.AnyValue(loggingMarshaler{c})
	}
	return slog.StringValue("v")
}

type loggingStringer struct{ c loggingValuer }

func (s loggingStringer) String() string {
	s.c.log.Info("String")
	return "s"
}

type loggingMarshaler struct{ c loggingValuer }

func (s loggingMarshaler) MarshalText() ([]byte, error) {
	s.c.log.Info("MarshalText")
	return []byte("t"), nil
}
