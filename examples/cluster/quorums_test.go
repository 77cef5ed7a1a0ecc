package main

import (
	"fmt"
	"net/http"
	"testing"

	"github.com/distkit/distkit/examples/internal/node"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestQuorumSteps(t *testing.T) {
	for _, c := range []struct {
		from    quorums
		n, r, w int
		want    string
	}{
		{quorums{}, 3, 1, 3, ""},
		{quorums{3, 2, 2, 2}, 3, 2, 2, ""},
		{quorums{3, 2, 2, 2}, 3, 2, 3, ""},
		{quorums{3, 2, 2, 2}, 3, 1, 1, ""},
		{quorums{3, 1, 1, 1}, 3, 2, 2, ""},
		{quorums{3, 2, 3, 3}, 3, 1, 3, ""},
		{quorums{3, 2, 3, 2}, 3, 2, 2, ""},
		{quorums{3, 3, 2, 2}, 3, 3, 1, ""},
		{quorums{3, 2, 2, 2}, 3, 1, 3, "first restart every node with -r 2 -w 3"},
		{quorums{3, 2, 2, 2}, 3, 3, 1, "first restart every node with -r 3 -w 2"},
		{quorums{3, 1, 3, 3}, 3, 2, 2, "first restart every node with -r 2 -w 3"},
		{quorums{3, 2, 3, 2}, 3, 1, 3, "restart each node with -r 2 -w 3 again"},
		{quorums{3, 3, 2, 1}, 3, 2, 2, "restart each node with -r 3 -w 2 again"},
		{quorums{3, 2, 2, 2}, 5, 3, 3, "-n is 5, want 3"},
	} {
		_, err := c.from.next(node.Settings{N: c.n, R: c.r, W: c.w})
		if c.want == "" {
			assert.NoError(t, err, "%+v", c)
		} else {
			assert.ErrorContains(t, err, c.want, "%+v", c)
		}
	}
}

// Follow the errors from -r 2 -w 2 to -r 1 -w 3.
func TestChangeQuorums(t *testing.T) {
	d := startAll(t, newFleet(t.TempDir(), 3, 3, "-pause", "400ms"), 5)
	require.NoError(t, d.traffic.load(t.Context()).err)
	use := func(r, w string) { d.args = append(d.args, "-r", r, "-w", w) }
	// restartAll starts node-1, which must be stopped, restarts the others, and stops node-1 again.
	restartAll := func() {
		for i, name := range d.names {
			if i > 0 {
				require.NoError(t, d.stop(name))
			}
			require.NoError(t, d.start(t.Context(), name))
			require.NoError(t, d.await(t.Context(), "membership to converge", d.membersAgree))
			awaitSynced(t, d)
		}
		require.NoError(t, d.stop("node-1"))
	}
	require.NoError(t, d.stop("node-1"))
	for _, want := range []string{"first restart every node with -r 2 -w 3", "restart each node with -r 2 -w 3 again"} {
		use("1", "3")
		require.ErrorContains(t, d.start(t.Context(), "node-1"), want)
		use("2", "3")
		restartAll()
	}
	use("1", "3")
	restartAll()
	require.NoError(t, d.start(t.Context(), "node-1"))
	_, err := d.traffic.check(t.Context())
	require.NoError(t, err)
}

// With two of a key's three owners down, only a sloppy write is acknowledged.
func TestStrictByDefault(t *testing.T) {
	for _, sloppy := range []bool{false, true} {
		t.Run(fmt.Sprint("sloppy=", sloppy), func(t *testing.T) {
			var args []string
			want := map[string]int{"": http.StatusServiceUnavailable, "?strict=0": http.StatusNoContent, "?strict=1": http.StatusServiceUnavailable}
			if sloppy {
				args = []string{"-sloppy"}
				want[""] = http.StatusNoContent
			}
			d := startFleet(t, 1, args...)
			owners := d.traffic.client.Owners("key", 3)
			require.NoError(t, d.kill(owners[1]))
			require.NoError(t, d.kill(owners[2]))
			require.NoError(t, d.await(t.Context(), "membership to converge", d.membersAgree))
			for query, status := range want {
				assert.Equal(t, status, callAPI(t, http.MethodPut, d.addr(owners[0]), "key"+query), query)
			}
		})
	}
}
