package lru

import (
	"context"
	"net"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distkit/distkit/internal/dev/curves"
	"github.com/distkit/distkit/internal/dev/memnet"
	"github.com/distkit/distkit/lru/redislru"
	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const (
	poolSize = 20 // the go-redis default on two cores

	// maxRecovery allows half a second for each of the ten idle pipeline connections, plus some slack.
	maxRecovery = 7 * time.Second
)

// fillPools leaves the client with as many idle connections as it can hold, as a traffic burst does.
func fillPools(t *testing.T, client *redis.Client) {
	var calls sync.WaitGroup
	for range poolSize {
		calls.Go(func() { assert.NoError(t, client.Ping(t.Context()).Err()) })
	}
	calls.Wait()
	for range redis.DefaultPipelinePoolSize {
		calls.Go(func() {
			pipe := client.Pipeline()
			pipe.Ping(t.Context())
			_, err := pipe.Exec(t.Context())
			assert.NoError(t, err)
		})
	}
	calls.Wait()
	stats := client.PoolStats()
	require.EqualValues(t, poolSize, stats.TotalConns)
	require.EqualValues(t, redis.DefaultPipelinePoolSize, stats.PipelineStats.TotalConns)
}

// afterSilentDrop runs f in virtual time, on a cache whose connections have just gone silent while new
// ones work. That is the effect of a failover to another host, or of a NAT gateway that loses its state.
func afterSilentDrop(t *testing.T, f func(*testing.T, *redislru.Cache[int, int])) {
	s := &servers{relay: startRelay(t)}
	for name, contextTimeout := range map[string]bool{"default client": false, "ContextTimeoutEnabled": true} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				t.Cleanup(func() { time.Sleep(time.Minute) }) // lets abandoned calls finish
				w := &curves.World{Network: &memnet.Network{RoundTrip: ms}}
				s.start(t, w)
				dial := func(ctx context.Context, network, _ string) (net.Conn, error) {
					if s.hung.Load() {
						return w.Dial(ctx, network, nodeAddress(0))
					}
					return w.Dial(ctx, network, nodeAddress(2)) // the node that will hang
				}
				client := redis.NewClient(&redis.Options{
					Addr:                  nodeAddress(2),
					Dialer:                dial,
					PoolSize:              poolSize,
					Protocol:              2,
					ContextTimeoutEnabled: contextTimeout,
				})
				t.Cleanup(func() { client.Close() })
				fillPools(t, client)
				c, err := redislru.New(client, logName, 100, instantStore{})
				require.NoError(t, err)
				t.Cleanup(func() { assert.NoError(t, c.Close(t.Context())) })
				time.Sleep(maxStaleness)

				s.hung.Store(true)
				f(t, c)
			})
		})
	}
}

// Each check uses up one dead connection, so the cache must keep checking while earlier checks hang.
func TestReaderAfterSilentDrop(t *testing.T) {
	afterSilentDrop(t, func(t *testing.T, c *redislru.Cache[int, int]) {
		before := c.Stats().Unsubscribed
		time.Sleep(3 * maxRecovery)
		outage := c.Stats().Unsubscribed - before
		assert.Positive(t, outage)
		assert.LessOrEqual(t, outage, maxRecovery)
	})
}

// Each retry of an invalidation also uses up one dead connection.
func TestWriterAfterSilentDrop(t *testing.T) {
	afterSilentDrop(t, func(t *testing.T, c *redislru.Cache[int, int]) {
		start := time.Now()
		require.NoError(t, c.Set(t.Context(), 1, 0))
		require.EqualValues(t, 1, c.Stats().Unsent)
		require.NoError(t, c.Flush(t.Context()))
		assert.LessOrEqual(t, time.Since(start), maxRecovery)
	})
}
