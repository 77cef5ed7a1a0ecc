package redislimit_test

import (
	"context"
	"fmt"
	"os/exec"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/distkit/distkit/ratelimit"
	"github.com/distkit/distkit/ratelimit/redislimit"
	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// startCluster starts a three-node cluster, passing config to each redis-server, and returns a
// client for it.
func startCluster(t *testing.T, config ...string) (*redis.ClusterClient, []*server) {
	t.Helper()
	cli, err := exec.LookPath("redis-cli")
	if redisServerPath == "" || err != nil {
		t.Skip("a cluster needs redis-server and redis-cli")
	}
	var nodes []*server
	args := []string{"--cluster", "create"}
	for range 3 {
		s := startServer(t, append([]string{"--cluster-enabled", "yes", "--cluster-node-timeout", "60000"}, config...)...)
		nodes = append(nodes, s)
		args = append(args, s.addr)
	}
	out, err := exec.Command(cli, append(args, "--cluster-replicas", "0", "--cluster-yes")...).CombinedOutput()
	require.NoError(t, err, "%s", out)
	var addrs []string
	for _, n := range nodes {
		addrs = append(addrs, n.addr)
	}
	c := redis.NewClusterClient(&redis.ClusterOptions{Addrs: addrs, ContextTimeoutEnabled: true})
	t.Cleanup(func() { c.Close() })
	for _, n := range nodes { // each node reaches the ok state independently
		eventually(t, func() bool { return strings.Contains(n.client.ClusterInfo(ctx).Val(), "cluster_state:ok") })
	}
	return c, nodes
}

// Limits must hold across all callers in a cluster. The test covers keys on three nodes, single and
// batched decisions, hostile keys and a flushed script cache.
func TestCluster(t *testing.T) {
	t.Parallel()
	c, nodes := startCluster(t)
	for name, opts := range modes {
		t.Run(name, func(t *testing.T) {
			l := newLimiter(t, c, ratelimit.PerHour(3).WithBurst(10), append(opts, redislimit.WithPrefix(name+":"), redislimit.WithTimeout(20*time.Second))...)
			var reqs []redislimit.Request
			for i := range 60 {
				reqs = append(reqs, redislimit.Request{Key: fmt.Sprintf("{%d", i), N: 1}, redislimit.Request{Key: fmt.Sprintf("key %d", i), N: 2})
			}
			for range 2 {
				require.NoError(t, c.ForEachMaster(ctx, func(ctx context.Context, node *redis.Client) error { return node.ScriptFlush(ctx).Err() }))
				for i, r := range must[[]ratelimit.Result](t)(l.DecideBatch(ctx, reqs)) {
					assert.True(t, r.Allowed, "%v", reqs[i])
				}
			}
			for _, q := range reqs {
				assert.Equal(t, 10-2*q.N, must[ratelimit.Result](t)(l.Peek(ctx, q.Key)).Remaining, "%v", q)
				r := must[ratelimit.Result](t)(l.Decide(ctx, q.Key, 10-2*q.N))
				assert.True(t, r.Allowed, "%v", q)
				assert.Zero(t, r.Remaining)
			}
			var allowed atomic.Int64
			var group sync.WaitGroup
			for range 12 {
				group.Go(func() {
					for _, q := range reqs {
						if r, err := l.Decide(ctx, q.Key+"!", 1); assert.NoError(t, err) && r.Allowed {
							allowed.Add(1)
						}
					}
				})
			}
			group.Wait()
			if name == "leased" {
				assert.LessOrEqual(t, allowed.Load(), int64(10*len(reqs)))
			} else {
				assert.Equal(t, int64(10*len(reqs)), allowed.Load())
			}
			require.NoError(t, l.Reset(ctx, reqs[0].Key))
			assert.Equal(t, int64(9), must[ratelimit.Result](t)(l.Decide(ctx, reqs[0].Key, 1)).Remaining)
			assert.Zero(t, l.Stats().Failures)
		})
	}
	for i, n := range nodes {
		assert.Greater(t, must[int64](t)(n.client.DBSize(ctx).Result()), int64(50), "node %d should hold its share of the keys", i)
	}
}

func TestInfiniteTimeout(t *testing.T) {
	t.Parallel()
	_, nodes := startCluster(t)
	cluster := redis.NewClusterClient(&redis.ClusterOptions{Addrs: []string{nodes[0].addr}})
	defer cluster.Close()
	_, single, _ := startMini(t)
	for _, c := range []redis.UniversalClient{single, cluster} {
		for _, timeout := range []time.Duration{ratelimit.InfDuration, ratelimit.InfDuration / 4} {
			l := newLimiter(t, c, ratelimit.PerHour(10), redislimit.WithTimeout(timeout))
			_, err := l.Decide(ctx, "ann", 1)
			assert.NoError(t, err, "%T, timeout %v", c, timeout)
		}
	}
}
