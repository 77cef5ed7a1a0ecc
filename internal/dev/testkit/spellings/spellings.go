// Package spellings checks that no spelling of a request gets past its route's rate limit. The tests
// of httplimit, the example gateway and the framework adapters share it, so add new spellings here.
package spellings

import (
	"bufio"
	"fmt"
	"net"
	"net/http"
	"path"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// The route under test, and the rule pattern that limits it.
const (
	Path    = "/api/login"
	Pattern = "GET shop.test" + Path
)

var (
	methods = []string{"GET", "get"}
	hosts   = []string{"shop.test", "shop.test:443", "Shop.test", "shop.test.", "shop.test..", "SHOP.TEST.:443", "shop.test:1:1"}
	targets = []string{
		Path, "/api%2Flogin", "/api%2flogin", "/%2Fapi/login", "/api/%6Cogin", "//api//login",
		"/api/./login", "/x/../api/login", "/x/%2E%2E/api/login", "/api/login#x", "//shop.test/api/login?://",
		"http://shop.test/api/login", "http://Shop.test./api%2Flogin", "x:api/login", "x:/api/login", "x:http://shop.test/api/login",
	}
)

// Backend returns a handler that calls login for Path, ignoring the method, the host and any escaping.
func Backend(login func()) http.HandlerFunc {
	return func(_ http.ResponseWriter, r *http.Request) {
		if path.Clean(r.URL.Path) == Path {
			login()
		}
	}
}

// Test uses up the route's limit, and then sends every combination of method, host and target. start
// must return the URL of a server that allows one request for Pattern and handles it by calling login.
func Test(t *testing.T, start func(login func()) (url string)) {
	t.Helper()
	var logins atomic.Int64
	address := strings.TrimPrefix(start(func() { logins.Add(1) }), "http://")
	send(t, address, "GET", "shop.test", Path)
	require.EqualValues(t, 1, logins.Swap(0), "the first request should reach the handler")
	for _, method := range methods {
		for _, host := range hosts {
			for _, target := range targets {
				send(t, address, method, host, target)
				assert.Zero(t, logins.Swap(0), "%s %s for host %s bypassed the limit", method, target, host)
			}
		}
	}
}

// send writes the request by hand, because an http.Client would normalize it.
func send(t *testing.T, address, method, host, target string) {
	conn, err := net.Dial("tcp", address)
	require.NoError(t, err)
	defer conn.Close()
	fmt.Fprintf(conn, "%s %s HTTP/1.1\r\nHost: %s\r\n\r\n", method, target, host)
	resp, err := http.ReadResponse(bufio.NewReader(conn), nil)
	require.NoError(t, err)
	resp.Body.Close()
}
