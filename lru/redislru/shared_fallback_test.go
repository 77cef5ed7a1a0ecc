package redislru

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/distkit/distkit/lru"
	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// openWithOutage returns a Shared with WithStaleIfError, and a function that makes all its later commands fail and
// expires its copies.
func openWithOutage(t *testing.T, server *redisServer, opts ...Option) (c *Shared[string, string], startOutage func()) {
	client, tr := tracedClient(t, server.addr)
	c = openStrings(t, client, append(opts, WithStaleIfError(time.Hour))...)
	return c, func() {
		tr.failWith(func([]redis.Cmder) error { return errors.New("out of order") })
		c.local.ExpireAll()
	}
}

func TestSharedRemembersOwnWrites(t *testing.T) {
	t.Parallel()
	ctx, errs := t.Context(), new(errorLog)
	c, startOutage := openWithOutage(t, startRedis(t), errs.option())
	for _, key := range []string{"set", "updated", "kept", "deleted", "removed", "renewed", "expired"} {
		require.NoError(t, c.Set(ctx, key, "old"))
	}
	require.NoError(t, c.Set(ctx, "set", "new"))
	must(c.Update(ctx, "updated", appendText("er")))
	must(c.Update(ctx, "kept", keepValue))
	require.NoError(t, c.Delete(ctx, "deleted"))
	must(c.Update(ctx, "removed", func(string, bool) (string, lru.Action) { return "", lru.Remove }))
	must(c.Renew(ctx, "renewed", 0))
	must(c.Renew(ctx, "expired", -time.Second))
	must(c.Renew(ctx, "never set", 0))

	startOutage()
	assert.ErrorIs(t, c.Set(ctx, "set", "lost"), ErrUnavailable)
	want := map[string]string{"set": "new", "updated": "older", "kept": "old", "renewed": "old"}
	keys := []string{"deleted", "removed", "expired", "never set"}
	for _, key := range keys {
		assert.Equal(t, lru.ErrNotFound, getError(t, c, key), key)
	}
	for key, value := range want {
		assert.Equal(t, value, get(t, c, key))
		keys = append(keys, key)
	}
	assert.EqualValues(t, len(keys), c.Stats().Local.StaleAnswers)
	assert.ErrorIs(t, errs.get(), ErrUnavailable)
	assert.Equal(t, want, must(c.GetMany(ctx, keys)))

	canceled, cancel := context.WithCancel(ctx)
	cancel()
	assert.Equal(t, "new", must(c.Get(canceled, "set")))
	_ = c.Close(canceled) // the failed Set's invalidation is lost
	assert.ErrorIs(t, getError(t, c, "set"), lru.ErrClosed)
}

func TestSharedAbsentKeysDisplaceNoValues(t *testing.T) {
	t.Parallel()
	server := startRedis(t)
	c, startOutage := openWithOutage(t, server)
	for i := range 100 {
		server.do("SET", sharedPrefix+"read"+strconv.Itoa(i), `1 "on"`, "EX", 3600)
		get(t, c, "read"+strconv.Itoa(i))
		require.NoError(t, c.Set(t.Context(), "written"+strconv.Itoa(i), "on"))
	}
	absent := numberedKeys(3000)
	for keys := range slices.Chunk(absent, 500) { // each call reads its keys in any order
		require.Empty(t, must(c.GetMany(t.Context(), keys)))
	}

	startOutage()
	for i := range 100 {
		assert.Equal(t, "on", get(t, c, "read"+strconv.Itoa(i)))
		assert.Equal(t, "on", get(t, c, "written"+strconv.Itoa(i)))
	}
	assert.ErrorIs(t, getError(t, c, absent[2999]), lru.ErrNotFound)
}

// Redis can run overlapping writes in either order, so an outage must serve the one that won, or nothing.
func TestSharedOverlappingWritesBeforeOutage(t *testing.T) {
	t.Parallel()
	server := startRedis(t)
	c, startOutage := openWithOutage(t, server)
	keys := numberedKeys(500)
	for _, key := range keys {
		var calls sync.WaitGroup
		calls.Go(func() { assert.NoError(t, c.Delete(t.Context(), key)) })
		calls.Go(func() { _ = getError(t, c, key) })
		calls.Go(func() { assert.NoError(t, c.Set(t.Context(), key, "on")) })
		calls.Wait()
	}

	startOutage()
	for _, key := range keys {
		if err := getError(t, c, key); !errors.Is(err, ErrUnavailable) {
			assert.Equal(t, server.do("EXISTS", sharedPrefix+key) == int64(1), err == nil, "key %s: %v", key, err)
		}
	}
}

// What a process has read since replaces what it wrote.
func TestSharedForgetsOutdatedRecords(t *testing.T) {
	t.Parallel()
	server := startRedis(t)
	c, startOutage := openWithOutage(t, server)
	require.NoError(t, c.Set(t.Context(), "changed", "old"))
	for _, key := range []string{"created", "renewed"} {
		require.ErrorIs(t, getError(t, c, key), lru.ErrNotFound)
	}
	for _, key := range []string{"changed", "created", "renewed"} {
		server.do("SET", sharedPrefix+key, `1 "new"`, "EX", 3600)
	}
	get(t, c, "changed")
	get(t, c, "created")
	must(c.Renew(t.Context(), "renewed", 0))

	startOutage()
	c.local.Clear() // as if the copies had been evicted
	for _, key := range []string{"changed", "created", "renewed"} {
		assert.ErrorIs(t, getError(t, c, key), ErrUnavailable, key)
	}
}
