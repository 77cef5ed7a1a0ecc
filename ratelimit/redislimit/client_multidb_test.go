package redislimit_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/distkit/distkit/ratelimit"
	"github.com/distkit/distkit/ratelimit/redislimit"
	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
)

func newMultiDB(t *testing.T, addr string) *redis.MultiDBClient {
	return connectMultiDB(t, &redis.Options{Addr: addr})
}

func connectMultiDB(t *testing.T, database *redis.Options) *redis.MultiDBClient {
	// Without a deadline, go-redis does not retry a health check that timed out on a busy machine.
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	t.Cleanup(cancel)
	options := &redis.MultiDBOptions{Clients: []redis.MultiDBClientConfig{{Options: database}}}
	return must[*redis.MultiDBClient](t)(redis.NewMultiDBClient(ctx, options))
}

func TestChargedOnceWithMultiDB(t *testing.T) {
	checkChargedOnce(t, func(addr string) redis.UniversalClient { return newMultiDB(t, addr) })
}

// Health checks open a connection for single commands, but a pipeline must open its own.
func TestStartWithSlowMultiDB(t *testing.T) {
	parallelUnlessShort(t)
	var delay atomic.Int64
	c := connectMultiDB(t, &redis.Options{Addr: startDelayProxy(t, &delay), ContextTimeoutEnabled: true})
	t.Cleanup(func() { c.Close() })
	delay.Store(int64(200 * scaledMillisecond))
	_, prefix := connect(t)
	l := newLimiter(t, c, ratelimit.PerHour(1000), redislimit.WithPrefix(prefix), scaledTimeout)
	eventually(t, func() bool {
		_, err := l.DecideBatch(ctx, []redislimit.Request{{Key: "alice", N: 1}, {Key: "bob", N: 1}})
		return err == nil
	})
}

// rejectPipelines is a client hook that fails every pipeline.
type rejectPipelines struct{}

func (rejectPipelines) DialHook(next redis.DialHook) redis.DialHook          { return next }
func (rejectPipelines) ProcessHook(next redis.ProcessHook) redis.ProcessHook { return next }

func (rejectPipelines) ProcessPipelineHook(redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return func(context.Context, []redis.Cmder) error { return errors.New("unexpected pipeline") }
}

// A single decision must not use a pipeline, which would slow down the client's failover.
func TestSingleCommandWithMultiDB(t *testing.T) {
	t.Parallel() // waits for the client's health check
	_, prefix := connect(t)
	c := newMultiDB(t, sharedAddr)
	t.Cleanup(func() { c.Close() })
	c.AddHook(rejectPipelines{})
	_, err := newLimiter(t, c, ratelimit.PerDay(100), redislimit.WithPrefix(prefix)).Decide(ctx, "alice", 1)
	assert.NoError(t, err)
}
