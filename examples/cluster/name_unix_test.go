//go:build unix

package main

import (
	"context"
	"net/http"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// A node that takes over the name and ports of another cluster's node must exchange no data with
// that cluster. After Ctrl-C, the cluster contacts it by gossip. After SIGKILL, the cluster
// considers it up, and calls it over HTTP.
func TestPortsReusedByAnotherCluster(t *testing.T) {
	t.Parallel()
	for signal, wantLog := range map[os.Signal]string{
		os.Interrupt: `unacceptable label "red"`,
		os.Kill:      `the caller's cluster is "red", want "blue"`,
	} {
		t.Run(signal.String(), func(t *testing.T) {
			t.Parallel()
			red := &demo{fleet: newFleet(t.TempDir(), 2, 2, "-cluster", "red", "-n", "2", "-r", "1", "-w", "1", "-pause", "1m", "-repair-every", "100ms")}
			t.Cleanup(func() { assert.NoError(t, red.close()) })
			for _, name := range red.names {
				require.NoError(t, red.start(t.Context(), name))
			}
			require.NoError(t, red.await(t.Context(), "a write to both nodes", func(context.Context) (bool, error) {
				return callAPI(t, http.MethodPut, red.addr("node-2"), "before?w=2") == http.StatusNoContent &&
					callAPI(t, http.MethodGet, red.addr("node-2"), "before?r=2") == http.StatusOK, nil
			}))
			stopped, err := red.detach("node-1")
			require.NoError(t, err)
			require.NoError(t, stopped.cmd.Process.Signal(signal))
			_ = stopped.cmd.Wait() // an error is expected after SIGKILL
			require.NoError(t, stopped.release())

			blue := newFleet(t.TempDir(), 1, 1, "-cluster", "blue", "-n", "1", "-r", "1", "-w", "1")
			t.Cleanup(func() { assert.NoError(t, blue.close()) })
			blue.nodes["node-1"] = &process{http: stopped.http, gossip: stopped.gossip}
			require.NoError(t, blue.start(t.Context(), "node-1"))
			if p := blue.nodes["node-1"]; p.http != stopped.http || p.gossip != stopped.gossip {
				t.Skip("another program took the ports")
			}

			require.Equal(t, http.StatusNoContent, callAPI(t, http.MethodPut, stopped.http, "blue"))
			require.Equal(t, http.StatusServiceUnavailable, callAPI(t, http.MethodPut, red.addr("node-2"), "after?w=2"))
			require.NoError(t, red.await(t.Context(), wantLog, func(context.Context) (bool, error) {
				log, err := os.ReadFile(blue.nodes["node-1"].log.Name())
				return strings.Contains(string(log), wantLog), err
			}))
			assert.Equal(t, http.StatusNotFound, callAPI(t, http.MethodGet, stopped.http, "before"))
			assert.Equal(t, http.StatusNotFound, callAPI(t, http.MethodGet, stopped.http, "after"))
			assert.Equal(t, http.StatusNotFound, callAPI(t, http.MethodGet, red.addr("node-2"), "blue"))
			assert.Equal(t, http.StatusServiceUnavailable, callAPI(t, http.MethodGet, red.addr("node-2"), "blue?r=2"))

			for cluster, want := range map[string]int{"": 0, "blue": 0, "red": 1} {
				var out strings.Builder
				status := run(t.Context(), []string{"-at", stopped.http, "-cluster", cluster, "-cancel"}, nil, &out, &out)
				assert.Equal(t, want, status, "-cluster %q: %s", cluster, &out)
			}
			require.NoError(t, red.kill("node-2")) // a graceful stop would wait for the missing node
		})
	}
}
