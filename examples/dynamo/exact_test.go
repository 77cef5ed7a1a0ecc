package main

import (
	"fmt"
	"net/http"
	"sync"
	"testing"

	"github.com/distkit/distkit/cms"
	"github.com/distkit/distkit/hll"
	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// The nodes also count requests that users send while the script runs. These extra counts must not
// be reported as violations.
func TestUsageCheckWithUserRequests(t *testing.T) {
	t.Parallel()
	p, client := testDashboard(t)
	d := p.driver
	d.clients = 2
	for i := range testkit.Size(t, 90, 300) { // more requests than the script will send
		status, body := doRequest(t, p, http.MethodPut, fmt.Sprint("/v1/kv/mine/", i%30), "value")
		require.Equal(t, http.StatusNoContent, status, body)
	}
	s := &scenario{cluster: p.cluster, driver: d, report: &report{}}
	require.NoError(t, s.checkUsage(t.Context()))
	assert.Empty(t, s.report.violations, "only users have sent requests")

	done := make(chan struct{})
	var users sync.WaitGroup
	users.Go(func() {
		for {
			select {
			case <-done:
				return
			default:
				doRequest(t, p, http.MethodGet, "/v1/kv/hot", "")
			}
		}
	})
	client.Name = "script"
	d.run(func(s *session, _ int) {
		for range testkit.Size(t, 30, 100) {
			s.get(t.Context(), "hot")
		}
	})
	require.NoError(t, s.checkUsage(t.Context()))
	close(done)
	users.Wait()
	assert.Empty(t, s.report.violations)
}

// The check must detect both undercounts and overcounts, with or without user requests.
func TestUsageCheckFindsViolations(t *testing.T) {
	hot, err := cms.NewTopK(16)
	require.NoError(t, err)
	hot.AddStringN("key", 10)
	for _, c := range []struct {
		name          string
		script, users int
		want          int
	}{
		{"script requests only", 10, 0, 0},
		{"script and user requests", 7, 3, 0},
		{"some user requests failed", 7, 5, 0},
		{"overcount", 5, 0, 1},
		{"overcount with user requests", 5, 3, 1},
		{"undercount", 11, 0, 1},
	} {
		clients, err := hll.New(12)
		require.NoError(t, err)
		clients.AddString("script")
		e := newExactUsage()
		for range c.script {
			e.add("key", "script")
		}
		for range c.users {
			e.addUser("key", "user")
			clients.AddString("user")
		}
		assert.Len(t, e.check(hot, clients), c.want, c.name)
	}
}
