package redislimit_test

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/distkit/distkit/ratelimit"
	"github.com/distkit/distkit/ratelimit/redislimit"
	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// A key with an unreadable value must not affect other keys or open the breaker.
func TestUnreadableKeyIsolation(t *testing.T) {
	c, prefix := connect(t)
	l := newLimiter(t, c, ratelimit.PerHour(100), redislimit.WithPrefix(prefix))
	require.NoError(t, c.LPush(ctx, prefix+"broken", "a list").Err())
	for i := range 20 {
		_, err := l.Decide(ctx, "broken", 1)
		require.ErrorIs(t, err, redislimit.ErrUnavailable)
		require.ErrorContains(t, err, "WRONGTYPE")
		r, err := l.Decide(ctx, fmt.Sprint("customer ", i), 1)
		require.NoError(t, err)
		require.True(t, r.Allowed)
	}
	for range 20 { // consecutive failures
		_, err := l.Decide(ctx, "broken", 1)
		require.ErrorContains(t, err, "WRONGTYPE")
	}
	assert.False(t, l.Stats().Down)
	r, err := l.Decide(ctx, "customer", 1)
	require.NoError(t, err)
	assert.True(t, r.Allowed)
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
				own := redis.NewClusterClient(&redis.ClusterOptions{Addrs: slices.Clone(c.Options().Addrs), ContextTimeoutEnabled: i%2 == 0, ReadTimeout: hungReadTimeout()})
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
