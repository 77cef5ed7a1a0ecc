package redislru

import (
	"context"
	"net"
	"sync/atomic"
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"
)

// When a shard's hostname moves to the new master, the old master redirects its clients to the
// address that they already use. go-redis 9.23 keeps its pipelines on the old connections.
func TestClusterHostnameMoves(t *testing.T) {
	t.Parallel()
	nodes, db := startCluster(t, 4, "{rows}"), newTable("k")
	for _, s := range nodes {
		s.do("CONFIG", "SET", "cluster-node-timeout", "60000") // so that a busy machine causes no other failover
	}
	demoted, promoted := nodes[0], nodes[3]
	promoted.do("CLUSTER", "FAILOVER", "TAKEOVER")
	for _, s := range nodes[:3] {
		eventually(t, "all nodes redirect to the new master", func() bool {
			addr, _ := redis.IsMovedError(s.admin.Get(t.Context(), "{rows}").Err())
			return addr == promoted.addr
		})
	}

	// The new master's address serves as the hostname, which at first leads to the old master.
	var moved atomic.Bool
	dial := func(ctx context.Context, network, addr string) (net.Conn, error) {
		if addr == promoted.addr && !moved.Load() {
			addr = demoted.addr
		}
		return new(net.Dialer).DialContext(ctx, network, addr)
	}
	options := redis.ClusterOptions{Addrs: []string{nodes[1].addr}, Dialer: dial}
	writer := clusterClient(t, options, new(tripCounter))
	require.ErrorContains(t, Invalidate(t.Context(), writer, cacheName, "k"), "MOVED")

	moved.Store(true)
	reader := open(t, clusterClient(t, options, new(tripCounter)), db)
	require.Equal(t, "old", get(t, reader, "k"))
	db.rows.Store("k", "new")
	require.NoError(t, Invalidate(t.Context(), writer, cacheName, "k"))
	waitForValue(t, reader, "k", "new")
}
