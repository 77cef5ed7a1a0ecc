package redislimit_test

import (
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/distkit/distkit/ratelimit"
	"github.com/distkit/distkit/ratelimit/redislimit"
	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// While a real server returns errors or hangs, all requests are rejected. After it recovers,
// decisions resume, and none of those requests has been charged, except for the few that reached
// the server while it was paused.
func TestRealServerFaults(t *testing.T) {
	parallelUnlessShort(t)
	host, port, err := net.SplitHostPort(startSilentServer(t))
	require.NoError(t, err)
	for name, test := range map[string]struct {
		inject, restore []any
		want            string
	}{
		"full":            {[]any{"config", "set", "maxmemory", "1"}, []any{"config", "set", "maxmemory", "0"}, "OOM"},
		"rejects scripts": {[]any{"acl", "setuser", "default", "-evalsha", "-eval"}, []any{"acl", "setuser", "default", "+@all"}, "NOPERM"},
		"replica":         {[]any{"replicaof", host, port}, []any{"replicaof", "no", "one"}, "READONLY"},
		"paused":          {[]any{"client", "pause", "600000", "write"}, []any{"client", "unpause"}, "no response within"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := startServer(t)
			c := redis.NewClient(&redis.Options{Addr: s.addr})
			defer c.Close()
			timeout := 10 * time.Second
			if name == "paused" {
				timeout = 100 * time.Millisecond
			}
			l := newLimiter(t, c, ratelimit.PerDay(1000), redislimit.WithTimeout(timeout))
			require.Eventually(t, func() bool { // a busy machine may take longer than 100 ms
				_, err := l.Decide(ctx, "first", 1)
				return err == nil
			}, 30*time.Second, 10*time.Millisecond)
			if major := majorVersion(t, s.client); major < 7 && (name == "rejects scripts" || name == "paused") {
				t.Skipf("Redis %d may lack ACL or CLIENT PAUSE WRITE", major)
			}
			require.NoError(t, s.client.Do(ctx, test.inject...).Err())
			reached := map[int]bool{}
			for i := range 10 {
				sent := l.Stats().Commands
				began := time.Now()
				r, err := l.Decide(ctx, fmt.Sprint(i), 1)
				require.ErrorIs(t, err, redislimit.ErrUnavailable)
				require.ErrorContains(t, err, test.want)
				require.False(t, r.Allowed)
				// A call can time out before the goroutine that sends it has counted the command.
				if name == "paused" && (l.Stats().Commands > sent || time.Since(began) >= timeout) {
					reached[i] = true
				}
			}
			assert.Less(t, len(reached), 10, "the breaker should block the remaining calls")
			assert.True(t, l.Stats().Down)
			require.NoError(t, s.client.Do(ctx, test.restore...).Err())
			require.Eventually(t, func() bool {
				_, err := l.Decide(ctx, "probe", 1)
				return err == nil
			}, 30*time.Second, 50*time.Millisecond)
			other := newLimiter(t, c, ratelimit.PerDay(1000))
			for i := range 10 {
				r, err := other.Decide(ctx, fmt.Sprint(i), 0)
				require.NoError(t, err)
				if !reached[i] {
					assert.Equal(t, int64(1000), r.Remaining, "customer %d", i)
				}
			}
		})
	}
}

// majorVersion returns the server's major version number.
func majorVersion(t *testing.T, c redis.Cmdable) (major int) {
	info, err := c.Info(ctx, "server").Result()
	require.NoError(t, err)
	_, version, _ := strings.Cut(info, "redis_version:")
	_, err = fmt.Sscanf(version, "%d.", &major)
	require.NoError(t, err, info)
	return major
}
