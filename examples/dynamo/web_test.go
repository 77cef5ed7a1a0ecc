package main

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distkit/distkit/examples/internal/client"
	"github.com/distkit/distkit/examples/internal/wire"
	"github.com/distkit/distkit/vclock"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// testDashboard starts a five-node cluster and serves its dashboard.
func testDashboard(t *testing.T) (*dashboard, *client.Client) {
	t.Helper()
	c, client := testCluster(t, realPlatform(), testSettings)
	p, err := serveDashboard("127.0.0.1:0", c, &driver{client: client, history: newHistory(), exact: newExactUsage()}, func() {})
	require.NoError(t, err)
	t.Cleanup(func() { assert.NoError(t, p.Close()) })
	return p, client
}

// doRequest sends a request to the dashboard's port without following redirects.
func doRequest(t *testing.T, p *dashboard, method, path, body string) (status int, respBody string) {
	t.Helper()
	return doRequestWithContext(t, p, vclock.Clock{}, method, path, body)
}

// doRequestWithContext is like doRequest, but sends seen in the X-Context header.
func doRequestWithContext(t *testing.T, p *dashboard, seen vclock.Clock, method, path, body string) (status int, respBody string) {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), method, strings.TrimSuffix(p.URL(), "/")+path, strings.NewReader(body))
	require.NoError(t, err)
	if seen != (vclock.Clock{}) {
		token, err := seen.MarshalText()
		require.NoError(t, err)
		req.Header.Set("X-Context", string(token))
	}

	// Use a dedicated transport, because closing a shared one's idle connections can fail a request
	// in a parallel test.
	transport := new(http.Transport)
	defer transport.CloseIdleConnections()
	resp, err := transport.RoundTrip(req)
	require.NoError(t, err)
	data, err := wire.ReadBody(resp)
	require.NoError(t, err)
	return resp.StatusCode, string(data)
}

// The dashboard must forward keys without cleaning the path. It must also accept two slashes before
// v1, because the URL that the program prints ends with one.
func TestDashboardPreservesKeys(t *testing.T) {
	t.Parallel()
	p, client := testDashboard(t)
	for path, key := range map[string]string{
		"/v1/kv/a/b":         "a/b",
		"/v1/kv/a//b":        "a//b",
		"/v1/kv/a/./b":       "a/./b",
		"/v1/kv/a/../b":      "a/../b",
		"/v1/kv//a/":         "/a/",
		"/v1/kv/..":          "..",
		"/v1/kv/c%2F%2Fd%3F": "c//d?",
		"//v1/kv/e//f":       "e//f",
		"//v1/kv/g%2F/h":     "g//h",
	} {
		status, respBody := doRequest(t, p, http.MethodPut, path, path)
		assert.Equal(t, http.StatusNoContent, status, "%s: %s", path, respBody)
		resp, err := client.Get(t.Context(), key, vclock.Clock{})
		require.NoError(t, err)
		assert.Equal(t, [][]byte{[]byte(path)}, resp.Values, path)
		status, respBody = doRequest(t, p, http.MethodGet, path, "")
		assert.Equal(t, http.StatusOK, status, path)
		assert.Equal(t, path, respBody)
	}
	for path, key := range map[string]string{
		"/key/a%2F%2Fb": "a//b", "/key/a%2F..%2Fb": "a/../b", "/key/a//b": "a//b", "/key/..": "..", "/key?key=..": "..", "/key?key=a%2F%2Fb": "a//b",
	} {
		status, respBody := doRequest(t, p, http.MethodGet, path, "")
		assert.Equal(t, http.StatusOK, status, path)
		var view struct{ Key string }
		require.NoError(t, json.Unmarshal([]byte(respBody), &view), path)
		assert.Equal(t, key, view.Key)
	}
	status, _ := doRequest(t, p, http.MethodGet, "/v1/ring", "")
	assert.Equal(t, http.StatusOK, status)
}

// Users can overwrite or delete the script's keys. The check must not report these changes as lost
// writes or unknown values.
func TestCheckSkipsUserKeys(t *testing.T) {
	t.Parallel()
	p, client := testDashboard(t)
	write := func(key string) vclock.Clock {
		resp, err := client.Put(t.Context(), key, vclock.Clock{}, []byte("script"))
		require.NoError(t, err)
		p.driver.history.add(key, vclock.Clock{}, true, resp.Dot, 0)
		return resp.Context
	}
	check := func() []Violation {
		awaitConvergence(t, p.cluster)
		all, err := p.cluster.Inspect()
		require.NoError(t, err)
		return p.driver.history.check(all)
	}
	for _, request := range []struct {
		method string
		seen   vclock.Clock
		key    string
	}{
		{http.MethodPut, write("replaced"), "replaced"},
		{http.MethodDelete, write("deleted"), "deleted"},
	} {
		status, respBody := doRequestWithContext(t, p, request.seen, request.method, "/v1/kv/"+request.key, "user")
		require.Equal(t, http.StatusNoContent, status, respBody)
	}
	write("beside")
	write("deleted blindly")
	status, respBody := doRequest(t, p, http.MethodPut, "/v1/kv/beside", "user")
	require.Equal(t, http.StatusNoContent, status, respBody)
	status, respBody = doRequest(t, p, http.MethodDelete, "/v1/kv/deleted%20blindly", "")
	require.Equal(t, http.StatusNoContent, status, respBody)
	assert.Empty(t, check())

	seen := write("read")
	status, respBody = doRequest(t, p, http.MethodGet, "/v1/kv/read", "")
	require.Equal(t, http.StatusOK, status, respBody)
	_, _, err := client.Delete(t.Context(), "read", seen) // bypasses the history, so it looks like a lost write
	require.NoError(t, err)
	assert.Len(t, check(), 1, "a key that users only read should still be checked")
}

// The script must not wait for user-modified keys to converge, because users may keep changing
// them.
func TestConvergenceIgnoresUserKeys(t *testing.T) {
	t.Parallel()
	p, client := testDashboard(t)
	s := &scenario{cluster: p.cluster, driver: p.driver}
	_, err := client.Put(t.Context(), "script's", vclock.Clock{}, []byte("value"))
	require.NoError(t, err)
	status, respBody := doRequest(t, p, http.MethodPut, "/v1/kv/user's", "value")
	require.Equal(t, http.StatusNoContent, status, respBody)
	awaitConvergence(t, p.cluster)
	for _, c := range []struct {
		key   string
		waits bool
	}{{"user's", false}, {"script's", true}} {
		for _, n := range p.cluster.Running() { // delete one owner's replica
			if n.Name() == client.Owners(c.key, 1)[0] {
				_, err := n.Engine().Delete(c.key)
				require.NoError(t, err)
			}
		}
		_, err := s.awaitConvergence(t.Context(), 300*time.Millisecond)
		assert.Equal(t, c.waits, err != nil, "%s: %v", c.key, err)
	}
}

// The audit counts a missing write as unchecked while a node that may have it is down, and as lost
// once all nodes are up.
func TestAudit(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, client := testCluster(t, memoryPlatform(), testSettings)
		h := newHistory()
		resp, err := client.Put(t.Context(), "key", vclock.Clock{}, []byte("value"))
		require.NoError(t, err)
		h.add("key", vclock.Clock{}, true, resp.Dot, 0)
		h.add("key", vclock.Clock{}, false, vclock.Dot{}, 1)
		assert.Equal(t, auditResult{Acked: 1, Failed: 1}, h.audit(c))
		owners := client.Owners("key", 3)
		awaitConvergence(t, c)
		for _, name := range owners {
			require.NoError(t, c.Kill(name))
		}
		assert.Equal(t, auditResult{Acked: 1, Failed: 1, Unchecked: 1}, h.audit(c))
		for _, name := range owners {
			require.NoError(t, errors.Join(c.Wipe(name), c.Start(name)))
		}
		assert.Equal(t, auditResult{Acked: 1, Failed: 1, Lost: 1}, h.audit(c))
	})
}

// A store that drops a concurrent value still covers it in the key's context. The loss must count,
// even after a client has written that context back.
func TestDroppedSiblingDetection(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, client := testCluster(t, memoryPlatform(), testSettings)
		d := &driver{client: client, clients: 1, history: newHistory(), exact: newExactUsage()}
		write := func(f func(s *session)) {
			require.NoError(t, d.run(func(s *session, _ int) { f(s) }).Error)
			awaitConvergence(t, c)
		}
		expectOneLoss := func(when string) {
			assert.Equal(t, 1, d.history.audit(c).Lost, when)
			all, err := c.Inspect()
			require.NoError(t, err)
			found := d.history.check(all)
			require.Len(t, found, 1, when)
			assert.Equal(t, "I1", found[0].Invariant, when)
		}

		write(func(s *session) { s.put(t.Context(), "key", vclock.Clock{}, []byte("dropped")) })
		first, err := c.mergedContext("key")
		require.NoError(t, err)
		write(func(s *session) { s.put(t.Context(), "key", vclock.Clock{}, []byte("kept")) })
		assert.Zero(t, d.history.audit(c).Lost)

		_, _, err = client.Delete(t.Context(), "key", first) // bypasses the history
		require.NoError(t, err)
		awaitConvergence(t, c)
		expectOneLoss("before the overwrite")
		write(func(s *session) { s.request(t.Context(), Request{Verb: Update, Key: "key", Mark: "next"}) })
		expectOneLoss("after the overwrite")
	})
}

// While the store is unavailable, every request must count as failed and none as successful.
func TestFailedRequestCounts(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, client := testCluster(t, memoryPlatform(), testSettings)
		for _, m := range c.Members()[1:] {
			require.NoError(t, c.Kill(m.ID))
		}
		d := &driver{client: client, clients: 4, history: newHistory(), exact: newExactUsage()}
		tally := d.writeKeysToDelete(t.Context())
		assert.Equal(t, numKeysToDelete, tally.Failed)
		assert.Equal(t, numKeysToDelete, tally.Count())
		assert.Empty(t, tally.Gets)

		state := (&dashboard{cluster: c, driver: d}).state()
		assert.Equal(t, numKeysToDelete, state.Writes.Failed)
		assert.Zero(t, state.Total)
	})
}

// Both the dashboard's audit and the final check must detect a deleted key that has a value again.
func TestResurrectedKeyDetection(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, client := testCluster(t, memoryPlatform(), testSettings)
		d := &driver{client: client, clients: 4, history: newHistory(), exact: newExactUsage()}
		require.NoError(t, d.writeKeysToDelete(t.Context()).then(d.deleteKeys(t.Context())).Error)
		check := func() []Violation {
			awaitConvergence(t, c)
			all, err := c.Inspect()
			require.NoError(t, err)
			return d.history.checkDeleted(all)
		}
		assert.Empty(t, check())
		assert.Equal(t, auditResult{Acked: 2 * numKeysToDelete, Deleted: numKeysToDelete}, d.history.audit(c))

		_, err := client.Put(t.Context(), deletePrefix+"7", vclock.Clock{}, []byte("back"))
		require.NoError(t, err)
		assert.Len(t, check(), testSettings.N)
		assert.Equal(t, 1, d.history.audit(c).Resurrected)
	})
}

func TestDashboardWithAllNodesDown(t *testing.T) {
	t.Parallel()
	p, _ := testDashboard(t)
	for _, m := range p.cluster.Members() {
		require.NoError(t, ensureStopped(p.cluster, m.ID))
	}
	_, body := doRequest(t, p, http.MethodGet, "/key/a", "")
	require.Equal(t, 3, strings.Count(body, `"role":"owner","state":"down"`), body)
	_, body = doRequest(t, p, http.MethodGet, "/ring", "")
	assert.Contains(t, body, "node-1")

	for path, method := range map[string]string{"/v1/kv/a": http.MethodGet, "/v1/kv/b": http.MethodPut, "/v1/state": http.MethodGet} {
		status, body := doRequest(t, p, method, path, "")
		assert.Equal(t, http.StatusServiceUnavailable, status, path)
		assert.Contains(t, body, "all nodes are down", path)
	}
}

// A node that rejects an oversized value responds before the upload ends.
func TestProxyResponseDuringOpenUpload(t *testing.T) {
	p, _ := testDashboard(t)
	conn, err := net.Dial("tcp", p.addr)
	require.NoError(t, err)
	defer conn.Close()
	conn.SetDeadline(time.Now().Add(30 * time.Second))
	go fmt.Fprintf(conn, "PUT /v1/kv/a HTTP/1.1\r\nHost: a\r\nContent-Length: %d\r\n\r\n%s", wire.MaxBody+100, strings.Repeat("x", wire.MaxBody+1))
	resp, err := http.ReadResponse(bufio.NewReader(conn), nil)
	require.NoError(t, err)
	assert.Equal(t, http.StatusRequestEntityTooLarge, resp.StatusCode)
	assert.True(t, resp.Close, "the response should have Connection: close")
}
