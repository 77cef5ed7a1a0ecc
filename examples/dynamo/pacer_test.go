package main

import (
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distkit/distkit/examples/internal/client"
	"github.com/distkit/distkit/examples/internal/wire"
	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// A hookedTransport calls hook before it sends a request from a named client.
type hookedTransport struct {
	*http.Transport
	hook func(*http.Request)
}

func (h hookedTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.Header.Get(wire.HeaderClient) != "" {
		r = r.Clone(r.Context())
		h.hook(r)
	}
	return h.Transport.RoundTrip(r)
}

// singleClientScenario returns a scenario whose workers all read the flooder's key under one name.
func singleClientScenario(t *testing.T, workers int, hook func(*http.Request)) *scenario {
	t.Helper()
	p := memoryPlatform()
	p.Transport = hookedTransport{p.Transport.(*http.Transport), hook}
	c, _ := testCluster(t, p, testSettings)
	paced, err := newPacedClient(t.Context(), c, client.RouteAware)
	require.NoError(t, err)
	paced.Query = "r=1"
	d := &driver{client: paced, clients: workers, history: newHistory(), exact: newExactUsage()}
	s := &scenario{cluster: c, driver: d, duration: 2 * time.Second, report: new(report)}
	for range workers {
		s.traffic = append(s.traffic, func() (Request, bool) { return Request{Verb: Read, Key: "flooded", Mark: "proxy"}, true })
	}
	return s
}

func TestFloodWithSingleClient(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := singleClientScenario(t, 3, func(*http.Request) { time.Sleep(time.Millisecond) })
		tally, err := s.flood(t.Context())
		require.NoError(t, err)
		assert.NoError(t, tally.Error)
		assert.Equal(t, "ok", s.report.flood.result())
	})
}

// Pacing must not hide a limiter that charges the flooder's requests to other clients.
func TestFloodWithSharedBucket(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := singleClientScenario(t, 3, func(r *http.Request) {
			time.Sleep(time.Millisecond)
			r.Header.Set(wire.HeaderClient, "everyone")
		})
		_, err := s.flood(t.Context())
		require.NoError(t, err)
		assert.Positive(t, s.report.flood.OthersRejected)
		assert.Equal(t, "VIOLATED", s.report.flood.result())
	})
}

// After a stall, all the requests in flight reach the node together.
func TestPacerAfterStall(t *testing.T) {
	testkit.SkipIfShortOrInstrumented(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		resume := make(chan struct{})
		s := singleClientScenario(t, 350, func(*http.Request) { <-resume })
		time.AfterFunc(time.Second, func() { close(resume) })
		tally := s.driver.sendTraffic(t.Context(), s.traffic, 0)
		assert.NoError(t, tally.Error)
	})
}
