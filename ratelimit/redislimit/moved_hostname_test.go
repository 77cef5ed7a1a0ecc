package redislimit_test

import (
	"context"
	"net"
	"sync/atomic"
	"testing"

	"github.com/distkit/distkit/ratelimit"
	"github.com/distkit/distkit/ratelimit/redislimit"
	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// When a shard's hostname moves to the new primary, the old primary redirects its clients to the
// address that they already use. go-redis 9.23 keeps its pipelines on the old connections.
func TestClusterHostnameMoves(t *testing.T) {
	parallelUnlessShort(t)
	const prefix = "{b}:" // a slot of the first node
	_, nodes := startCluster(t)
	primary, other := nodes[0], nodes[1]

	// The primary's address serves as the hostname, which at first leads to another node.
	var moved atomic.Bool
	dial := func(ctx context.Context, network, addr string) (net.Conn, error) {
		if addr == primary.addr && !moved.Load() {
			addr = other.addr
		}
		return new(net.Dialer).DialContext(ctx, network, addr)
	}
	c := redis.NewClusterClient(&redis.ClusterOptions{Addrs: []string{nodes[2].addr}, Dialer: dial})
	t.Cleanup(func() { c.Close() })
	l := newLimiter(t, c, ratelimit.PerDay(100), redislimit.WithPrefix(prefix), longTimeout)
	batch := []redislimit.Request{{Key: "alice", N: 1}, {Key: "bob", N: 1}}
	_, err := l.DecideBatch(ctx, batch)
	require.ErrorContains(t, err, "MOVED")

	moved.Store(true)
	for _, r := range must[[]ratelimit.Result](t)(l.DecideBatch(ctx, batch)) {
		assert.EqualValues(t, 99, r.Remaining)
	}
}
