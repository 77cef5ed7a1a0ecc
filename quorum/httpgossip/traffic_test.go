package httpgossip_test

import (
	"bytes"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distkit/distkit/quorum/gossip"
	"github.com/distkit/distkit/quorum/httpgossip"
	"github.com/stretchr/testify/require"
)

var members = flag.Int("members", 10, "size of the cluster in TestTraffic")

// meter carries requests to the nodes, and counts their bytes and those of the answers in HTTP/1.1.
type meter struct {
	nodes map[string]*httpgossip.Node // by host
	bytes int
}

func (m *meter) Write(b []byte) (int, error) {
	m.bytes += len(b)
	return len(b), nil
}

func (m *meter) RoundTrip(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	m.nodes[r.URL.Host].ServeHTTP(w, r)
	resp := w.Result()
	resp.Header.Set("Date", time.Now().Format(http.TimeFormat))
	resp.ContentLength = int64(w.Body.Len())

	sent := *r
	sent.Body, _ = r.GetBody()
	if err := sent.Write(m); err != nil {
		return nil, err
	}
	err := resp.Write(m)
	resp.Body = io.NopCloser(bytes.NewReader(w.Body.Bytes()))
	return resp, err
}

// TestTraffic measures what a node of the first program sends, for the table in docs/gossip.md.
func TestTraffic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := &meter{nodes: map[string]*httpgossip.Node{}}
		var nodes []*httpgossip.Node
		for i := range *members {
			name := fmt.Sprintf("shop-7d9c5b-%05d", i)
			host := fmt.Sprintf("10.0.0.%d:8080", i)
			table, err := gossip.New(name, gossip.WithCluster("shop"), gossip.WithReplaceableMembers())
			require.NoError(t, err)
			require.NoError(t, table.Join(name, 1, ""))
			m.nodes[host], err = httpgossip.New(table, urlOf(host), []string{urlOf("10.0.0.0:8080")}, httpgossip.WithHTTPClient(&http.Client{Transport: m}))
			require.NoError(t, err)
			nodes = append(nodes, m.nodes[host])
		}

		random := rand.New(rand.NewPCG(1, 2))
		const seconds = 5
		for range 2 { // the first time, the cluster forms
			m.bytes = 0
			for range 4 * seconds {
				for _, node := range nodes {
					node.Round(t.Context(), random)
				}
				time.Sleep(250 * time.Millisecond)
			}
		}
		perSecond := m.bytes / seconds / *members
		t.Logf("each of %d members sends %d bytes a second", *members, perSecond)
		require.Less(t, perSecond, 4000+500**members)
	})
}
