package redislimit_test

import (
	"strings"
	"testing"
	"time"

	"github.com/distkit/distkit/ratelimit"
	"github.com/distkit/distkit/ratelimit/redislimit"
	"github.com/distkit/distkit/ratelimit/redislimit/internal/pipeline"
	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// Since go-redis 9.24, MasterForKey returns an error for the keys of a primary that the cluster has
// marked as failed. The other cluster tests use a node timeout that is too long for that to happen.

// failFirstNode stops the first node, and waits until the others have marked it as failed.
func failFirstNode(t *testing.T, nodes []*server) {
	t.Helper()
	id := nodes[0].do(t, "cluster myid").(string)
	nodes[0].stop()
	for _, n := range nodes[1:] {
		n.do(t, "config set cluster-node-timeout 1000")
	}
	for _, n := range nodes[1:] {
		eventually(t, func() bool {
			_, rest, _ := strings.Cut(n.client.ClusterNodes(ctx).Val(), id+" "+nodes[0].addr)
			line, _, _ := strings.Cut(rest, "\n")
			return strings.Contains(line, "master,fail ")
		})
	}
	for _, n := range nodes[1:] { // so that a busy machine does not make the others fail too
		n.do(t, "config set cluster-node-timeout 60000")
	}
	for _, n := range nodes[1:] {
		eventually(t, func() bool { return strings.Contains(n.client.ClusterInfo(ctx).Val(), "cluster_state:ok") })
	}
}

// addStandby starts a replica of the first node that does not take over by itself. Without a live
// replica, Redis 8.8 omits a failed primary's slots from CLUSTER SHARDS, and go-redis picks a random
// node for them instead of returning an error.
func addStandby(t *testing.T, nodes []*server) *server {
	replica, _ := addReplica(t, nodes)
	replica.do(t, "config set cluster-replica-no-failover yes")
	for _, n := range nodes[1:] {
		eventually(t, func() bool { return strings.Contains(n.client.ClusterNodes(ctx).Val(), "slave") })
	}
	return replica
}

// seededClient returns a cluster client that has not yet loaded the slot map from seed.
func seededClient(t *testing.T, seed *server) *redis.ClusterClient {
	c := redis.NewClusterClient(&redis.ClusterOptions{Addrs: []string{seed.addr}, DialerRetries: 1})
	t.Cleanup(func() { c.Close() })
	return c
}

// openBreaker makes enough decisions for a failed primary's key to open a circuit breaker.
func openBreaker(t *testing.T, l *redislimit.Limiter, key string) {
	t.Helper()
	for range pipeline.TripAfter {
		_, err := l.Decide(ctx, key, 1)
		require.ErrorIs(t, err, redislimit.ErrUnavailable)
	}
	require.True(t, l.Stats().Down)
}

// A limiter whose first key is on a failed primary must still serve the keys on other nodes.
func TestClusterStartWithFailedPrimary(t *testing.T) {
	parallelUnlessShort(t)
	c, nodes := startCluster(t, "--cluster-require-full-coverage", "no")
	addStandby(t, nodes)
	keys := keyPerNode(t, c, "ratelimit:", nodes)
	failFirstNode(t, nodes)

	batched := newLimiter(t, seededClient(t, nodes[1]), ratelimit.PerHour(1000))
	results, err := batched.DecideBatch(ctx, []redislimit.Request{{Key: keys[0], N: 1}, {Key: keys[1], N: 1}})
	assert.ErrorIs(t, err, redislimit.ErrUnavailable)
	assert.False(t, results[0].Allowed, "key on the failed primary")
	assert.True(t, results[1].Allowed, "key on a healthy node")

	single := newLimiter(t, seededClient(t, nodes[1]), ratelimit.PerHour(1000))
	openBreaker(t, single, keys[0])
	_, err = single.Decide(ctx, keys[1], 1)
	assert.NoError(t, err)
}

// Once a replica has replaced a failed primary, decisions must resume and Stats.Down must clear.
func TestClusterDownClearsAfterFailover(t *testing.T) {
	parallelUnlessShort(t)
	c, nodes := startCluster(t, "--cluster-require-full-coverage", "no")
	replica := addStandby(t, nodes)
	keys := keyPerNode(t, c, "ratelimit:", nodes)
	failFirstNode(t, nodes)

	client := seededClient(t, nodes[1])
	l := newLimiter(t, client, ratelimit.PerSecond(1000))
	require.True(t, canDecide(l, keys[1]))
	openBreaker(t, l, keys[0])
	replica.do(t, "config set cluster-replica-no-failover no")
	// Wait for the new slot map first, so that no probe can succeed and close the open breaker.
	eventually(t, func() bool {
		client.ReloadState(ctx)
		primary, err := client.MasterForKey(ctx, "ratelimit:"+keys[0])
		return err == nil && primary.Options().Addr == replica.addr
	})
	assert.True(t, canDecide(l, keys[0]))
	assert.Eventually(t, func() bool { return !l.Stats().Down }, time.Minute, 100*time.Millisecond)
}

// The documented ACL denies CLUSTER SHARDS, so go-redis does not learn that a primary has failed. That
// keeps the healthy nodes' keys working even if the primary has no replica, or a wrapper hides
// MasterForKey.
func TestClusterWithoutShardsCommand(t *testing.T) {
	parallelUnlessShort(t)
	c, nodes := startCluster(t, "--cluster-require-full-coverage", "no")
	keys := keyPerNode(t, c, "ratelimit:", nodes)
	for _, n := range nodes {
		n.do(t, acl)
	}
	failFirstNode(t, nodes)
	client := redis.NewClusterClient(&redis.ClusterOptions{Addrs: []string{nodes[1].addr}, Username: "limiter", Password: "PASSWORD", DialerRetries: 1})
	defer client.Close()

	l := newLimiter(t, client, ratelimit.PerHour(1000))
	openBreaker(t, l, keys[0])
	for _, key := range keys[1:] {
		assert.True(t, canDecide(l, key), key)
	}

	wrapped := newLimiter(t, &wrappedClient{UniversalClient: client}, ratelimit.PerHour(1000))
	results, err := wrapped.DecideBatch(ctx, []redislimit.Request{{Key: keys[0], N: 1}, {Key: keys[1], N: 1}})
	assert.ErrorIs(t, err, redislimit.ErrUnavailable)
	assert.True(t, results[1].Allowed, "key on a healthy node")
}
