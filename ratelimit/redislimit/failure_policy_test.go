package redislimit

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/ratelimit"
	"github.com/distkit/distkit/ratelimit/httplimit"
	"github.com/distkit/distkit/ratelimit/redislimit/internal/pipeline"
	"github.com/stretchr/testify/assert"
)

// misbehaviors are the Redis faults listed in docs/ratelimit/failures.md. The test applies each one
// to the keys that start with "bad", or to their entire node.
var misbehaviors = []struct {
	name   string
	perKey bool // the fault affects individual keys rather than the node
	inject func(end <-chan struct{}) error
}{
	{"hangs or is paused", false, func(end <-chan struct{}) error {
		<-end
		return nil
	}},
	{"takes 300 ms", false, func(<-chan struct{}) error {
		time.Sleep(300 * time.Millisecond)
		return nil
	}},
	{"is down", false, func(<-chan struct{}) error { return errors.New("dial tcp: connection refused") }},
	{"fails over", false, func(<-chan struct{}) error {
		return errors.New("READONLY You can't write against a read only replica.")
	}},
	{"is out of memory", false, func(<-chan struct{}) error {
		return errors.New("OOM command not allowed when used memory > 'maxmemory'.")
	}},
	{"rejects scripts", false, func(<-chan struct{}) error {
		return errors.New("NOPERM this user has no permissions to run the 'evalsha' command")
	}},
	{"has a key of the wrong type", true, func(<-chan struct{}) error {
		return errors.New("WRONGTYPE Operation against a key holding the wrong kind of value")
	}},
}

// outcome sends a request for key through httplimit, and describes the result and any delay.
func outcome(l *Limiter, key string) string {
	var failure error
	m, err := httplimit.New(l, httplimit.WithKey(func(*http.Request) (string, error) { return key, nil }),
		httplimit.WithObserver(func(_ *http.Request, _ ratelimit.Result, err error) { failure = err }))
	if err != nil {
		return err.Error()
	}
	start := time.Now()
	w := httptest.NewRecorder()
	m.Handler(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})).ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/", nil))
	text := map[int]string{http.StatusOK: "allowed", http.StatusServiceUnavailable: "rejected"}[w.Code]
	if failure == nil && w.Code == http.StatusOK {
		text = "decided"
	}
	if took := time.Since(start).Round(time.Millisecond); took > 0 {
		return fmt.Sprintf("%s after %d ms", text, took.Milliseconds())
	}
	return text
}

// TestMisbehavior checks the golden table of outcomes for each fault and failure policy, both
// initially and after the circuit breaker opens.
func TestMisbehavior(t *testing.T) {
	var table strings.Builder
	table.WriteString("| Redis | fail closed | `WithFailOpen` | `WithFallback` |\n|---|---|---|---|\n")
	for _, fault := range misbehaviors {
		table.WriteString("| " + fault.name)
		var neighbor, elsewhere string
		for _, opts := range [][]Option{nil, {WithFailOpen()}, {WithFallback(0.5)}} {
			synctest.Test(t, func(t *testing.T) {
				end := make(chan struct{})
				l, m := newMemoryLimiter(t, ratelimit.PerHour(1000), append(opts, WithPrefix(""))...)
				m.keyErr = func(key string) error {
					if strings.HasPrefix(key, "bad") || !fault.perKey && strings.HasPrefix(key, "neighbor") {
						return fault.inject(end)
					}
					return nil
				}
				config := l.store.Config
				config.Topology = &pipeline.Topology{Find: func(_ context.Context, key string) (string, error) {
					return map[bool]string{true: "elsewhere", false: "here"}[strings.HasPrefix(key, "elsewhere")], nil
				}}
				l.store = pipeline.New(config)

				first := outcome(l, "bad")
				neighbor = outcome(l, "neighbor")
				for i := range 5 {
					go outcome(l, fmt.Sprint("bad", i))
				}
				synctest.Wait()
				elsewhere = outcome(l, "elsewhere")
				time.Sleep(time.Second)
				go outcome(l, "bad probe")
				synctest.Wait()
				then := outcome(l, "bad")
				table.WriteString(" | " + first)
				if then != first {
					assert.True(t, strings.HasPrefix(first, then), "%s, then %s", first, then)
					table.WriteString(", then immediately")
				}
				close(end)
				synctest.Wait()

				m.set(func() { m.keyErr = nil })
				time.Sleep(2*pipeline.MaxBackoff + l.store.Timeout)
				assert.Equal(t, "decided", outcome(l, "bad"), "after the store has recovered")
				assert.NoError(t, l.Close())
			})
			assert.Equal(t, "decided", elsewhere, "%s: key on another node", fault.name)
			if fault.perKey {
				assert.Equal(t, "decided", neighbor, "%s: another key on the same node", fault.name)
			}
		}
		table.WriteString(" |\n")
	}
	testkit.Golden(t, "testdata/failures/misbehavior.md", []byte(table.String()))
}

// During an outage, Decide returns the failure policy's decision together with the error.
func TestFailurePolicies(t *testing.T) {
	var handled error
	for name, test := range map[string]struct {
		opts    []Option
		allowed int // number allowed out of 10 requests
	}{
		"closed":            {nil, 0},
		"open":              {[]Option{WithFailOpen()}, 10},
		"fallback":          {[]Option{WithFallback(0.3)}, 2},
		"fallback, handled": {[]Option{WithFallback(1), WithErrorHandler(func(err error) { handled = err })}, 8},
		"leased":            {[]Option{WithLease(2, time.Second), WithFallback(0.01)}, 1},
	} {
		synctest.Test(t, func(t *testing.T) { // the fake clock does not advance, so the breaker never probes
			l, m := newMemoryLimiter(t, ratelimit.PerHour(8), test.opts...)
			m.err = errBroken
			allowed := 0
			for range 10 {
				r, err := l.Decide(ctx, "alice", 1)
				if l.config.handler != nil {
					assert.NoError(t, err)
					err = handled
				}
				assert.ErrorIs(t, err, ErrUnavailable, name)
				assert.ErrorIs(t, err, errBroken, name)
				if r.Allowed {
					allowed++
				}
			}
			assert.Equal(t, test.allowed, allowed, name)
			rs, err := l.DecideBatch(ctx, []Request{{"bob", 1}, {"bob", 9}, {"bob", 0}, {"bob", -1}})
			assert.Equal(t, test.allowed > 0, rs[0].Allowed, name)
			assert.False(t, rs[1].Allowed, name)
			assert.True(t, rs[2].Allowed, name)
			assert.False(t, rs[3].Allowed, name)
			assert.Equal(t, l.config.handler == nil, err != nil, name)
			assert.ErrorIs(t, l.Reset(ctx, "alice"), ErrUnavailable, name)
			assert.Equal(t, 3, m.tripCount(), name)
		})
	}
}
