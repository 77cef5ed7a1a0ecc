package ratelimit

import (
	"context"
	"errors"
	"io"
	"net/http"
	"strconv"
	"testing"
	"time"

	"github.com/distkit/distkit/internal/dev/curves"
	"github.com/distkit/distkit/internal/sleep"
	"github.com/distkit/distkit/ratelimit"
	"github.com/distkit/distkit/ratelimit/httplimit"
	"github.com/stretchr/testify/require"
)

const address = "127.0.0.2:80"

// limitedHandler returns a no-op handler that is rate limited by API key, as in the manual.
func limitedHandler(t *testing.T, limit ratelimit.Limit, opts ...httplimit.Option) http.Handler {
	middleware, err := httplimit.New(newKeyed(t, limit), append(opts, httplimit.WithKey(httplimit.KeyByHeader("API-Key")))...)
	require.NoError(t, err)
	return middleware.Handler(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
}

// callHTTP starts a server for handler, and returns a Program that calls it through transport.
func callHTTP(t *testing.T, w *curves.World, handler http.Handler, transport http.RoundTripper) curves.Program {
	w.Serve(t, address, &http.Server{Handler: http.HandlerFunc(func(rw http.ResponseWriter, r *http.Request) {
		defer w.Begin()()
		handler.ServeHTTP(rw, r)
	})})
	return forBothKeys(func(ctx context.Context, key string) error {
		r, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+address, nil)
		if err != nil {
			return err
		}
		r.Header.Set("API-Key", key)
		resp, err := transport.RoundTrip(r)
		if err != nil {
			return err
		}
		discard(resp)
		if resp.StatusCode != http.StatusOK {
			return errors.New(resp.Status)
		}
		return nil
	})
}

func discard(resp *http.Response) {
	io.Copy(io.Discard, resp.Body)
	resp.Body.Close()
}

// retryTransport mimics the defaults of hashicorp/go-retryablehttp. It retries four times without
// jitter, honoring Retry-After if present and otherwise backing off for 1, 2, 4 and 8 seconds.
type retryTransport struct{ http.RoundTripper }

func (c retryTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	for try := 0; ; try++ {
		resp, err := c.RoundTripper.RoundTrip(r)
		if err != nil || resp.StatusCode == http.StatusOK || try == 4 {
			return resp, err
		}
		discard(resp)
		seconds, err := strconv.Atoi(resp.Header.Get("Retry-After"))
		if err != nil {
			seconds = 1 << try
		}
		if !sleep.For(r.Context(), time.Duration(seconds)*time.Second) {
			return nil, r.Context().Err()
		}
	}
}
