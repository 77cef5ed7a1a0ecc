package quorum_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distkit/distkit/internal/dev/testkit/logtest"
	"github.com/distkit/distkit/quorum"
	"github.com/stretchr/testify/require"
)

// callC returns a replica call that runs f on node c, and succeeds on the others.
func callC(f func() error) func(context.Context, quorum.Target) error {
	return func(_ context.Context, t quorum.Target) error {
		if t.Node == "c" {
			return f()
		}
		return nil
	}
}

// An observer does not replace the log, because most only count.
func TestLogOfHiddenPanic(t *testing.T) {
	prefs := []string{"c", "a", "b"}
	panics := callC(func() error { panic("oops\nforged") })
	read := quorum.Op[int]{
		Call:  func(ctx context.Context, t quorum.Target) (int, error) { return 0, panics(ctx, t) },
		Merge: func(a, b int) int { return max(a, b) },
	}
	stale := read
	stale.Call = func(_ context.Context, t quorum.Target) (int, error) { return strings.Count(t.Node, "a"), nil }
	stale.Same = func(a, b int) bool { return a == b }
	stale.Repair = func(ctx context.Context, t quorum.Target, _ int) error { return panics(ctx, t) }
	for name, c := range map[string]struct {
		r    int
		op   *quorum.Op[int] // nil for a write
		want string
	}{
		"write":       {2, nil, "call"},
		"read":        {2, &read, "call"},
		"inline read": {1, &read, "call"},
		"repair":      {3, &stale, "repair"},
	} {
		t.Run(name, func(t *testing.T) {
			logged := logtest.Capture(t)
			synctest.Test(t, func(t *testing.T) {
				opts := []quorum.Option{quorum.WithObserver(func(quorum.Event) {})}
				if c.op == &stale {
					opts = append(opts, quorum.WithRepair(quorum.RepairAsync))
				}
				coord, err := quorum.New(3, c.r, 2, opts...)
				require.NoError(t, err)
				if c.op == nil {
					_, err = quorum.Write(t.Context(), coord, prefs, quorum.WriteOp{Call: panics})
				} else {
					_, err = quorum.Read(t.Context(), coord, prefs, *c.op)
				}
				require.NoError(t, err)
				require.NoError(t, coord.Close(t.Context()))
			})
			require.Regexp(t, `^quorum: node c: recovered from a panic: `+c.want+` panicked: oops\n(\t.*\n)+$`, logged.Brief())
			require.Contains(t, logged.Brief(), "observe_log_test.go")
		})
	}
}

// A long panic value does not cut off the stack.
func TestLogOfCallbackPanics(t *testing.T) {
	long := strings.Repeat("x", 10_000)
	for what, opts := range map[string][]quorum.Option{
		"Missed, Done or Discard": nil,
		"observer":                {quorum.WithObserver(func(quorum.Event) { panic(long) })},
	} {
		logged := logtest.Capture(t)
		synctest.Test(t, func(t *testing.T) {
			c, err := quorum.New(2, 1, 1, opts...)
			require.NoError(t, err)
			for range 2 {
				op := quorum.WriteOp{Call: callC(func() error {
					time.Sleep(time.Second)
					return io.EOF
				})}
				if opts == nil {
					op.Missed = func(string, error) { panic(long) }
				}
				_, err = quorum.Write(t.Context(), c, []string{"a", "c"}, op)
				require.NoError(t, err)
			}
			require.NoError(t, c.Close(t.Context()))
		})
		require.Regexp(t, `(?m)^ERROR quorum: recovered from a panic component="node c" cause="`+what+` panicked: x+" count=[12] stack="goroutine .*created by `, logged.String())
	}
}

// Without hints, nothing else shows that the quorum hides a replica that gets no writes.
func TestLogOfMissedWrites(t *testing.T) {
	prefs := []string{"a", "b", "c"}
	failure := fmt.Errorf("writing the key private: %w", io.EOF)
	for name, c := range map[string]struct {
		call  func(write int) error
		down  bool
		batch bool
		want  string
	}{
		"failing": {call: func(int) error { return failure }, want: "EOF"},
		"batch":   {call: func(int) error { return failure }, batch: true, want: "EOF"},
		"down":    {down: true, want: "node is down"},

		"invalid writes":   {call: func(int) error { return quorum.Permanent(errors.New("private")) }},
		"canceled callers": {call: func(int) error { return context.Canceled }},
		"short outages": {call: func(write int) error {
			if write%4 == 3 {
				return nil
			}
			return failure
		}},
	} {
		t.Run(name, func(t *testing.T) {
			logged := logtest.Capture(t)
			synctest.Test(t, func(t *testing.T) {
				coord, err := quorum.New(3, 2, 2, quorum.WithHealth(func(node string) bool { return !c.down || node != "c" }))
				require.NoError(t, err)
				for write := range 6 {
					require.Empty(t, logged.Brief())
					call := callC(func() error {
						time.Sleep(time.Millisecond) // after the quorum
						return c.call(write)
					})
					if c.batch {
						owners := func(int, []string) []string { return prefs }
						err = quorum.WriteBatch(t.Context(), coord, 1, owners, func(ctx context.Context, node string, _ []int) error {
							return call(ctx, quorum.Target{Node: node})
						})[0]
					} else {
						_, err = quorum.Write(t.Context(), coord, prefs, quorum.WriteOp{Call: call})
					}
					require.NoError(t, err)
					time.Sleep(61 * time.Second)
				}
				require.NoError(t, coord.Close(t.Context()))
			})
			if c.want != "" {
				c.want = `quorum: node c: a node keeps missing writes: ` + c.want + "\n"
			}
			require.Equal(t, c.want, logged.Brief())
		})
	}
}
