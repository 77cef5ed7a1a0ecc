package httplimit_test

import (
	"errors"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distkit/distkit/ratelimit/httplimit"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func rejection(body io.Reader) *http.Response {
	return &http.Response{StatusCode: http.StatusTooManyRequests, Header: http.Header{"Retry-After": {"1"}}, Body: io.NopCloser(body)}
}

// GetBody may seek in a file that the rejected attempt is still sending, as go-retryablehttp's does.
func TestTransportRetryWithSharedReader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var mu sync.Mutex // guards file's offset
		file := strings.NewReader("the whole file")
		r, err := http.NewRequest(http.MethodPut, "http://x/", io.NopCloser(file))
		require.NoError(t, err)
		rewinds := 0
		r.GetBody = func() (io.ReadCloser, error) {
			mu.Lock()
			defer mu.Unlock()
			rewinds++
			_, err := file.Seek(0, io.SeekStart)
			return io.NopCloser(file), err
		}
		resp, err := httplimit.NewTransport(roundTripFunc(func(attempt *http.Request) (*http.Response, error) {
			if attempt != r {
				return &http.Response{StatusCode: http.StatusOK, Body: attempt.Body}, nil
			}
			time.AfterFunc(time.Millisecond, func() {
				mu.Lock()
				defer mu.Unlock()
				io.CopyN(io.Discard, r.Body, 4)
			})
			return rejection(http.NoBody), nil
		})).RoundTrip(r)
		require.NoError(t, err)
		sent, err := io.ReadAll(resp.Body)
		require.NoError(t, err)
		assert.Equal(t, "the whole file", string(sent))
		assert.Equal(t, 1, rewinds)
	})
}

// If GetBody fails, the caller gets the last response. Truncation of its body must be reported.
func TestTransportResponseAfterGetBodyFails(t *testing.T) {
	for size, truncated := range map[int]bool{0: false, 64 << 10: false, 1 << 20: true} {
		synctest.Test(t, func(t *testing.T) {
			r, err := http.NewRequest(http.MethodPut, "http://x/", strings.NewReader("data"))
			require.NoError(t, err)
			r.GetBody = func() (io.ReadCloser, error) { return nil, errors.New("the file is gone") }
			resp, err := httplimit.NewTransport(roundTripFunc(func(*http.Request) (*http.Response, error) {
				return rejection(strings.NewReader(strings.Repeat("x", size))), nil
			})).RoundTrip(r)
			require.NoError(t, err)
			assert.Equal(t, http.StatusTooManyRequests, resp.StatusCode)
			body, err := io.ReadAll(resp.Body)
			assert.Equal(t, truncated, err != nil, "%d bytes: error is %v", size, err)
			assert.Len(t, body, min(size, 64<<10))
		})
	}
}
