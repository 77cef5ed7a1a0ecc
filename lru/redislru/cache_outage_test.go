package redislru

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/distkit/distkit/lru"
	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// The client has no read timeout, so calls are bounded only by the cache's timeout.
func TestRedisHangs(t *testing.T) {
	t.Parallel()
	server, db, errs := startRedis(t), newTable("k", "other"), new(errorLog)
	client := redis.NewClient(&redis.Options{Addr: server.addr, ReadTimeout: -1})
	defer client.Close()
	writer, reader := open(t, client, db, withL2, WithTimeout(200*time.Millisecond), errs.option()), open(t, server.client(), db, withL2)
	get(t, reader, "k")
	waitForL2(t, client, "k")

	signal(t, server.PID, "STOP")
	assert.Equal(t, "old", get(t, writer, "other"))
	require.NoError(t, writer.Set(t.Context(), "k", "new"))
	assert.Equal(t, "new", get(t, writer, "k"))
	assert.ErrorIs(t, errs.get(), ErrUnavailable)
	assert.ErrorIs(t, writer.Invalidate(t.Context(), "other"), ErrUnavailable)
	ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
	defer cancel()
	err := writer.Flush(ctx)
	assert.ErrorIs(t, err, ErrUnavailable)
	assert.ErrorIs(t, err, context.DeadlineExceeded)
	assert.ErrorContains(t, err, "unsent invalidations: 2")
	assert.Equal(t, []uint64{0, 2, 2}, []uint64{writer.Stats().Sent, writer.Stats().Failed, writer.Stats().Unsent})

	signal(t, server.PID, "CONT")
	require.NoError(t, writer.Flush(t.Context()))
	waitForValue(t, reader, "k", "new")
	assert.Equal(t, []uint64{2, 2, 0}, []uint64{writer.Stats().Sent, writer.Stats().Failed, writer.Stats().Unsent})
}

// A write waits for each cache's timeout in turn.
func TestNestedWriteWhileRedisHangs(t *testing.T) {
	t.Parallel()
	const timeout = 100 * time.Millisecond
	server := startRedis(t)
	client := server.client()
	write := func(context.Context) error { return nil }
	for _, name := range []string{"a", "b", "c"} {
		c, inner := openNamed(t, client, name, newTable(), WithTimeout(timeout)), write
		write = func(ctx context.Context) error { return c.UpdateStore(ctx, "k", inner) }
	}

	signal(t, server.PID, "STOP")
	defer signal(t, server.PID, "CONT")
	begun := time.Now()
	require.NoError(t, write(t.Context()))
	assert.GreaterOrEqual(t, time.Since(begun), 3*timeout)
}

func TestRedisDown(t *testing.T) {
	t.Parallel()
	server, db := startRedis(t), newTable("k")
	server.Kill()
	c := open(t, server.client(), db, withL2, WithTimeout(50*time.Millisecond), WithMaxStaleness(stalenessBound))
	assert.Equal(t, "old", get(t, c, "k"))
	db.rows.Store("k", "changed by another process")
	time.Sleep(stalenessBound)
	assert.Equal(t, "changed by another process", get(t, c, "k"))
	assert.NotZero(t, c.Stats().Resets)
	assert.GreaterOrEqual(t, c.Stats().Unsubscribed, stalenessBound)

	db.rows.Store("k", "new")
	assert.ErrorIs(t, c.InvalidateAll(t.Context()), ErrUnavailable)
	assert.Equal(t, "new", get(t, c, "k"))
	assert.ErrorIs(t, Invalidate(t.Context(), server.client(), cacheName, "k"), ErrUnavailable)
	assert.ErrorContains(t, c.Close(t.Context()), "unsent invalidations: 1")
	assert.ErrorIs(t, c.Flush(t.Context()), ErrUnavailable)
}

func TestRedisOutOfMemory(t *testing.T) {
	t.Parallel()
	server, db := startRedis(t), newTable("k", "loading")
	a, b := open(t, server.client(), db, withL2, WithLease(time.Hour)), open(t, server.client(), db, withL2, WithLease(time.Hour))
	get(t, b, "k")
	waitForL2(t, server.admin, "k")
	finish := holdLoad(t, a, db, "loading")
	server.do("CONFIG", "SET", "maxmemory", "1")
	require.ErrorContains(t, server.admin.Set(t.Context(), "anything", "", 0).Err(), "OOM")
	finish()
	assert.Equal(t, "old", get(t, b, "loading"), "the failed fill must still release the lease")
	require.NoError(t, a.Set(t.Context(), "k", "new"))
	waitForValue(t, b, "k", "new")
	db.rows.Store("k", "newer")
	require.NoError(t, a.InvalidateAll(t.Context()))
	waitForValue(t, b, "k", "newer")
	assert.Zero(t, a.Stats().Failed)
}

func TestStaleIfError(t *testing.T) {
	t.Parallel()
	server, db, errs, failure := startRedis(t), newTable("k"), new(errorLog), errors.New("the database is down")
	opts := []Option{WithMaxStaleness(stalenessBound), WithTimeout(50 * time.Millisecond)}
	strict, lenient := open(t, server.client(), db, opts...), open(t, server.client(), db, append(opts, WithStaleIfError(time.Hour), errs.option())...)
	get(t, strict, "k")
	get(t, lenient, "k")
	server.Kill()
	db.afterLoad(func() error { return failure })
	time.Sleep(stalenessBound)
	_, err := strict.Get(t.Context(), "k")
	assert.ErrorIs(t, err, failure)
	assert.Equal(t, "old", get(t, lenient, "k"))
	eventually(t, "the error is reported", func() bool { return errors.Is(errs.get(), failure) })
}

// A server that restarts from an old snapshot holds values whose invalidations it had already
// acknowledged.
func TestRedisRestartsFromOldSnapshot(t *testing.T) {
	t.Parallel()
	server, db := startRedis(t), newTable("k")
	c := open(t, server.client(), db, withL2)
	get(t, c, "k")
	waitForL2(t, server.admin, "k")
	server.do("SAVE")
	require.NoError(t, c.Set(t.Context(), "k", "new"))
	server.Kill()
	server.restart()
	waitForL2(t, server.admin, "k")
	assert.Equal(t, "new", get(t, c, "k"), "the restored value must be ignored even before a check detects the restart")
	assert.Equal(t, "new", get(t, open(t, server.client(), db, withL2), "k"))
}

// A replaced master acknowledges an invalidation that the other processes never receive.
func TestWriteToReplacedMaster(t *testing.T) {
	t.Parallel()
	old, current, db := startRedis(t), startRedis(t), newTable("k")
	writer, reader := open(t, old.client(), db), open(t, current.client(), db, withL2)
	get(t, reader, "k")
	require.NoError(t, writer.Set(t.Context(), "k", "new"))
	_, replID := writer.link().follower.position()
	must(reader.link().server.readLog(t.Context(), position{}, replID)) // simulate the writer's first check on the new master
	waitForValue(t, reader, "k", "new")
}

func TestStaleAfter(t *testing.T) {
	t.Parallel()
	client := startRedis(t).client()
	patient := open(t, client, newTable(), WithStaleIfError(time.Hour))
	assert.Equal(t, time.Second, patient.link().values.config.staleAfter)

	for after, want := range map[time.Duration]error{time.Millisecond: nil, longTimeout: lru.ErrNotFound} {
		db := newTable("k")
		c := open(t, client, db, WithStaleIfError(time.Hour), WithStaleAfter(after))
		get(t, c, "k")
		db.rows.Delete("k")
		db.afterLoad(func() error {
			if want == nil {
				<-t.Context().Done()
			}
			time.Sleep(150 * time.Millisecond)
			return nil
		})
		require.NoError(t, c.Invalidate(t.Context(), "k"))
		_, err := c.Get(t.Context(), "k")
		assert.ErrorIs(t, err, want)
	}
}

func TestStalenessBoundInGetManyAndPeek(t *testing.T) {
	t.Parallel()
	server, db := startRedis(t), newTable("k")
	p := startProxy(t, server.addr)
	p.set(cutting)
	const bound = 100 * time.Millisecond
	c := open(t, newClient(t, p.addr), db, WithTimeout(50*time.Millisecond), WithMaxStaleness(bound))
	get(t, c, "k")
	db.rows.Store("k", "new")
	time.Sleep(bound)
	assert.Equal(t, map[string]string{"k": "new"}, must(c.GetMany(t.Context(), []string{"k"})))

	time.Sleep(bound)
	_, cached := c.Peek("k")
	assert.False(t, cached)
}

// Redis is reachable but rejects the invalidation, so L2 still holds the old value.
func TestUnsentInvalidationBypassesL2(t *testing.T) {
	t.Parallel()
	server := startRedis(t)
	client, tr := tracedClient(t, server.addr)
	c := open(t, client, newTable("k"), withL2)
	get(t, c, "k")
	waitForL2(t, server.admin, "k")
	tr.failWith(func(cmds []redis.Cmder) error {
		if isAppend(cmds[0]) {
			return assert.AnError
		}
		return nil
	})
	require.NoError(t, c.Set(t.Context(), "k", "new"))
	require.EqualValues(t, 1, c.Stats().Unsent)
	assert.Equal(t, "new", get(t, c, "k"))
}
