package redislru

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/distkit/distkit/lru"
	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func mustNotRun(context.Context) error { panic("f was called") }

// writeRow returns a function for UpdateStore that changes one row.
func writeRow(db *table[string, string], key, value string) func(context.Context) error {
	return func(ctx context.Context) error { return db.Save(ctx, key, value) }
}

func TestUpdateStoreReachesAllCaches(t *testing.T) {
	t.Parallel()
	server := startRedis(t)
	testUpdateStore(t, func() redis.UniversalClient { return server.client() })
}

func TestUpdateStoreOnCluster(t *testing.T) {
	t.Parallel()
	nodes := startCluster(t, 3, "k")
	testUpdateStore(t, func() redis.UniversalClient {
		client := redis.NewClusterClient(&redis.ClusterOptions{Addrs: []string{nodes[0].addr}})
		t.Cleanup(func() { client.Close() })
		return client
	})
}

// A read just before the invalidation reaches Redis still finds the old value in L2. The writer must not keep it.
func TestUpdateStoreDropsLocalCopyLast(t *testing.T) {
	t.Parallel()
	server := startRedis(t)
	db := newTable("k")
	client := server.client()
	var writer atomic.Pointer[Cache[string, string]]
	client.AddHook(beforeCommand(func(cmd redis.Cmder) {
		switch {
		case slices.Contains(cmd.Args(), "block"): // stall stream reads, so that only the write can drop the copy
			<-t.Context().Done()
		case slices.Contains(cmd.Args(), "k"):
			if c := writer.Swap(nil); c != nil {
				_, err := c.Get(t.Context(), "k")
				assert.NoError(t, err)
			}
		}
	}))
	c := open(t, client, db, withL2)
	get(t, c, "k")
	waitForL2(t, server.admin, "k")

	writer.Store(c)
	require.NoError(t, c.UpdateStore(t.Context(), "k", writeRow(db, "k", "new")))
	require.Nil(t, writer.Load(), "the read did not run")
	assert.Equal(t, "new", get(t, c, "k"))
}

// testUpdateStore writes enough keys to reach every node of a cluster. Each caller gives up right after
// its commit.
func testUpdateStore(t *testing.T, connect func() redis.UniversalClient) {
	var keys []string
	for i := range 12 {
		keys = append(keys, fmt.Sprint("key", i))
	}
	db, client := newTable(keys...), connect()
	writer, reader := open(t, client, lru.ReadOnly(db.Load), withL2), open(t, connect(), db, withL2)

	for _, key := range keys {
		assert.Equal(t, "old", get(t, reader, key))
		waitForL2(t, client, key)
		assert.Equal(t, "old", get(t, writer, key))

		ctx, cancel := context.WithCancel(t.Context())
		require.NoError(t, writer.UpdateStore(ctx, key, func(ctx context.Context) error {
			defer cancel()
			return db.Save(ctx, key, "new")
		}))
		assert.Equal(t, "new", must(writer.GetMany(t.Context(), keys))[key], "the writer must see its own write")
		waitForValue(t, reader, key, "new")
	}
	assert.EqualValues(t, len(keys), writer.Stats().Sent)
	assert.Zero(t, writer.Stats().Failed)
}

// The write commits after it has failed, and after the reader has reloaded the old row.
func TestFailedUpdateStoreHasRepetitions(t *testing.T) {
	t.Parallel()
	server, db := startRedis(t), newTable("error", "panic")
	writer, reader := open(t, server.client(), db, withL2), open(t, server.client(), db, withL2)
	assert.Same(t, errBroken, writer.UpdateStore(t.Context(), "error", func(context.Context) error { return errBroken }))
	assert.PanicsWithValue(t, "f was called", func() { _ = writer.UpdateStore(t.Context(), "panic", mustNotRun) })
	eventually(t, "the first invalidations have arrived", func() bool { return reader.Stats().Received >= 2 })

	for _, key := range []string{"error", "panic"} {
		assert.Equal(t, "old", get(t, reader, key))
		db.rows.Store(key, "late")
	}
	waitForValue(t, reader, "error", "late")
	waitForValue(t, reader, "panic", "late")
}

func TestUpdateStoreWithoutRedis(t *testing.T) {
	t.Parallel()
	server, db := startRedis(t), newTable("k")
	p := startProxy(t, server.addr)
	writer, reader := open(t, newClient(t, p.addr), db, withL2), open(t, server.client(), db, withL2)
	assert.Equal(t, "old", get(t, writer, "k"))
	waitForL2(t, server.client(), "k")
	assert.Equal(t, "old", get(t, reader, "k"))

	p.set(cutting)
	require.NoError(t, writer.UpdateStore(t.Context(), "k", writeRow(db, "k", "new")))
	assert.EqualValues(t, 1, writer.Stats().Failed)
	p.set(forwarding)
	assert.Equal(t, "new", get(t, writer, "k"), "the writer must not read the old value from L2")
	waitForValue(t, reader, "k", "new")
}

func TestCloseWaitsForUpdateStore(t *testing.T) {
	t.Parallel()
	server, db := startRedis(t), newTable("k")
	writer, reader := open(t, server.client(), db), open(t, server.client(), db)
	assert.Equal(t, "old", get(t, reader, "k"))

	closed := make(chan error)
	require.NoError(t, writer.UpdateStore(t.Context(), "k", func(ctx context.Context) error {
		go func() { closed <- writer.Close(ctx) }()
		eventually(t, "Close has begun", func() bool { return writer.local.Flush(ctx) == lru.ErrClosed })
		return db.Save(ctx, "k", "new")
	}))
	require.NoError(t, <-closed)
	waitForValue(t, reader, "k", "new")
	assert.ErrorIs(t, writer.UpdateStore(t.Context(), "k", mustNotRun), lru.ErrClosed)
}

func TestUpdateStoreOutlastsClose(t *testing.T) {
	t.Parallel()
	db := newTable("k")
	c := open(t, startRedis(t).client(), db)
	canceled, cancel := context.WithCancel(t.Context())
	cancel()
	assert.NoError(t, c.UpdateStore(t.Context(), "k", func(ctx context.Context) error {
		assert.ErrorContains(t, c.Close(canceled), "still in flight")
		return ctx.Err()
	}))
}

// changing returns a function for UpdateStoreMany that reports keys and returns err.
func changing[K comparable](err error, keys ...K) multiKeyWrite[K] {
	return func(_ context.Context, willChange func(...K)) error {
		willChange(keys...)
		return err
	}
}

// numberedKeys returns the keys "0" to n-1.
func numberedKeys(n int) []string {
	keys := make([]string, n)
	for i := range keys {
		keys[i] = fmt.Sprint(i)
	}
	return keys
}

// Three caches must match a map. Every write is canceled after its commit, and some then panic.
func TestUpdateStoreManyRandomWrites(t *testing.T) {
	t.Parallel()
	run := func(t *testing.T, connect func() redis.UniversalClient) {
		rng := rand.New(rand.NewPCG(1, 2))
		db, keys, want := newTable(), numberedKeys(250), map[string]string{}
		var caches []*Cache[string, string]
		for range 3 {
			caches = append(caches, open(t, connect(), db, withL2, WithNegativeTTL(10*longTimeout)))
		}
		write := func(c *Cache[string, string], value string) {
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			defer func() { _ = recover() }()
			assert.NoError(t, c.UpdateStoreMany(ctx, func(_ context.Context, willChange func(...string)) error {
				for range rng.IntN(300) {
					key := keys[rng.IntN(len(keys))]
					willChange(key)
					db.rows.Store(key, value)
					want[key] = value
				}
				cancel()
				if rng.IntN(8) == 0 {
					panic("after the commit")
				}
				return nil
			}))
		}

		for step := range 20 {
			writer := caches[rng.IntN(len(caches))]
			write(writer, fmt.Sprint(step))
			require.Equal(t, want, must(writer.GetMany(t.Context(), keys)), "the writing process must see write %d", step)
			require.Zero(t, writer.Stats().Failed)
			for _, c := range caches {
				eventually(t, fmt.Sprint("write ", step, " is visible"), func() bool {
					return assert.ObjectsAreEqual(want, must(c.GetMany(t.Context(), keys)))
				})
			}
		}
	}
	t.Run("single server", func(t *testing.T) {
		server := startRedis(t)
		run(t, func() redis.UniversalClient { return server.client() })
	})
	t.Run("cluster", func(t *testing.T) {
		seeds := []string{startCluster(t, 3, cacheName)[0].addr}
		run(t, func() redis.UniversalClient {
			return clusterClient(t, redis.ClusterOptions{Addrs: seeds}, new(tripCounter))
		})
	})
}

func TestUpdateStoreManyRoundTrips(t *testing.T) {
	t.Parallel()
	client, trips, ctx := startRedis(t).client(), new(tripCounter), t.Context()
	client.AddHook(trips)
	c := open(t, client, newTable())
	require.NoError(t, c.Invalidate(ctx, "k")) // loads the script
	trips.Store(0)

	require.NoError(t, c.UpdateStoreMany(ctx, changing[string](nil)))
	require.Same(t, errBroken, c.UpdateStoreMany(ctx, changing[string](errBroken)))
	assert.Zero(t, trips.Load(), "a write without keys")

	require.NoError(t, c.UpdateStoreMany(ctx, changing(nil, append(numberedKeys(200), numberedKeys(200)...)...)))
	assert.EqualValues(t, 2, trips.Load())
	assert.Zero(t, c.Stats().Resets)

	require.NoError(t, c.UpdateStoreMany(ctx, changing(nil, numberedKeys(10_001)...)))
	assert.EqualValues(t, 1, c.Stats().Resets)
}

// Other processes must drop a row that commits after the call, whether f reported it in time or not.
func TestUpdateStoreManyLateCommit(t *testing.T) {
	t.Parallel()
	server, db := startRedis(t), newTable("failed", "late")
	writer, reader := open(t, server.client(), db, withL2), open(t, server.client(), db, withL2)
	var reportLate func(...string)
	assert.Same(t, errBroken, writer.UpdateStoreMany(t.Context(), func(_ context.Context, willChange func(...string)) error {
		willChange("failed")
		reportLate = willChange
		return errBroken
	}))
	eventually(t, "the first invalidation has arrived", func() bool { return reader.Stats().Received > 0 })
	for _, key := range []string{"failed", "late"} {
		assert.Equal(t, "old", get(t, reader, key))
		db.rows.Store(key, "new")
	}
	reportLate("late")
	waitForValue(t, reader, "failed", "new")
	waitForValue(t, reader, "late", "new")
}

func TestUpdateStoreManyWithInvalidKey(t *testing.T) {
	t.Parallel()
	errs := make(chan error, 100)
	c := open(t, startRedis(t).client(), new(table[uuid, *row]), WithErrorHandler(func(err error) { errs <- err }))
	require.NoError(t, c.UpdateStoreMany(t.Context(), changing(nil, uuid{}, uuid{1})))
	assert.EqualValues(t, 1, c.Stats().Sent)
	require.Len(t, errs, 1)
	assert.EqualError(t, <-errs, "redislru: UpdateStoreMany skipped 1 of 2 keys: redislru: key [0 0] cannot be marshaled as text: it is zero")
}

// A time in any zone must invalidate the UTC key under which readers cache its value.
func TestUpdateStoreManyWithLocalTime(t *testing.T) {
	t.Parallel()
	day := time.Date(2027, 1, 3, 0, 0, 0, 0, time.UTC)
	local := day.In(time.FixedZone("EST", -5*3600))
	type dailyReports struct {
		get             func() string
		updateStoreMany func(context.Context, multiKeyWrite[time.Time]) error
	}

	for _, kind := range []string{"Cache", "Grouped"} {
		t.Run(kind, func(t *testing.T) {
			server, db, errs, ctx := startRedis(t), newTable("report"), new(errorLog), t.Context()
			load := func(ctx context.Context, _ time.Time) (string, error) { return db.Load(ctx, "report") }
			connect := func() dailyReports {
				if kind == "Cache" {
					c := open(t, server.client(), lru.ReadOnly(load), withL2, errs.option())
					return dailyReports{func() string { return get(t, c, day) }, c.UpdateStoreMany}
				}
				loadPage := func(ctx context.Context, day time.Time, _ query) (string, error) { return load(ctx, day) }
				g := openGrouped(t, server.client(), loadPage, withL2, errs.option())
				return dailyReports{func() string { return must(g.Get(ctx, day, firstPage)) }, g.UpdateStoreMany}
			}
			writer, reader := connect(), connect()
			require.Equal(t, "old", writer.get())
			require.Equal(t, "old", reader.get())

			var reportLate func(...time.Time)
			require.NoError(t, writer.updateStoreMany(ctx, func(_ context.Context, willChange func(...time.Time)) error {
				willChange(local)
				reportLate = willChange
				db.rows.Store("report", "new")
				return nil
			}))
			require.Equal(t, "new", writer.get())
			eventually(t, "the reader has the new report", func() bool { return reader.get() == "new" })
			assert.NoError(t, errs.get())

			db.rows.Store("report", "committed late")
			reportLate(local)
			eventually(t, "a repetition has arrived", func() bool { return reader.get() == "committed late" })
		})
	}
}

// A write succeeds without Redis, so only Flush shows that other processes may not have seen it.
func TestUpdateStoreManyDuringOutage(t *testing.T) {
	t.Parallel()
	server, db, ctx := startRedis(t), newTable("k"), t.Context()
	p := startProxy(t, server.addr)
	writer, reader := open(t, newClient(t, p.addr), db, withL2), open(t, server.client(), db, withL2)
	assert.Equal(t, "old", get(t, writer, "k"))
	waitForL2(t, server.admin, "k")
	assert.Equal(t, "old", get(t, reader, "k"))

	p.set(cutting)
	db.rows.Store("k", "new")
	require.NoError(t, writer.UpdateStoreMany(ctx, changing(nil, "k")))
	assert.Equal(t, "new", get(t, writer, "k"))
	assert.Equal(t, "old", get(t, reader, "k"))
	expired, cancel := context.WithTimeout(ctx, 0)
	defer cancel()
	assert.ErrorIs(t, writer.Flush(expired), ErrUnavailable)

	p.set(forwarding)
	require.NoError(t, writer.Flush(ctx))
	waitForValue(t, reader, "k", "new")
}

func TestCloseDuringUpdateStoreMany(t *testing.T) {
	t.Parallel()
	server, db := startRedis(t), newTable("k")
	writer, reader := open(t, server.client(), db), open(t, server.client(), db)
	assert.Equal(t, "old", get(t, reader, "k"))
	closed := make(chan error)
	require.NoError(t, writer.UpdateStoreMany(t.Context(), func(ctx context.Context, willChange func(...string)) error {
		go func() { closed <- writer.Close(ctx) }()
		eventually(t, "Close has begun", func() bool { return writer.local.Flush(ctx) == lru.ErrClosed })
		willChange("k")
		return db.Save(ctx, "k", "new")
	}))
	require.NoError(t, <-closed)
	waitForValue(t, reader, "k", "new")
	assert.ErrorIs(t, writer.UpdateStoreMany(t.Context(), nil), lru.ErrClosed)
}
