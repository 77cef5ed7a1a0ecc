package redislimit

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"

	"github.com/alicebob/miniredis/v2"
	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
)

// expiringCmd is a noRetryCmd that expires once go-redis has read its arguments a given number of
// times.
type expiringCmd struct {
	noRetryCmd
	readsLeft *atomic.Int64
}

func (c expiringCmd) Args() []any {
	if c.readsLeft.Add(-1) < 0 {
		c.expired.Store(true)
	}
	return c.noRetryCmd.Args()
}

// A command can expire between any two reads of its arguments. Wherever that happens, the client
// must not panic or report an error, and Redis must not run the script.
func TestClusterCommandExpiresWhileRouted(t *testing.T) {
	server := miniredis.RunT(t)
	client := redis.NewClusterClient(&redis.ClusterOptions{Addrs: []string{server.Addr()}})
	defer client.Close()
	pipelined := func(ctx context.Context, cmd redis.Cmder) error {
		_, err := client.Pipelined(ctx, func(pipe redis.Pipeliner) error { return pipe.Process(ctx, cmd) })
		return err
	}

	for name, send := range map[string]func(context.Context, redis.Cmder) error{"single": client.Process, "pipelined": pipelined} {
		for reads, expired := int64(0), true; expired; reads++ {
			key := fmt.Sprintf("%s, expired after %d reads", name, reads)
			charge := redis.NewCmd(t.Context(), "eval", "return redis.call('INCRBY', KEYS[1], ARGV[1])", 1, key, 5)
			charge.SetFirstKeyPos(3)
			charge.SetStepCount(1)
			cmd := expiringCmd{noRetryCmd{charge, new(atomic.Bool)}, new(atomic.Int64)}
			cmd.readsLeft.Store(reads)

			assert.NoError(t, send(t.Context(), cmd), key)
			expired = cmd.expired.Load()
			assert.Equal(t, !expired, server.Exists(key), key)
			assert.Len(t, cmd.noRetryCmd.Args(), 5, key)
		}
	}
}
