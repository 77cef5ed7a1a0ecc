package httplimit_test

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distkit/distkit/internal/testkit"
	"github.com/distkit/distkit/ratelimit/httplimit"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// manyHosts is a pacing transport to a server "x" and any number of other hosts.
type manyHosts struct {
	t         *testing.T
	transport http.RoundTripper
	response  *http.Response // the next response
	visited   int
}

func newManyHosts(t *testing.T, maxWait time.Duration) *manyHosts {
	m := &manyHosts{t: t}
	respond := roundTripFunc(func(*http.Request) (*http.Response, error) { return m.response, nil })
	m.transport = httplimit.NewTransport(respond, httplimit.WithPacing(), httplimit.WithRetries(0), httplimit.WithMaxWait(maxWait))
	return m
}

// call sends a request that gets the given response, and returns how long the request was delayed.
func (m *manyHosts) call(host string, response *http.Response) time.Duration {
	m.response = response
	start := time.Now()
	_, err := m.transport.RoundTrip(httptest.NewRequest(http.MethodGet, "http://"+host, nil))
	require.NoError(m.t, err)
	return time.Since(start)
}

// visit calls n new hosts.
func (m *manyHosts) visit(n int, response *http.Response) {
	for range n {
		m.visited++
		m.call(fmt.Sprint("host-", m.visited), response)
	}
}

func pauseFor(seconds string) *http.Response {
	return responseWith(http.StatusTooManyRequests, "Retry-After", seconds)
}

func halfUsedDailyQuota() *http.Response {
	return responseWith(http.StatusOK, "RateLimit", `"day";r=400;t=80000`, "RateLimit-Policy", `"day";q=1000;w=86400`)
}

// A pause must survive calls to more hosts than the transport tracks, even if it is still longer
// than WithMaxWait when they are made.
func TestPauseAmongManyHosts(t *testing.T) {
	for name, others := range map[string]*http.Response{
		"no limits":       responseWith(http.StatusOK),
		"day-long pauses": pauseFor("86400"),
	} {
		for pause, want := range map[string]time.Duration{"45": 5 * time.Second, "90": 50 * time.Second} {
			synctest.Test(t, func(t *testing.T) {
				m := newManyHosts(t, time.Minute)
				m.visit(1100, others)
				m.call("x", pauseFor(pause))
				m.visit(1100, others)
				time.Sleep(40 * time.Second)
				assert.Equal(t, want, m.call("x", responseWith(http.StatusOK)), "%s, pause of %s s", name, pause)
			})
		}
	}
}

// However many hosts have long quotas or pauses, a new host must be paced, and must keep a pause that
// its requests would wait out.
func TestNewHostInFullTable(t *testing.T) {
	for name, others := range map[string]*http.Response{
		"half-used quotas": halfUsedDailyQuota(),
		"hour-long pauses": pauseFor("3600"),
	} {
		for _, maxWait := range testkit.Size(t, []time.Duration{time.Hour}, []time.Duration{time.Minute, time.Hour}) {
			synctest.Test(t, func(t *testing.T) {
				m := newManyHosts(t, maxWait)
				m.visit(1100, others)
				m.call("x", pauseFor("30"))
				m.visit(1100, others)
				assert.Equal(t, 30*time.Second, m.call("x", responseWith(http.StatusOK)), "%s, WithMaxWait(%v)", name, maxWait)
			})
		}
	}
}

// Hosts that have been idle for longer are evicted before one that is between two requests.
func TestActiveHostInFullTable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newManyHosts(t, time.Minute)
		m.visit(1100, halfUsedDailyQuota())
		time.Sleep(time.Second)
		m.call("x", responseWith(http.StatusOK, "RateLimit", `"minute";r=5;t=50`))
		time.Sleep(time.Second)
		m.visit(999, halfUsedDailyQuota())
		m.call("x", responseWith(http.StatusOK, "RateLimit", `"minute";r=4;t=49`))
		assert.Equal(t, 10*time.Second, m.call("x", responseWith(http.StatusOK)))
	})
}

// A host with a request in flight must not be evicted, or the response's pause would be lost.
func TestInFlightHostInFullTable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newManyHosts(t, time.Minute)
		m.transport = httplimit.NewTransport(roundTripFunc(func(*http.Request) (*http.Response, error) {
			response := m.response
			if response.StatusCode == http.StatusTooManyRequests {
				m.visit(1100, responseWith(http.StatusOK))
			}
			return response, nil
		}), httplimit.WithPacing(), httplimit.WithRetries(0))
		m.call("x", pauseFor("30"))
		assert.Equal(t, 30*time.Second, m.call("x", responseWith(http.StatusOK)))
	})
}

// A host whose only request is queued must not be evicted, or later requests would skip its pause.
// The other hosts have shorter pauses, so it would otherwise be the first to go.
func TestQueuedHostInFullTable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newManyHosts(t, time.Minute)
		m.call("x", pauseFor("30"))
		ctx, cancel := context.WithCancel(t.Context())
		queued := make(chan error, 1)
		go func() {
			_, err := m.transport.RoundTrip(httptest.NewRequestWithContext(ctx, http.MethodGet, "http://x", nil))
			queued <- err
		}()
		synctest.Wait()

		m.visit(1100, pauseFor("10"))
		cancel()
		require.ErrorIs(t, <-queued, context.Canceled)
		assert.Equal(t, 30*time.Second, m.call("x", responseWith(http.StatusOK)))
	})
}
