package shiviz_test

import (
	"errors"
	"fmt"
	"io"
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/distkit/distkit/vclock"
	"github.com/distkit/distkit/vclock/shiviz"
	"github.com/stretchr/testify/require"
)

// pingPong logs a short exchange between two hosts.
func pingPong(t testing.TB, log io.Writer) {
	a, b := shiviz.New(log, newProcess(t, "a")), shiviz.New(log, newProcess(t, "b"))
	require.NoError(t, a.Local("start"))
	ping, err := a.Send("send ping")
	require.NoError(t, err)
	require.NoError(t, b.Receive("got ping", ping))
	pong, err := b.Send("send pong")
	require.NoError(t, err)
	require.NoError(t, a.Receive("got pong", pong))
}

func TestWriter(t *testing.T) {
	var log strings.Builder
	pingPong(t, &log)
	require.Equal(t, `a {"a":1}
start
a {"a":2}
send ping
b {"a":2, "b":1}
got ping
b {"a":2, "b":2}
send pong
a {"a":3, "b":2}
got pong
`, log.String())
}

// ShiViz parses a log using the regular expression in Header, so it must match every event.
func TestHeaderMatchesEvents(t *testing.T) {
	var log strings.Builder
	log.WriteString(shiviz.Header)
	pingPong(t, &log)
	expression, rest, ok := strings.Cut(log.String(), "\n\n")
	require.True(t, ok)
	require.Equal(t, `(?<host>\S*) (?<clock>{.*})\n(?<event>.*)`, expression)
	re := regexp.MustCompile(expression)
	found := re.FindAllStringSubmatch(rest, -1)
	require.Len(t, found, 5)
	require.Equal(t, []string{"b", `{"a":2, "b":1}`, "got ping"}, found[2][1:])
	require.Empty(t, strings.TrimSpace(re.ReplaceAllString(rest, "")), "the expression must match the entire log")
}

func TestWriterErrors(t *testing.T) {
	boom := errors.New("boom")
	p := newProcess(t, "a")
	w := shiviz.New(errWriter{boom}, p)
	require.ErrorIs(t, w.Local("x"), boom)
	require.ErrorIs(t, w.Receive("x", vclock.Clock{}), boom)
	stamp, err := w.Send("x")
	require.ErrorIs(t, err, boom)
	require.Equal(t, `{"a":3}`, stamp.String(), "Send must return a valid stamp despite the write error")
	require.Equal(t, stamp, p.Clock())

	const want = "shiviz: Writer has no Process or io.Writer; pass both to New"
	var zero shiviz.Writer
	require.PanicsWithValue(t, want, func() { _ = zero.Local("x") })
	require.PanicsWithValue(t, want, func() { _, _ = shiviz.New(io.Discard, nil).Send("x") })
	require.PanicsWithValue(t, want, func() { _ = shiviz.New(nil, p).Receive("x", vclock.Clock{}) })
}

func TestWritersConcurrent(t *testing.T) {
	var log syncBuffer
	messages := make(chan vclock.Clock, 16)
	var wg sync.WaitGroup
	for h := range 4 {
		w := shiviz.New(&log, newProcess(t, fmt.Sprint("host-", h)))
		for range 2 { // two goroutines per host
			wg.Go(func() {
				for i := range 100 {
					var err error
					select {
					case m := <-messages:
						err = w.Receive("got", m)
					default:
						var m vclock.Clock
						m, err = w.Send(fmt.Sprint("send ", i))
						select {
						case messages <- m:
						default:
						}
					}
					if err != nil {
						t.Error(err)
					}
				}
			})
		}
	}
	wg.Wait()
	require.Equal(t, 800, log.calls)
	got, err := collect(shiviz.Parse(&log.buf))
	require.NoError(t, err)
	require.Len(t, got, 800)
	require.NoError(t, shiviz.Check(values(got)))
}
