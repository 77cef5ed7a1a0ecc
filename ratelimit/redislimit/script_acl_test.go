package redislimit_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/ratelimit"
	"github.com/distkit/distkit/ratelimit/redislimit"
	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// acl is the ACL command shown in docs/redis.md.
const acl = "ACL SETUSER limiter on >PASSWORD ~ratelimit:* +evalsha +eval +time +get +set +pttl +del +ping +cluster|slots +asking"

// slotsCommands lists the additional permissions that docs/redis.md grants for Slots.
// slotsACL combines them with acl.
const (
	slotsCommands = "+zadd +zrem +zcount +zscore +zremrangebyscore +pexpire"
	slotsACL      = acl + " " + slotsCommands
)

// The documented ACL must be sufficient for rate limits and quotas on a single server, a Ring and a
// cluster, even while a hash slot is migrating. With slotsCommands added, it must also cover Slots.
func TestACL(t *testing.T) {
	parallelUnlessShort(t)
	testkit.Golden(t, "testdata/tables/acl.md", []byte("```redis\n"+acl+"\n```\n"))
	testkit.Golden(t, "testdata/tables/acl_slots.md", []byte("```redis\nACL SETUSER limiter "+slotsCommands+"\n```\n"))
	admin, nodes := startCluster(t)
	one := startServer(t)
	for _, s := range append(nodes, one) {
		s.do(t, acl)
	}
	cluster := redis.NewClusterClient(&redis.ClusterOptions{Addrs: admin.Options().Addrs, Username: "limiter", Password: "PASSWORD"})
	defer cluster.Close()
	client := redis.NewClient(&redis.Options{Addr: one.addr, Username: "limiter", Password: "PASSWORD"})
	defer client.Close()
	ring := redis.NewRing(&redis.RingOptions{Addrs: map[string]string{"a": one.addr}, Username: "limiter", Password: "PASSWORD", HeartbeatFrequency: 20 * time.Millisecond})
	defer ring.Close()
	require.NoError(t, ring.Ping(ctx).Err(), "the ACL should permit the Ring's heartbeat")

	use := func(c redis.Scripter, key string) {
		for _, a := range []ratelimit.Algorithm{ratelimit.TokenBucket, ratelimit.SlidingWindow} {
			l := newLimiter(t, c, ratelimit.PerDay(5), redislimit.WithAlgorithm(a))
			assert.True(t, must[ratelimit.Result](t)(l.Decide(ctx, key, 2)).Allowed)
			require.NoError(t, l.Charge(ctx, key, 9))
			require.NoError(t, l.Refund(ctx, key, 1))
			require.NoError(t, l.SetLimit(ratelimit.PerDay(6)))
			must[[]ratelimit.Result](t)(l.DecideBatch(ctx, []redislimit.Request{{Key: key, N: 1}, {Key: "another " + key, N: 0}}))
			require.NoError(t, l.Reset(ctx, key))
		}
		q := newQuotas(t, c, longQuota(5))
		assert.True(t, must[ratelimit.Result](t)(q.Decide(ctx, key, 2)).Allowed)
		require.NoError(t, q.Charge(ctx, key, 9))
		require.NoError(t, q.Refund(ctx, key, 11))
	}
	key := keyPerNode(t, admin, "ratelimit:", nodes)[0]
	for _, c := range []redis.Scripter{client, ring, cluster} {
		use(c, key)
	}
	slot := nodes[0].client.ClusterKeySlot(ctx, "ratelimit:"+key).Val()
	nodes[1].do(t, fmt.Sprintf("cluster setslot %d importing %v", slot, nodes[0].do(t, "cluster myid")))
	nodes[0].do(t, fmt.Sprintf("cluster setslot %d migrating %v", slot, nodes[1].do(t, "cluster myid")))
	use(cluster, key)
	assert.Contains(t, nodes[1].do(t, "info commandstats"), "cmdstat_asking")

	for _, s := range append(nodes, one) {
		s.do(t, "ACL SETUSER limiter "+slotsCommands)
	}
	for _, c := range []redis.Scripter{client, ring, cluster} {
		slots := newSlots(t, c, 100, redislimit.WithSlotTTL(300*time.Millisecond))
		acquire(t, slots)()
		for i := range 30 { // enough keys to reach every node
			_, _, err := slots.Acquire(ctx, fmt.Sprint(i))
			require.NoError(t, err)
		}
		acquired := slots.Stats().Commands
		eventually(t, func() bool { return slots.Stats().Commands >= acquired+30 }) // wait for renewals
		require.NoError(t, slots.Close())
		assert.Zero(t, slots.Stats().Failures)
	}

	for _, s := range append(nodes, one) {
		for _, entry := range must[[]*redis.ACLLogEntry](t)(s.client.ACLLog(ctx, 100).Result()) {
			// go-redis works without these commands. Denying CLUSTER SHARDS is deliberate; see
			// TestClusterWithoutShardsCommand.
			optional := strings.HasPrefix(entry.Object, "client") || entry.Object == "cluster|shards"
			assert.True(t, optional, "%s was denied", entry.Object)
		}
	}
}
