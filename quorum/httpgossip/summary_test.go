package httpgossip_test

import (
	"encoding/base64"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/distkit/distkit/internal/sleep"
	"github.com/distkit/distkit/quorum/gossip"
	"github.com/distkit/distkit/quorum/httpgossip"
	"github.com/stretchr/testify/require"
)

// Stripping the header makes a node behave like a release without summaries.
func TestRequestsPerExchange(t *testing.T) {
	for stripped, want := range map[bool]float64{false: 1, true: 3} {
		simulate(t, func(t *testing.T, n *network) {
			p := n.cluster("ab")
			var requests atomic.Int64
			n.serve("b", http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				requests.Add(1)
				if stripped {
					r.Header.Del("Gossip-Summary")
				}
				p[1].ServeHTTP(w, r)
			}))
			before := p[0].Stats().Exchanges
			time.Sleep(time.Minute)
			require.InDelta(t, want, float64(requests.Load())/float64(p[0].Stats().Exchanges-before), 0.1)
			require.Zero(t, p[0].Stats().Failures+p[1].Stats().Failures)
			requireView(t, "ab", p...)
		})
	}
}

func TestHandlerChecksSummaries(t *testing.T) {
	table, node := newMember(t, "a", urlOf("a"), nil, httpgossip.WithMaxMessage(100))
	other, err := gossip.New("a", gossip.WithCluster("other"))
	require.NoError(t, err)
	summary := table.AppendSummary(nil)
	empty, _, err := table.ExpandSummary(nil, summary)
	require.NoError(t, err)
	frame := func(b []byte) string { return string(append([]byte{byte(len(b)), 0, 0, 0}, b...)) }
	encode := base64.RawURLEncoding.EncodeToString
	for header, want := range map[string]string{
		encode(summary):                  "200 " + frame(summary),
		encode(summary[:len(summary)-1]): "400 gossip: corrupt encoding: checksum",
		encode(other.AppendSummary(nil)): `400 gossip: incompatible: message is from cluster "other"`,
		encode(make([]byte, 101)):        "413 value is too large: Gossip-Summary has more than 100 bytes",
		"not base64":                     "400 distkit: corrupt encoding: Gossip-Summary",
	} {
		r := httptest.NewRequest("POST", "/", strings.NewReader(frame(empty)))
		r.Header.Set("Gossip-Summary", header)
		w := httptest.NewRecorder()
		node.ServeHTTP(w, r)
		require.Contains(t, fmt.Sprint(w.Code, " ", w.Body), want)
	}
}

// A timeout that covers the two round trips of a full exchange must still be enough when a summary
// request precedes them.
func TestFallbackRestartsTimeout(t *testing.T) {
	simulate(t, func(t *testing.T, n *network) {
		p := n.cluster("ab")
		n.serve("b", http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			sleep.For(r.Context(), 2*time.Second) // the timeout is 5 s
			r.Header.Del("Gossip-Summary")
			p[1].ServeHTTP(w, r)
		}))
		time.Sleep(time.Minute)
		require.Zero(t, p[0].Stats().Failures)
	})
}
