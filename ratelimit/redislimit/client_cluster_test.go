package redislimit_test

import (
	"context"
	"fmt"
	"net"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/distkit/distkit/internal/dev/testkit/exectest"
	"github.com/distkit/distkit/ratelimit"
	"github.com/distkit/distkit/ratelimit/redislimit"
	"github.com/distkit/distkit/ratelimit/redislimit/internal/pipeline"
	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// startCluster starts a three-node cluster, passing config to each redis-server, and returns a
// client for it.
func startCluster(t *testing.T, config ...string) (*redis.ClusterClient, []*server) {
	t.Helper()
	cli := exectest.LookPath(t, "redis-cli")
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

// keyPerNode returns one key for each cluster node.
func keyPerNode(t *testing.T, c *redis.ClusterClient, prefix string, nodes []*server) []string {
	t.Helper()
	keys := make([]string, len(nodes))
	for i, found := 0, 0; found < len(nodes); i++ {
		key := fmt.Sprint("customer ", i)
		node := must[*redis.Client](t)(c.MasterForKey(ctx, prefix+key))
		for n := range nodes {
			if keys[n] == "" && nodes[n].addr == node.Options().Addr {
				keys[n] = key
				found++
			}
		}
	}
	return keys
}

// When a cluster node dies, only requests for its keys are rejected.
func TestDeadNodeIsolation(t *testing.T) {
	parallelUnlessShort(t)
	c, nodes := startCluster(t, "--cluster-require-full-coverage", "no")
	keys := keyPerNode(t, c, "", nodes)
	limiters := map[string]*redislimit.Limiter{}
	for name, opts := range modes {
		l := newLimiter(t, c, ratelimit.PerHour(10_000), append(opts, redislimit.WithPrefix(""), redislimit.WithTimeout(10*time.Second))...)
		for _, key := range keys {
			require.True(t, must[ratelimit.Result](t)(l.Decide(ctx, key, 1)).Allowed)
		}
		limiters[name] = l
	}
	nodes[0].stop()
	for name, l := range limiters {
		t.Run(name, func(t *testing.T) {
			var group sync.WaitGroup
			for range 4 {
				group.Go(func() {
					for range 25 {
						_, err := l.Decide(ctx, keys[0], 100)
						assert.ErrorIs(t, err, redislimit.ErrUnavailable)
						for _, key := range keys[1:] {
							r, err := l.Decide(ctx, key, 1)
							assert.NoError(t, err)
							assert.True(t, r.Allowed)
						}
					}
				})
			}
			group.Wait()
			assert.True(t, l.Stats().Down)
			rs, err := l.DecideBatch(ctx, []redislimit.Request{{Key: keys[0], N: 100}, {Key: keys[1], N: 1}, {Key: keys[2], N: 1}})
			assert.ErrorIs(t, err, redislimit.ErrUnavailable)
			assert.Equal(t, []bool{false, true, true}, []bool{rs[0].Allowed, rs[1].Allowed, rs[2].Allowed})
		})
	}
}

// addReplica starts a replica of the first node, and returns it with a function that promotes it.
func addReplica(t *testing.T, nodes []*server) (replica *server, takeOver func()) {
	replica = startServer(t, "--cluster-enabled", "yes", "--cluster-node-timeout", "60000", "--cluster-require-full-coverage", "no")
	id := replica.do(t, "cluster myid").(string)
	master := nodes[0].do(t, "cluster myid").(string)
	for _, n := range nodes {
		replica.do(t, "cluster meet "+strings.Replace(n.addr, ":", " ", 1))
		eventually(t, func() bool { return strings.Contains(n.client.ClusterNodes(ctx).Val(), id) })
	}
	eventually(t, func() bool { return replica.client.ClusterReplicate(ctx, master).Err() == nil })
	eventually(t, func() bool {
		return strings.Contains(replica.client.Info(ctx, "replication").Val(), "master_link_status:up") &&
			strings.Contains(replica.client.ClusterInfo(ctx).Val(), "cluster_state:ok")
	})
	return replica, func() {
		replica.do(t, "cluster failover takeover")
		promoted := regexp.MustCompile(id + ` .* master .* \d+-\d+\n`) // a primary with a slot range
		for _, n := range nodes[1:] {
			eventually(t, func() bool { return promoted.MatchString(n.client.ClusterNodes(ctx).Val()) })
		}
	}
}

// After a replica replaces a dead or hung node, decisions for that node's keys resume with their
// usage intact. The limiters must not wait for the old node longer than go-redis forces them to; see
// hungReadTimeout. TestReplicaTakesOver in package pipeline checks the recovery time.
func TestClusterFailover(t *testing.T) {
	parallelUnlessShort(t)
	for how, fail := range map[string]func(*server, *testing.T){"dead": func(s *server, _ *testing.T) { s.stop() }, "hangs": (*server).pause} {
		t.Run(how, func(t *testing.T) {
			t.Parallel()
			c, nodes := startCluster(t, "--cluster-require-full-coverage", "no")
			replica, takeOver := addReplica(t, nodes)
			key := keyPerNode(t, c, "ratelimit:", nodes)[0]
			require.True(t, must[ratelimit.Result](t)(newLimiter(t, c, ratelimit.PerDay(100)).Decide(ctx, key, 40)).Allowed)
			eventually(t, func() bool { return replica.client.DBSize(ctx).Val() > 0 })
			seesUsage := func(l *redislimit.Limiter) bool {
				r, err := l.Decide(ctx, key, 0)
				return err == nil && assert.EqualValues(t, 60, r.Remaining)
			}
			var limiters []*redislimit.Limiter
			for i := range scaleDown(t, 40) {
				own := redis.NewClusterClient(&redis.ClusterOptions{Addrs: slices.Clone(c.Options().Addrs), ContextTimeoutEnabled: i%2 == 0, ReadTimeout: hungReadTimeout})
				defer own.Close()
				limiters = append(limiters, newLimiter(t, own, ratelimit.PerDay(100), redislimit.WithTimeout(500*time.Millisecond)))
				for !seesUsage(limiters[i]) {
					time.Sleep(100 * time.Millisecond)
				}
			}
			fail(nodes[0], t)
			var group sync.WaitGroup
			for _, l := range limiters {
				group.Go(func() {
					for !l.Stats().Down {
						if !assert.False(t, seesUsage(l)) {
							return
						}
					}
				})
			}
			group.Wait()
			takeOver()
			begin := time.Now()
			for _, l := range limiters {
				group.Go(func() { assert.Eventually(t, func() bool { return seesUsage(l) }, time.Minute, 100*time.Millisecond) })
			}
			group.Wait()
			t.Logf("all %d limiters recovered after %v", len(limiters), time.Since(begin))
		})
	}
}

// MasterForKey returns an error for the keys of a primary that the cluster has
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

// When a shard's hostname moves to the new primary, the old primary redirects its clients to the
// address that they already use.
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

// pause suspends the server's process until the test ends.
func (s *server) pause(t *testing.T) {
	t.Helper()
	require.NoError(t, exec.Command("sh", "-c", fmt.Sprint("kill -STOP ", s.PID)).Run())
	t.Cleanup(func() { _ = exec.Command("sh", "-c", fmt.Sprint("kill -CONT ", s.PID)).Run() })
}

// hungReadTimeout is the ReadTimeout for a client whose cluster has a hung node. go-redis merges
// concurrent slot map loads, so the limiter waits this long whenever the client asks that node.
const hungReadTimeout = 2 * time.Second

// If a cluster node is hung when a limiter starts, single and batched decisions for keys on the
// other nodes must succeed.
func TestStartWithHungNode(t *testing.T) {
	parallelUnlessShort(t)
	c, nodes := startCluster(t, "--cluster-require-full-coverage", "no")
	keys := keyPerNode(t, c, "ratelimit:", nodes)
	nodes[0].pause(t)
	for i := range 20 { // repeat, because the client tries the nodes in random order
		options := redis.ClusterOptions{ContextTimeoutEnabled: i%2 == 0, ReadTimeout: hungReadTimeout, DialTimeout: time.Minute}
		for _, n := range nodes {
			options.Addrs = append(options.Addrs, n.addr)
		}
		client := redis.NewClusterClient(&options)
		l := must[*redislimit.Limiter](t)(redislimit.New(client, ratelimit.PerHour(1000), testPrefix, redislimit.WithTimeout(10*time.Second)))
		if i%4 < 2 {
			_ = must[[]ratelimit.Result](t)(l.DecideBatch(ctx, []redislimit.Request{{Key: keys[1], N: 1}, {Key: keys[2], N: 1}}))
		}
		for _, key := range keys[1:] {
			assert.True(t, must[ratelimit.Result](t)(l.Decide(ctx, key, 1)).Allowed)
		}
		assert.Zero(t, l.Stats().Failures)
		assert.NoError(t, l.Close())
		assert.NoError(t, client.Close())
	}
}
