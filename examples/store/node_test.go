package main

import (
	"context"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/distkit/distkit"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestCluster(t *testing.T) {
	a, b, c := freeAddress(t), freeAddress(t), freeAddress(t)
	start(t, "a", a, b)
	start(t, "b", b, a)
	stopC := start(t, "c", c, a)

	expect(t, http.MethodPut, a+"/keys/color", "blue", http.StatusNoContent, "")
	expect(t, http.MethodGet, b+"/keys/color", "", http.StatusOK, "blue")
	expect(t, http.MethodDelete, c+"/keys/color", "", http.StatusNoContent, "")
	expect(t, http.MethodGet, a+"/keys/color", "", http.StatusNotFound, "")

	stopC()
	expect(t, http.MethodPut, b+"/keys/size", "large", http.StatusNoContent, "")
	expect(t, http.MethodPost, a+"/admin/retire/d", "", http.StatusInternalServerError, "not in the ring")
	expect(t, http.MethodPost, a+"/admin/retire/c", "", http.StatusInternalServerError, "at least N members")
}

func freeAddress(t *testing.T) string {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer listener.Close()
	return listener.Addr().String()
}

func start(t *testing.T, name, address, seed string) (stop func()) {
	secret, err := distkit.ParseSecret("00112233445566778899aabbccddeeff")
	require.NoError(t, err)
	c := config{name: name, listen: address, dir: t.TempDir(), seeds: []string{gossipURL(seed)}, interval: time.Minute, secret: secret}

	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { assert.NoError(t, run(ctx, c)) })
	stop = func() {
		cancel()
		running.Wait()
	}
	t.Cleanup(stop)
	return stop
}

// expect retries a request, because nodes reject requests until they have found each other.
func expect(t *testing.T, method, url, body string, status int, text string) {
	t.Helper()
	require.EventuallyWithT(t, func(t *assert.CollectT) {
		request, err := http.NewRequest(method, "http://"+url, strings.NewReader(body))
		require.NoError(t, err)
		response, err := http.DefaultClient.Do(request)
		require.NoError(t, err)
		defer response.Body.Close()
		got, err := io.ReadAll(response.Body)
		require.NoError(t, err)
		require.Equal(t, status, response.StatusCode, "%s", got)
		require.Contains(t, string(got), text)
	}, time.Minute, 50*time.Millisecond)
}
