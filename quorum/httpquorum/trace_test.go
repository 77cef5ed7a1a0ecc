package httpquorum_test

import (
	"testing"

	"github.com/distkit/distkit/quorum"
	"github.com/distkit/distkit/quorum/httpquorum"
	"github.com/stretchr/testify/require"
)

// A trace must record each replica call and its outcome.
func TestTrace(t *testing.T) {
	nodes := startCluster("a", "b", "c", "d")
	defer nodes.close()
	client, err := httpquorum.NewClient(nodes.url, httpquorum.WithSecret(secret))
	require.NoError(t, err)
	c, err := quorum.New(3, 2, 3, quorum.WithSloppy(1))
	require.NoError(t, err)
	nodes.set("b", true)
	ctx, trace := httpquorum.WithTrace(t.Context())
	_, err = quorum.Write(ctx, c, []string{"a", "b", "c", "d"}, client.Write("k", []byte("v")))
	require.NoError(t, err)
	require.NoError(t, c.Close(t.Context()))
	require.Len(t, trace.Attempts(), 4)
	text := trace.String()
	for _, line := range []string{"PUT a: ok after ", "PUT b: httpquorum: ", "PUT c: ok after ", "PUT d for b: ok after "} {
		require.Contains(t, text, line)
	}
}
