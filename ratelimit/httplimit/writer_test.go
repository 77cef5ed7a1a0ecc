package httplimit_test

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/distkit/distkit/ratelimit"
	"github.com/distkit/distkit/ratelimit/httplimit"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestCustomResponseStatus(t *testing.T) {
	down := deciderFunc(func(context.Context, string, int64) (ratelimit.Result, error) {
		return ratelimit.Result{}, errors.New("down")
	})
	for name, c := range map[string]struct {
		respond func(http.ResponseWriter)
		chosen  int // 0 for the rejection's status
	}{
		"nothing": {respond: func(http.ResponseWriter) {}},
		"body":    {respond: func(w http.ResponseWriter) { io.WriteString(w, "slow down") }},
		"copy":    {respond: func(w http.ResponseWriter) { io.CopyN(w, strings.NewReader("slow down"), 4) }},
		"flush":   {respond: func(w http.ResponseWriter) { w.(http.Flusher).Flush() }},
		"1xx":     {respond: func(w http.ResponseWriter) { w.WriteHeader(http.StatusEarlyHints) }},
		"controller": {respond: func(w http.ResponseWriter) {
			assert.NoError(t, http.NewResponseController(w).SetWriteDeadline(time.Time{}))
		}},
		"own status": {func(w http.ResponseWriter) { http.Error(w, "no", http.StatusTeapot) }, http.StatusTeapot},
		"own 200":    {func(w http.ResponseWriter) { w.WriteHeader(http.StatusOK) }, http.StatusOK},
		"hijack": {func(w http.ResponseWriter) {
			conn, _, err := w.(http.Hijacker).Hijack()
			if assert.NoError(t, err) {
				io.WriteString(conn, "HTTP/1.1 410 Gone\r\nConnection: close\r\n\r\n")
				conn.Close()
			}
		}, http.StatusGone},
	} {
		onDeny := httplimit.WithOnDeny(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { c.respond(w) }))
		onError := httplimit.WithErrorHandler(func(w http.ResponseWriter, _ *http.Request, _ int, _ error) { c.respond(w) })
		byAccount := httplimit.WithKey(httplimit.KeyByHeader("Account"))
		for m, want := range map[*httplimit.Middleware]int{
			middleware(t, keyed(t, ratelimit.Paused), onDeny): http.StatusTooManyRequests,
			middleware(t, down, onDeny):                       http.StatusServiceUnavailable,
			middleware(t, down, onError):                      http.StatusServiceUnavailable,
			middleware(t, down, onError, byAccount):           http.StatusBadRequest,
		} {
			if c.chosen != 0 {
				want = c.chosen
			}
			server := httptest.NewTestServer(t, m.Handler(new(recordingHandler)))
			resp, err := server.Client().Post("http://example.com", "text/plain", nil)
			require.NoError(t, err, name)
			resp.Body.Close()
			assert.Equal(t, want, resp.StatusCode, name)
		}
	}
}
