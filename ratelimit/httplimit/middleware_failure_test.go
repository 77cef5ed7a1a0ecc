package httplimit_test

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
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// A faultHook injects a fault into the named middleware callback, or into the client's read of the
// response.
type faultHook func(name string, r *http.Request) error

// hookedHandler returns a rate-limited handler in which every callback, the Decider and the inner
// handler call f.
func hookedHandler(t *testing.T, f faultHook) http.Handler {
	limits := keyed(t, ratelimit.PerHour(1000))
	deciding := deciderFunc(func(ctx context.Context, key string, n int64) (ratelimit.Result, error) {
		r, _ := ctx.Value(requestKey{}).(*http.Request)
		if err := f("the `ratelimit.Decider`", r); err != nil {
			return ratelimit.Result{}, err
		}
		if r.URL.Path == "/`WithOnDeny`" {
			n = 1001
		}
		return limits.Decide(ctx, key, n)
	})
	m := middleware(t, deciding,
		httplimit.WithKey(func(r *http.Request) (string, error) {
			if r.URL.Path == "/`WithErrorHandler`" {
				return "", errors.New("no key")
			}
			return "customer", f("`WithKey`", r)
		}),
		httplimit.WithCost(func(r *http.Request) int64 {
			_ = f("`WithCost`", r)
			return 1
		}),
		httplimit.WithObserver(func(r *http.Request, _ ratelimit.Result, _ error) { _ = f("`WithObserver`", r) }),
		httplimit.WithOnDeny(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/`WithOnDeny`" {
				_ = f("`WithOnDeny`", r)
			}
			w.WriteHeader(http.StatusServiceUnavailable)
		})),
		httplimit.WithErrorHandler(func(w http.ResponseWriter, r *http.Request, status int, _ error) {
			_ = f("`WithErrorHandler`", r)
			w.WriteHeader(status)
		}))
	h := m.Handler(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_ = f("the handler", r)
		_, _ = w.Write([]byte("served"))
	}))
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		h.ServeHTTP(w, r.WithContext(context.WithValue(r.Context(), requestKey{}, r)))
	})
}

type requestKey struct{}

type deciderFunc func(ctx context.Context, key string, n int64) (ratelimit.Result, error)

func (f deciderFunc) Decide(ctx context.Context, key string, n int64) (ratelimit.Result, error) {
	return f(ctx, key, n)
}

// slowReader is a ResponseWriter that simulates a slow or failing client by calling read before
// each write.
type slowReader struct {
	*httptest.ResponseRecorder
	read func() error
}

func (s slowReader) Write(b []byte) (int, error) {
	if err := s.read(); err != nil {
		return 0, err
	}
	return s.ResponseRecorder.Write(b)
}

// A misbehaving callback or client must affect only its own request, without delaying any other.
// The golden file records the outcome of the affected request.
func TestMisbehavior(t *testing.T) {
	var table strings.Builder
	table.WriteString("| function | hangs | is slow (5 s) | returns an error | panics | sends a request itself |\n|---|---|---|---|---|---|\n")
	for _, name := range []string{"`WithKey`", "`WithCost`", "the `ratelimit.Decider`", "`WithObserver`", "`WithOnDeny`", "`WithErrorHandler`", "the handler", "the client"} {
		table.WriteString("| " + name)
		for _, how := range testkit.Misbehaviors {
			fallible := name == "`WithKey`" || name == "the `ratelimit.Decider`" || name == "the client"
			if how == testkit.Fails && !fallible || how != testkit.Hangs && how != testkit.IsSlow && how != testkit.Fails && name == "the client" {
				table.WriteString(" | –")
				continue
			}
			synctest.Test(t, func(t *testing.T) {
				var h http.Handler
				misbehave := testkit.Misbehave(t, how, func() { assert.Equal(t, 200, get(h, "/another").Code) })
				h = hookedHandler(t, func(f string, r *http.Request) error {
					if f == name && r.URL.Path == "/"+name {
						return misbehave()
					}
					return nil
				})
				out := make(chan string, 1)
				start := time.Now()
				go func() {
					w := slowReader{httptest.NewRecorder(), func() error { return nil }}
					if name == "the client" {
						w.read = misbehave
					}
					text := "panics"
					defer func() {
						if recover() == nil {
							text = fmt.Sprint(w.Code)
						}
						if took := time.Since(start); took > 0 {
							text += fmt.Sprintf(" after %v s", took.Seconds())
						}
						out <- text
					}()
					r := httptest.NewRequest(http.MethodGet, "/", nil)
					r.URL.Path = "/" + name
					h.ServeHTTP(w, r)
				}()
				synctest.Wait()
				for range 100 {
					assert.Equal(t, 200, get(h, "/another").Code)
				}
				assert.Zero(t, time.Since(start), "other requests must not block")
				time.Sleep(time.Hour)
				select {
				case text := <-out:
					table.WriteString(" | " + text)
				default:
					table.WriteString(" | waits")
				}
			})
		}
		table.WriteString(" |\n")
	}
	testkit.Golden(t, "testdata/failures/misbehavior.md", []byte(table.String()))
}

// failingCharger is a Charger whose Decide method always fails with an error that wraps err.
type failingCharger struct {
	ratelimit.Charger
	err error
}

func (f failingCharger) Decide(context.Context, string, int64) (ratelimit.Result, error) {
	return ratelimit.Result{}, fmt.Errorf("wrapped: %w", f.err)
}

// Keep this test in sync with the one of the same name in grpclimit.
func TestFailOpenOnlyOnOutage(t *testing.T) {
	healthy := keyed(t, ratelimit.Unlimited)
	for err, want := range map[error]int{
		errors.New("down"):        http.StatusOK,
		ratelimit.ErrNoPlan:       http.StatusBadRequest,
		ratelimit.ErrInvalidLimit: http.StatusServiceUnavailable,
		ratelimit.ErrQueueFull:    http.StatusServiceUnavailable,
	} {
		broken := failingCharger{healthy, err}
		for name, m := range map[string]*httplimit.Middleware{
			"alone":          middleware(t, broken, httplimit.WithFailOpen()),
			"before a meter": middleware(t, broken, httplimit.WithFailOpen(), httplimit.WithMeter(nil, healthy)),
			"as a meter":     middleware(t, healthy, httplimit.WithFailOpen(), httplimit.WithMeter(nil, broken)),
		} {
			assert.Equal(t, want, get(m.Handler(&recordingHandler{}), "/").Code, "%v, %s", err, name)
		}
		shadow := middleware(t, broken, httplimit.WithShadow())
		assert.Equal(t, http.StatusOK, get(shadow.Handler(&recordingHandler{}), "/").Code, "%v, WithShadow", err)
	}
}

func TestUnsetBillingDayDoesNotFailOpen(t *testing.T) {
	month, err := ratelimit.NewQuotas(func(context.Context, string) (ratelimit.Quota, error) {
		return ratelimit.Monthly(1000, 0, time.UTC), nil
	})
	require.NoError(t, err)
	var observed error
	observer := httplimit.WithObserver(func(_ *http.Request, _ ratelimit.Result, err error) { observed = err })
	m := middleware(t, keyed(t, ratelimit.Unlimited), httplimit.WithFailOpen(), httplimit.WithMeter(nil, month), observer)
	assert.Equal(t, http.StatusServiceUnavailable, get(m.Handler(&recordingHandler{}), "/").Code)
	assert.ErrorIs(t, observed, ratelimit.ErrInvalidLimit)
}
