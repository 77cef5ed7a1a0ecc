package redislru

import (
	"context"
	"errors"
	"regexp"
	"runtime"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/distkit/distkit/lru"
	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// hasGoroutines reports whether any cache has a goroutine. It inspects all stacks, so its callers must not run in parallel.
func hasGoroutines() bool {
	stacks := make([]byte, 1<<20)
	// A goroutine that has not run yet can be identified only by its creator.
	return regexp.MustCompile(`redislru(/internal/\w+)?\.\(\*|created by sync`).Match(stacks[:runtime.Stack(stacks, true)])
}

func TestCloseLeaksNoGoroutines(t *testing.T) {
	server := startRedis(t)
	c := open(t, server.client(), newTable("k"), withL2)
	get(t, c, "k")
	require.NoError(t, c.Set(t.Context(), "k", "new"))
	require.True(t, hasGoroutines())
	require.NoError(t, c.Close(t.Context()))
	eventually(t, "the goroutines have returned", func() bool { return !hasGoroutines() })
	_, err := c.Get(t.Context(), "k")
	for _, err := range []error{err, c.Set(t.Context(), "k", ""), c.Invalidate(t.Context(), "k"), c.InvalidateAll(t.Context())} {
		assert.ErrorIs(t, err, lru.ErrClosed)
	}
	assert.NoError(t, c.Close(t.Context()))
}

func TestCloseWithHungStreamRead(t *testing.T) {
	t.Parallel()
	server := startRedis(t)
	client := redis.NewClient(&redis.Options{Addr: server.addr, ReadTimeout: -1})
	defer client.Close()
	caches := openMany(t, 3, client, newTable())
	eventually(t, "a read blocks", func() bool { return server.blocked() == 1 })
	signal(t, server.PID, "STOP")
	defer signal(t, server.PID, "CONT")

	ctx, cancel := context.WithTimeout(t.Context(), longTimeout/2)
	defer cancel()
	for _, c := range caches {
		assert.NoError(t, c.Close(ctx))
	}
	assert.NoError(t, ctx.Err(), "Close must not wait for the hung stream read")
}

func TestCloseWithCanceledContext(t *testing.T) {
	t.Parallel()
	client, tr := tracedClient(t, startRedis(t).addr)
	canceled, cancel := context.WithCancel(t.Context())
	cancel()
	assert.NoError(t, open(t, client, newTable(), withL2).Close(canceled))

	c := open(t, client, newTable())
	c.link().outbox.stopRetries()
	tr.failWith(func([]redis.Cmder) error { return errors.New("out of order") })
	require.NoError(t, c.Set(t.Context(), "k", "new"))
	err := c.Close(canceled)
	assert.ErrorContains(t, err, "unsent invalidations: 1")
	assert.ErrorIs(t, err, context.Canceled)

	// Retry, because sending can exceed closeGrace on a busy machine.
	eventually(t, "Close sends the queued invalidation", func() bool {
		tr.failWith(nil)
		c := open(t, client, newTable())
		c.link().outbox.stopRetries()
		c.link().outbox.queue(ErrUnavailable, []string{"k"})
		return c.Close(canceled) == nil && c.Stats().Sent == 1
	})
}

// Each cache reuses the reader that the previous one left running.
func TestShortLivedCachesShareOneRead(t *testing.T) {
	t.Parallel()
	server := startRedis(t)
	client := server.client()
	for range 100 {
		require.NoError(t, open(t, client, newTable()).Close(t.Context()))
	}
	assert.LessOrEqual(t, server.blocked(), 1)
	eventually(t, "the client's hub is released", func() bool {
		hubs.mu.Lock()
		defer hubs.mu.Unlock()
		return hubs.byClient[client] == nil
	})
}

// After a slow first connection, the first check can succeed while Close is sending invalidations.
func TestCloseResendsAfterFirstCheck(t *testing.T) {
	t.Parallel()
	server := startRedis(t)
	client, tr := tracedClient(t, server.addr)
	db := newTable()
	reader := open(t, server.client(), db)

	tr.failWith(func([]redis.Cmder) error { return context.DeadlineExceeded })
	writer, err := New(client, "rows", 100, db, WithTimeout(longTimeout))
	require.NoError(t, err)
	writer.link().outbox.stopRetries()
	for i := range 50 {
		key := strconv.Itoa(i)
		db.rows.Store(key, "old")
		get(t, reader, key)
		require.NoError(t, writer.Set(t.Context(), key, "new"))
	}

	var connected atomic.Bool
	tr.failWith(func(cmds []redis.Cmder) error {
		if isAppend(cmds[0]) && !connected.Swap(true) {
			_, err := writer.link().follower.check()
			return err
		}
		if !connected.Load() {
			return context.DeadlineExceeded
		}
		return nil
	})
	require.NoError(t, writer.Close(t.Context()))
	for i := range 50 {
		waitForValue(t, reader, strconv.Itoa(i), "new")
	}
}

// hungSaveTable is a table whose Save commits, closes committed, and then blocks until release is
// closed.
type hungSaveTable struct {
	*table[string, string]
	committed chan struct{}
	release   <-chan struct{}
}

func (h hungSaveTable) Save(_ context.Context, key, value string) error {
	h.rows.Store(key, value)
	close(h.committed)
	<-h.release
	return nil
}

func TestCloseInvalidatesAfterHungSave(t *testing.T) {
	t.Parallel()
	client, db := startRedis(t).client(), newTable("k")
	reader := open(t, client, db)
	get(t, reader, "k")
	canceled, cancel := context.WithCancel(t.Context())
	cancel()

	// Retry, because sending can exceed closeGrace on a busy machine.
	eventually(t, "Close sends the invalidation", func() bool {
		store := hungSaveTable{db, make(chan struct{}), t.Context().Done()}
		c := open(t, client, store)
		go func() { _ = c.Set(t.Context(), "k", "new") }()
		<-store.committed
		assert.ErrorIs(t, c.Close(canceled), context.Canceled)
		return c.Stats().Sent > 0
	})
	waitForValue(t, reader, "k", "new")
}

func TestCloseDuringShortOutage(t *testing.T) {
	t.Parallel()
	server, db := startRedis(t), newTable("k")
	client, tr := tracedClient(t, server.addr)
	writer, reader := open(t, client, db), open(t, server.client(), db)
	get(t, reader, "k")

	tr.failWith(func([]redis.Cmder) error { return errors.New("out of order") })
	require.NoError(t, writer.Set(t.Context(), "k", "new"))
	time.AfterFunc(500*time.Millisecond, func() { tr.failWith(nil) })
	require.NoError(t, writer.Close(t.Context()))
	waitForValue(t, reader, "k", "new")
}

// Close must return even if its context has no deadline.
func TestCloseDuringLongOutage(t *testing.T) {
	t.Parallel()
	client, tr := tracedClient(t, startRedis(t).addr)
	c := open(t, client, newTable())
	tr.failWith(func([]redis.Cmder) error { return errors.New("out of order") })
	require.NoError(t, c.Set(t.Context(), "k", "new"))
	start := time.Now()
	assert.ErrorContains(t, c.Close(t.Context()), "unsent invalidations: 1")
	assert.GreaterOrEqual(t, time.Since(start), closeWait)
}
