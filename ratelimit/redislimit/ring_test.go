package redislimit_test

import (
	"fmt"
	"testing"

	"github.com/distkit/distkit/ratelimit"
	"github.com/distkit/distkit/ratelimit/redislimit"
	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// A Ring reroutes a dead shard's keys to the other shards. Those keys must not start over with a
// full limit until SetAddrs removes the shard. Keys on other shards are unaffected.
func TestRingWithDeadShard(t *testing.T) {
	parallelUnlessShort(t)
	servers := map[string]*server{"a": startServer(t), "b": startServer(t), "c": startServer(t)}
	addrs := map[string]string{}
	for name, s := range servers {
		addrs[name] = s.addr
	}
	ring := redis.NewRing(&redis.RingOptions{Addrs: addrs})
	defer ring.Close()
	l := newLimiter(t, ring, ratelimit.PerDay(5), redislimit.WithoutDenyCache())
	var reqs []redislimit.Request
	dead := map[string]bool{}
	for i := range 30 {
		key, name := fmt.Sprint(i), fmt.Sprint("ratelimit:", i)
		if i%2 == 0 { // use a key whose name has a hash tag
			key, name = "{"+key, fmt.Sprintf("ratelimit:{%x}", "{"+key)
		}
		reqs = append(reqs, redislimit.Request{Key: key, N: 1})
		require.True(t, must[ratelimit.Result](t)(l.Decide(ctx, key, 5)).Allowed)
		dead[key] = must[*redis.Client](t)(ring.GetShardClientForKey(name)).Options().Addr == addrs["a"]
	}
	servers["a"].stop()
	eventually(t, func() bool { return ring.Len() == 2 })
	for _, q := range reqs {
		r, err := l.Decide(ctx, q.Key, 1)
		assert.False(t, r.Allowed, q.Key)
		if assert.Equal(t, dead[q.Key], err != nil, "%s: %v", q.Key, err) && err != nil {
			assert.ErrorIs(t, err, redislimit.ErrUnavailable)
			assert.ErrorContains(t, err, "ring shard "+addrs["a"]+" is down")
		}
	}
	results, err := l.DecideBatch(ctx, reqs)
	assert.ErrorIs(t, err, redislimit.ErrUnavailable)
	for _, r := range results {
		assert.False(t, r.Allowed)
	}

	ring.SetAddrs(map[string]string{"b": addrs["b"], "c": addrs["c"]})
	for i, r := range must[[]ratelimit.Result](t)(l.DecideBatch(ctx, reqs)) {
		assert.Equal(t, dead[reqs[i].Key], r.Allowed)
	}
	ring.SetAddrs(map[string]string{"b": addrs["b"], "c": addrs["c"], "d": startServer(t).addr})
	must[[]ratelimit.Result](t)(l.DecideBatch(ctx, reqs))
}
