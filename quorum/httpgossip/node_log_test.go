package httpgossip_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/internal/dev/testkit/logtest"
	"github.com/distkit/distkit/quorum/gossip"
	"github.com/distkit/distkit/quorum/httpgossip"
	"github.com/stretchr/testify/require"
)

// privateSeed is the host a, in a URL with a credential in every place that can hold one.
const privateSeed = "private:private@a/private?token=private#private"

// quotingPage is a proxy's error page that quotes the request and tries to add a line to the log.
func quotingPage(status int, node string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Gossip-Node", node)
		w.WriteHeader(status)
		fmt.Fprintf(w, "%s\nforged line", r.URL)
	}
}

func failWith(err error) func(*network) {
	return func(n *network) {
		n.withLock(func() { n.hosts["a"] = func(*http.Request) (*http.Response, error) { return nil, err } })
	}
}

func TestLogOfFailingSeed(t *testing.T) {
	const (
		who       = `httpgossip: node b calling a: `
		alone     = who + "started without reaching any seed: "
		secrets   = who + "the nodes do not share a secret: "
		cluster   = who + "the peer may have another cluster name: the peer rejected this node: "
		forbidden = secrets + "the peer rejected this node: status 403"
	)
	serve := func(h http.Handler) func(*network) { return func(n *network) { n.serve("a", h) } }
	launch := func(cluster string, opts ...httpgossip.Option) func(*network) {
		return func(n *network) {
			prog := cache("a", nil, opts...)
			prog.table = append(prog.table, gossip.WithCluster(cluster))
			n.mustLaunch(prog)
		}
	}
	for name, c := range map[string]struct {
		seed func(*network)
		want string
	}{
		"another secret":  {launch("shop", httpgossip.WithSecret(testkit.Secret([16]byte{2}))), forbidden},
		"another cluster": {launch("staging", withSecret), cluster + "status 400"},
		"no secret": {
			launch("shop", httpgossip.WithoutAuthentication()),
			secrets + "message is not signed with this cluster's secret: it has no Distkit-Signature header; pass WithSecret on every node",
		},
		"403 page with the node's header": {serve(quotingPage(403, "a")), forbidden},
		"400 page with the node's header": {serve(quotingPage(400, "a")), cluster + "status 400"},
		"413 page with the node's header": {serve(quotingPage(413, "a")), cluster + "status 413"},
		"403 page":                        {serve(quotingPage(403, "")), alone + "status 403"},
		"404 page":                        {serve(quotingPage(404, "")), alone + "status 404"},
		"421 page":                        {serve(quotingPage(421, "")), alone + "status 421"},
		"200 page":                        {serve(quotingPage(200, "")), alone + "response is not from the node that was called"},
		"refused":                         {failWith(&net.OpError{Op: "dial", Net: "tcp", Err: syscall.ECONNREFUSED}), alone + "dial tcp: " + syscall.ECONNREFUSED.Error()},
		"transport's error":               {failWith(errors.New("token private has expired")), alone + "*url.Error (text withheld)"},
		"certificate": {
			failWith(&net.OpError{Op: "remote error", Err: errors.New("tls: bad certificate")}),
			who + "a TLS certificate was rejected: remote error: tls: bad certificate",
		},
		"hung": {
			func(n *network) { n.withLock(func() { n.cut = func(string, string) bool { return true } }) },
			alone + "context deadline exceeded",
		},
	} {
		t.Run(name, func(t *testing.T) {
			for _, hasHandler := range []bool{false, true} {
				logged := logtest.Capture(t)
				simulate(t, func(t *testing.T, n *network) {
					c.seed(n)
					prog := cache("b", []string{privateSeed}, withSecret, httpgossip.WithTimeout(time.Minute))
					if hasHandler {
						prog.node = append(prog.node, httpgossip.WithErrorHandler(func(error) {}))
					}
					_, err := n.launch(prog)
					require.Equal(t, strings.HasPrefix(c.want, alone), err == nil, "Start returned %v", err)
				})
				if hasHandler {
					require.Empty(t, logged.Brief())
					continue
				}
				first, _, _ := strings.Cut(logged.Brief(), "\n")
				require.Equal(t, c.want, first)
				require.LessOrEqual(t, strings.Count(logged.Brief(), "\n"), 2, "one line per ten seconds")
				require.NotContains(t, logged.Brief(), "private")
				require.NotContains(t, logged.Brief(), "forged")
			}
		})
	}
}

// A restored table's members count as up, although the node has reached none of them.
func TestLogOfIsolatedStorageNode(t *testing.T) {
	logged := logtest.Capture(t)
	simulate(t, func(t *testing.T, n *network) {
		n.mustLaunch(storage("a", httpgossip.WithoutStateFile()))
		b := storage("b", httpgossip.WithStateFile(filepath.Join(t.TempDir(), "table")))
		n.mustLaunch(b).kill()
		n.withLock(func() { n.cut = func(string, string) bool { return true } })
		n.mustLaunch(b)
	})
	require.Equal(t, `httpgossip: node b calling a: started without reaching any seed: context deadline exceeded`+"\n", logged.Brief())
}

func TestLogOfNameConflict(t *testing.T) {
	logged := logtest.Capture(t)
	simulate(t, func(t *testing.T, n *network) {
		n.mustLaunch(cache("a", nil, withSecret))
		n.mustLaunch(cache("b", []string{"a"}, withSecret))
		clone, err := gossip.New("b", gossip.WithCluster("shop"), gossip.WithReplaceableMembers())
		require.NoError(t, err)
		n.maxMessage = clone.MaxMessage()
		n.join(clone, "clone", []string{"a"}) // has an error handler
		time.Sleep(80 * time.Second)
	})
	require.Regexp(t, `^httpgossip: node b: name conflict: httpgossip: another process at "clone" has used this node's name "b" for \d+s; give each process a unique name\n$`,
		logged.Brief(), "the rest of the URL can hold a credential")
}

// A first start, a rolling restart in which each node is down for a minute, a canceled Start and a shutdown are all normal.
func TestLogOfHealthyCluster(t *testing.T) {
	for _, replaceable := range []bool{false, true} {
		logged := logtest.Capture(t)
		simulate(t, func(t *testing.T, n *network) {
			dir, names := t.TempDir(), []string{"a", "b", "c"}
			start := func(name string) *process {
				prog := storage(name, httpgossip.WithStateFile(filepath.Join(dir, name)))
				if replaceable {
					prog = cache(name, []string{"a"}, withSecret)
				}
				return n.mustLaunch(prog)
			}
			stop := func(p *process) {
				require.Equal(t, replaceable, p.Leave(t.Context()) == nil)
				p.kill()
			}
			all := []*process{start("a"), start("b"), start("c")}
			for i, name := range names {
				time.Sleep(time.Minute)
				stop(all[i])
				time.Sleep(time.Minute)
				all[i] = start(name)
			}
			time.Sleep(time.Minute)
			stop(all[1]) // again, over five minutes after its first restart began
			time.Sleep(2 * time.Minute)
			all[1] = start("b")
			time.Sleep(time.Minute)
			requireView(t, "abc", all...)
			for _, p := range all {
				stop(p)
			}
			ctx, cancel := context.WithCancel(t.Context())
			time.AfterFunc(5*time.Second, cancel)
			require.ErrorIs(t, startNode(ctx, t, all[1].Node), context.Canceled)
		})
		require.Empty(t, logged.Brief())
	}
}

// The first node of a cluster whose seed is a DNS name for all its nodes reaches only itself.
func TestLogOfSeedThatIsThisNode(t *testing.T) {
	logged := logtest.Capture(t)
	simulate(t, func(t *testing.T, n *network) { n.mustLaunch(cache("a", []string{"down", "a/alias"}, withSecret)) })
	require.Empty(t, logged.Brief())
}

// A node that coordinates no writes has no other line for a dead replica.
func TestLogOfDeadMembers(t *testing.T) {
	logged := logtest.Capture(t)
	simulate(t, func(t *testing.T, n *network) {
		n.mustLaunch(storage("a", httpgossip.WithoutStateFile()))
		b, c := n.mustLaunch(storage("b", httpgossip.WithoutStateFile())), n.mustLaunch(storage("c", httpgossip.WithoutStateFile()))
		time.Sleep(time.Minute)
		b.kill()
		c.kill()
		refuse := func(*http.Request) (*http.Response, error) { return nil, errRefused }
		n.withLock(func() { n.hosts["b"], n.hosts["c"] = refuse, refuse })
		time.Sleep(5 * time.Minute)
		require.Empty(t, logged.String())
		time.Sleep(time.Minute)
	})
	for _, name := range []string{"b", "c"} {
		require.Contains(t, logged.Brief(), fmt.Sprintf("httpgossip: node a calling %s at %[1]s: a storage member has been down for five minutes: %v\n", name, errRefused))
	}
}

var errRefused = &net.OpError{Op: "dial", Net: "tcp", Err: syscall.ECONNREFUSED}

// Replaceable members come and go without notice.
func TestLogOfDeadCacheNode(t *testing.T) {
	logged := logtest.Capture(t)
	simulate(t, func(t *testing.T, n *network) {
		n.mustLaunch(cache("a", nil, withSecret))
		n.mustLaunch(cache("b", []string{"a"}, withSecret)).kill()
		time.Sleep(10 * time.Minute)
	})
	require.Empty(t, logged.String())
}

func TestStartDeadlineWithRefusingSeed(t *testing.T) {
	simulate(t, func(t *testing.T, n *network) {
		failWith(errRefused)(n)
		table, err := gossip.New("b")
		require.NoError(t, err)
		node, err := httpgossip.New(table, urlOf("b"), []string{"http://user:private@a/?token=private"}, withSecret,
			httpgossip.WithHTTPClient(&http.Client{Transport: link{n, "b"}}))
		require.NoError(t, err)
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		err = startNode(ctx, t, node)
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.ErrorIs(t, err, syscall.ECONNREFUSED)
		require.NotContains(t, err.Error(), "private")
	})
}
