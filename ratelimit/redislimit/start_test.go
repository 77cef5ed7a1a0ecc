package redislimit_test

import (
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/distkit/distkit/ratelimit"
	"github.com/distkit/distkit/ratelimit/redislimit"
	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// pause suspends the server's process until the test ends.
func (s *server) pause(t *testing.T) {
	t.Helper()
	info := must[string](t)(s.client.Info(ctx, "server").Result())
	_, id, found := strings.Cut(info, "process_id:")
	require.True(t, found, info)
	id, _, _ = strings.Cut(id, "\r")
	require.NoError(t, exec.Command("kill", "-STOP", id).Run())
	t.Cleanup(func() { _ = exec.Command("kill", "-CONT", id).Run() })
}

// hungReadTimeout returns the ReadTimeout for a client whose cluster has a hung node. With go-redis
// 9.23, the limiter never waits for that timeout. Later versions merge concurrent slot map loads, so
// it has to.
func hungReadTimeout() time.Duration {
	if strings.HasPrefix(redis.Version(), "9.23.") {
		return time.Hour
	}
	return 2 * time.Second
}

// If a cluster node is hung when a limiter starts, single and batched decisions for keys on the
// other nodes must succeed.
func TestStartWithHungNode(t *testing.T) {
	parallelUnlessShort(t)
	c, nodes := startCluster(t, "--cluster-require-full-coverage", "no")
	keys := keyPerNode(t, c, "ratelimit:", nodes)
	nodes[0].pause(t)
	for i := range 20 { // repeat, because the client tries the nodes in random order
		options := redis.ClusterOptions{ContextTimeoutEnabled: i%2 == 0, ReadTimeout: hungReadTimeout(), DialTimeout: time.Minute}
		for _, n := range nodes {
			options.Addrs = append(options.Addrs, n.addr)
		}
		client := redis.NewClusterClient(&options)
		l := must[*redislimit.Limiter](t)(redislimit.New(client, ratelimit.PerHour(1000), redislimit.WithTimeout(10*time.Second)))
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
