package redislru

import (
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"
)

// With ReadOnly, a demoted master serves reads instead of redirecting them, and it still has the
// values that were invalidated since the failover.
func TestReadOnlyClusterClientAfterFailover(t *testing.T) {
	t.Parallel()
	const l2Key = "redislru:1:rows:b"
	nodes, db := startCluster(t, 4, l2Key), newTable("b")
	demoted, promoted := nodes[0], nodes[3]
	seeds := []string{nodes[1].addr}
	client := clusterClient(t, redis.ClusterOptions{Addrs: seeds, ReadOnly: true}, new(tripCounter))
	masterOf := func(key string) string { return must(client.MasterForKey(t.Context(), key)).Options().Addr }
	require.NotEqual(t, demoted.addr, masterOf("{rows}"), "a failover of the log's node would clear L2")
	reader := open(t, client, db, withL2)
	get(t, open(t, client, db, withL2), "b")
	waitForL2(t, demoted.admin, "b")

	demoted.do("CONFIG", "SET", "masterauth", "wrong") // so that it cannot catch up
	promoted.do("CLUSTER", "FAILOVER", "TAKEOVER")
	eventually(t, "the master is demoted", func() bool { return demoted.infoContains("replication", "role:slave") })
	writer := open(t, clusterClient(t, redis.ClusterOptions{Addrs: seeds}, new(tripCounter)), db, withL2)
	require.NoError(t, writer.Set(t.Context(), "b", "new"))
	require.NoError(t, writer.Flush(t.Context()))

	require.Equal(t, "new", get(t, reader, "b"))
	eventually(t, "the client finds the new master", func() bool { return masterOf(l2Key) == promoted.addr })
}
