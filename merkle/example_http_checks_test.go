package merkle_test

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// Example_http must refill a replica while the peer takes writes, and keep the progress of an
// interrupted comparison.
func TestHTTPExampleResumes(t *testing.T) {
	const rows = 10_000
	local, peer := newReplica(), newReplica()
	for i := range rows {
		peer.put(fmt.Append(nil, "\xff", i), []byte("old"), 1)
	}
	var requests atomic.Uint64
	var idle atomic.Bool
	handler := peer.handler()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		n := requests.Add(1)
		if !idle.Load() {
			peer.put(fmt.Append(nil, "\xff", n), []byte("new"), 2)
		}
		if n == 3 {
			http.Error(w, "restarting", http.StatusBadGateway)
			return
		}
		handler.ServeHTTP(w, req)
	}))
	defer server.Close()

	require.ErrorContains(t, local.pull(t.Context(), server.URL), "/compare: 502")
	assert.Positive(t, local.tree.Len())
	require.NoError(t, local.pull(t.Context(), server.URL))
	assert.Equal(t, rows, local.tree.Len())
	idle.Store(true)
	require.NoError(t, local.pull(t.Context(), server.URL))
	assert.True(t, local.tree.Equal(peer.tree))
}

func TestHTTPExampleShutdown(t *testing.T) {
	for _, hung := range []string{"/compare", "/rows"} {
		ctx, cancel := context.WithCancel(t.Context())
		peer := newReplica()
		peer.put([]byte("key"), []byte("value"), 1)
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
			if req.URL.Path != hung {
				peer.handler().ServeHTTP(w, req)
				return
			}
			io.Copy(io.Discard, req.Body) // the server notices a disconnect only after the body
			cancel()
			<-req.Context().Done()
		}))
		err := newReplica().pull(ctx, server.URL)
		assert.ErrorIs(t, err, context.Canceled)
		assert.ErrorContains(t, err, hung)
		server.Close()
	}
}
