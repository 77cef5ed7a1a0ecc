package wire

import (
	"fmt"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// Only a caller with the same cluster name reaches the handler. Repeated rejections log one line.
func TestClusterNames(t *testing.T) {
	var logged strings.Builder
	log.SetOutput(&logged)
	defer log.SetOutput(os.Stderr)
	names := []string{"", "red", "Red", "red ", "red+", "red%20", "<é>\r\nX-From: \xff"}
	for _, receiver := range names {
		for _, sender := range names {
			logged.Reset()
			var served atomic.Int64
			count := http.HandlerFunc(func(http.ResponseWriter, *http.Request) { served.Add(1) })
			server := httptest.NewTestServer(t, WithCluster(receiver, "a", WithProofs("a", count)))
			peers := ClusterPeers(sender, server.Client(), anyAddress)
			for _, path := range []string{"/i/put", "/v1/state", "/v1/kv/key"} {
				_, err := Post(t.Context(), peers, "a", path, nil)
				if sender == receiver {
					assert.NoError(t, err)
				} else {
					assert.ErrorIs(t, err, ErrUnsent, "%q calls %q", sender, receiver)
				}
			}
			server.Close()
			if sender != receiver {
				assert.Zero(t, served.Load(), "%q calls %q", sender, receiver)
				assert.Contains(t, logged.String(), fmt.Sprintf("cluster is %q, want %q", sender, receiver))
				assert.Equal(t, 1, strings.Count(logged.String(), "\n"))
			}
		}
	}
}

// A named node serves clients, but not nodes that send neither a name nor a call ID.
func TestClusterWithoutCallID(t *testing.T) {
	h := WithCluster("red", "a", http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	for _, c := range []struct {
		path, forwarder string
		want            int
	}{
		{"/v1/kv/key", "", http.StatusOK},
		{"/admin/change", "", http.StatusOK},
		{"/v1/kv/key", "b", http.StatusMisdirectedRequest},
		{"/i/put", "", http.StatusMisdirectedRequest},
	} {
		r := httptest.NewRequest(http.MethodPost, c.path, nil)
		r.Header.Set(HeaderForwarded, c.forwarder)
		w := httptest.NewRecorder()
		h.ServeHTTP(w, r)
		assert.Equal(t, c.want, w.Code, c)
	}
}

// A node that verifies call IDs but ignores cluster names must also reject a named cluster's calls.
func TestReceiverIgnoresClusterName(t *testing.T) {
	server := httptest.NewTestServer(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		r.Header.Del(headerCluster)
		WithProofs("a", http.NotFoundHandler())(w, r)
	}))
	peers := ClusterPeers("red", server.Client(), anyAddress)
	_, err := Post(t.Context(), peers, "a", "/i/put", nil)
	require.ErrorIs(t, err, ErrUnsent)
}

// A test server's client sends every request to that server.
func anyAddress(string) string { return "example.com" }

func TestClientOfNamedCluster(t *testing.T) {
	server := httptest.NewTestServer(t, WithCluster("red", "a", WithProofs("a", http.NotFoundHandler())))
	peers := ClientPeers(server.Client(), anyAddress)
	_, err := Post(t.Context(), peers, "a", "/v1/kv/key", nil)
	assert.Equal(t, http.StatusNotFound, Status(err))
	_, err = Post(t.Context(), peers, "a", "/i/get", nil)
	assert.ErrorIs(t, err, ErrUnsent)
	_, _, err = Send(t.Context(), peers, "a", http.MethodPut, "/v1/kv/key", http.Header{HeaderForwarded: {"b"}}, nil)
	assert.ErrorIs(t, err, ErrUnsent, "an unnamed cluster forwards its client's write")
}
