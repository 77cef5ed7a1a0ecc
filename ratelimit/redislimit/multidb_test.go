//go:build multidb

// MultiDBClient requires go-redis 9.24, so only the newest stage of .ci/run sets this file's tag.

package redislimit_test

import (
	"context"
	"errors"
	"testing"

	"github.com/distkit/distkit/ratelimit"
	"github.com/distkit/distkit/ratelimit/redislimit"
	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
)

func newMultiDB(t *testing.T, addr string) *redis.MultiDBClient {
	options := &redis.MultiDBOptions{Clients: []redis.MultiDBClientConfig{{Options: &redis.Options{Addr: addr}}}}
	return must[*redis.MultiDBClient](t)(redis.NewMultiDBClient(ctx, options))
}

func TestChargedOnceWithMultiDB(t *testing.T) {
	checkChargedOnce(t, func(addr string) redis.UniversalClient { return newMultiDB(t, addr) })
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
	_, prefix := connect(t)
	c := newMultiDB(t, sharedAddr)
	t.Cleanup(func() { c.Close() })
	c.AddHook(rejectPipelines{})
	_, err := newLimiter(t, c, ratelimit.PerDay(100), redislimit.WithPrefix(prefix)).Decide(ctx, "alice", 1)
	assert.NoError(t, err)
}
