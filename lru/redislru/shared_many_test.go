package redislru

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distkit/distkit/lru"
	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// countMany returns the number of values that GetMany returns, how long it takes, and its error.
func countMany(ctx context.Context, c *Shared[string, string], keys []string) (n int, took time.Duration, err error) {
	start := time.Now()
	got, err := c.GetMany(ctx, keys)
	return len(got), time.Since(start), err
}

// readAll requires a value for every key, and returns how long GetMany took.
func readAll(t *testing.T, c *Shared[string, string], keys []string) time.Duration {
	t.Helper()
	n, took, err := countMany(t.Context(), c, keys)
	require.NoError(t, err)
	require.Equal(t, len(keys), n)
	return took
}

// Each case is a process's first call.
func TestSharedGetManyRoundTrips(t *testing.T) {
	const latency = 20 * time.Millisecond
	for _, x := range []struct{ keys, bytes, trips, inSequence int }{
		{16, 20, 1, 1},
		{100, 20, 2, 2},
		{1000, 20, 11, 2},
		{1000, 100, 11, 2},
		{1000, 1000, 63, 5},
		{64, 100_000, 49, 4},
	} {
		synctest.Test(t, func(t *testing.T) {
			link := newFakeLink(latency, 0)
			c := link.open(t)
			took := readAll(t, c, link.fill("", x.keys, x.bytes))
			assert.EqualValues(t, x.trips, link.trips.Load(), x)
			assert.EqualValues(t, x.inSequence, took/latency, x)
			stats := c.Stats().Local
			assert.EqualValues(t, x.keys, stats.Misses, x)
			assert.EqualValues(t, x.keys, stats.Loads, x)
		})
	}
}

// Small values in an earlier call must not make large ones time out, or even slow them down.
func TestSharedGetManyOnSlowLink(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		link := newFakeLink(time.Millisecond, 100*megabit)
		c := link.open(t)
		readAll(t, c, link.fill("tiny", 300, 1))
		took := readAll(t, c, link.fill("large", 64, 100_000))
		assert.Less(t, took, 530*time.Millisecond, "the values need 512 ms")
	})
}

// The link can deliver 16 of these values within the timeout, but not 16 groups of them. It has one deep queue, so
// an immediate retry would time out behind the abandoned replies.
func TestSharedGetManyWaitsForAbandonedReplies(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		link := newFakeLink(time.Millisecond, 2*megabit)
		link.packet = math.MaxInt32
		c := link.open(t)
		keys := link.fill("", 400, 1000)
		readAll(t, c, keys)
		stats := c.Stats().Local
		assert.EqualValues(t, len(keys), stats.Misses)
		assert.EqualValues(t, len(keys), stats.Loads)
		assert.Zero(t, stats.LoadErrors)
	})
}

func TestSharedGetManyWithOversizedValue(t *testing.T) {
	for _, n := range []int{5, 500} {
		synctest.Test(t, func(t *testing.T) {
			link := newFakeLink(time.Millisecond, 10*megabit)
			c := link.open(t)
			small := link.fill("small", n, 10)
			got, err := c.GetMany(t.Context(), append(link.fill("huge", 1, 1_000_000), small...))
			assert.ErrorIs(t, err, ErrUnavailable)
			assert.ElementsMatch(t, small, slices.Collect(maps.Keys(got)))
			assert.EqualValues(t, 1, c.Stats().Local.LoadErrors)
		})
	}
}

// A Get that joins a group must not fail because of another key in it.
func TestSharedGetJoinsGroupThatTimesOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		link := newFakeLink(time.Millisecond, 10*megabit)
		c := link.open(t)
		keys := append(link.fill("small", 1, 1), link.fill("huge", 1, 1_000_000)...)
		var many sync.WaitGroup
		many.Go(func() {
			_, err := c.GetMany(t.Context(), keys)
			assert.ErrorIs(t, err, ErrUnavailable)
		})
		synctest.Wait()
		assert.Equal(t, "x", get(t, c, keys[0]))
		many.Wait()
	})
}

// The link can deliver 16 values per call within the timeout, but not 16 groups per call.
func TestSharedGetManyWithConcurrentCalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		link := newFakeLink(time.Millisecond, 100*megabit)
		link.packet = math.MaxInt32
		c := link.open(t)
		wait := goEach(numberedKeys(20), func(prefix string) {
			n, took, err := countMany(t.Context(), c, link.fill(prefix+"/", 300, 1000))
			assert.NoError(t, err)
			assert.Equal(t, 300, n)
			assert.Less(t, took, 520*time.Millisecond, "the values need 490 ms")
		})
		time.Sleep(linkTimeout / 4)
		_, err := c.Get(t.Context(), "other")
		assert.ErrorIs(t, err, lru.ErrNotFound)
		wait()

		link.trips.Store(0)
		readAll(t, c, link.fill("later", 1000, 20))
		assert.EqualValues(t, 11, link.trips.Load(), "finished calls must not shrink the groups")
	})
}

// Half of all samples miss the large values, so only an earlier call can tell that groups would time out.
func TestSharedGetManyWithRareLargeValues(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		link := newFakeLink(time.Millisecond, 100*megabit)
		link.packet = 16 << 10
		c := link.open(t)
		keys := append(link.fill("small", 960, 10), link.fill("large", 40, 100_000)...)
		readAll(t, c, keys)
		for range 8 {
			c.local.ExpireAll()
			assert.Less(t, readAll(t, c, keys), 350*time.Millisecond, "the values need 323 ms")
		}

		// Neither similar sizes nor an older call limit the groups.
		readAll(t, c, link.fill("all large", 32, 100_000))
		link.trips.Store(0)
		readAll(t, c, link.fill("later", 1000, 20))
		assert.EqualValues(t, maxLoads+10, link.trips.Load(), "a sample of single keys, and ten groups")
	})
}

// A group that is slow or too large is no reason to serve stale copies.
func TestSharedGetManyPrefersFreshValues(t *testing.T) {
	for staleAfter, bitRate := range map[time.Duration]int{linkTimeout: 5 * megabit, 10 * time.Millisecond: 100 * megabit} {
		synctest.Test(t, func(t *testing.T) {
			link := newFakeLink(time.Millisecond, bitRate)
			c := link.open(t, WithStaleIfError(time.Hour), WithStaleAfter(staleAfter))
			readAll(t, c, link.fill("", 300, 1))
			c.local.ExpireAll()
			readAll(t, c, link.fill("", 300, 1000))
			assert.Zero(t, c.Stats().Local.StaleAnswers, staleAfter)
		})
	}
}

func TestSharedGetManyDuringHang(t *testing.T) {
	t.Run("without copies", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			link := newFakeLink(time.Millisecond, 0)
			c := link.open(t)
			link.hung.Store(true)
			for _, want := range []time.Duration{2 * linkTimeout, linkTimeout} {
				_, took, err := countMany(t.Context(), c, fiveKeys)
				assert.ErrorIs(t, err, ErrUnavailable)
				assert.Equal(t, want, took)
			}

			ctx, cancel := context.WithTimeout(t.Context(), linkTimeout/2)
			defer cancel()
			_, took, err := countMany(ctx, c, numberedKeys(1000))
			assert.ErrorIs(t, err, context.DeadlineExceeded)
			assert.Equal(t, linkTimeout/2, took)
		})
	})

	for _, staleAfter := range []time.Duration{linkTimeout / 10, linkTimeout} {
		t.Run(fmt.Sprint("with copies after ", staleAfter), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				link, errs := newFakeLink(time.Millisecond, 0), new(errorLog)
				c := link.open(t, WithStaleIfError(time.Hour), WithStaleAfter(staleAfter), errs.option())
				keys := link.fill("", 500, 1)
				readAll(t, c, keys)
				link.hung.Store(true)
				c.local.ExpireAll()
				assert.Equal(t, staleAfter, readAll(t, c, keys))
				assert.EqualValues(t, len(keys), c.Stats().Local.StaleAnswers)
				time.Sleep(2 * linkTimeout)
				assert.ErrorIs(t, errs.get(), context.DeadlineExceeded)
			})
		})
	}
}

func TestSharedGetManyOpensBreaker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		link := newFakeLink(time.Millisecond, 0)
		c := link.open(t, WithStaleIfError(time.Hour))
		require.Empty(t, must(c.GetMany(t.Context(), fiveKeys)))
		link.hung.Store(true)
		assert.Empty(t, must(c.GetMany(t.Context(), fiveKeys)), "the keys are known to be absent")

		time.Sleep(2 * time.Second)
		_, took, err := countMany(t.Context(), c, numberedKeys(1000))
		assert.ErrorContains(t, err, "circuit breaker is open")
		assert.Zero(t, took)
	})
}

func TestSharedGetManyWithInvalidationInFlight(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		link := newFakeLink(time.Millisecond, 0)
		c := link.open(t)
		keys := link.fill("", 3, 1)
		var many sync.WaitGroup
		many.Go(func() { readAll(t, c, keys) })
		synctest.Wait()
		link.fill("", 3, 2)
		c.local.Expire("1")
		want := map[string]string{"0": "x", "1": "xx", "2": "x"}
		assert.Equal(t, want, must(c.GetMany(t.Context(), keys)))
		many.Wait()
		assert.Equal(t, want, must(c.GetMany(t.Context(), keys)))
	})
}

func TestSharedGetManyWithRepeatedKeys(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		link := newFakeLink(time.Millisecond, 0)
		c := link.open(t)
		keys := link.fill("", 200, 1)
		goEach(fiveKeys, func(string) {
			got, err := c.GetMany(t.Context(), slices.Repeat(keys, 3))
			assert.NoError(t, err)
			assert.Len(t, got, len(keys))
		})()
		assert.EqualValues(t, len(keys), c.Stats().Local.Loads)
	})
}

// Neither the round trip nor decoding the other values may extend a copy's life.
func TestSharedGetManyWithSlowCodec(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		link := newFakeLink(time.Millisecond, 0)
		c := link.open(t, WithTTL(time.Minute), WithCodec(json.Marshal, func(data []byte, ptr any) error {
			time.Sleep(time.Second)
			return json.Unmarshal(data, ptr)
		}))
		keys := link.fill("", 3, 1)
		took := readAll(t, c, keys)
		for _, key := range keys {
			ttl, _ := c.local.TTL(key)
			assert.Equal(t, time.Minute-took, ttl)
		}
	})
}

func TestSharedGetManyWithPanicInCodec(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		link := newFakeLink(time.Millisecond, 0)
		c := link.open(t, WithCodec(json.Marshal, func([]byte, any) error { panic("broken codec") }))
		assert.Panics(t, func() { c.GetMany(t.Context(), link.fill("", 50, 1)) })
	})
}

func TestSharedGetManyKeepsResultsApart(t *testing.T) {
	t.Parallel()
	server := startRedis(t)
	server.do("SET", sharedPrefix+"short", storedText("a"), "EX", 600)
	server.do("SET", sharedPrefix+"long", storedText("b"), "EX", 3000)
	server.do("SET", sharedPrefix+"corrupt", "?", "EX", 3000)
	server.do("LPUSH", sharedPrefix+"list", "x")
	client, tr := tracedClient(t, server.addr)
	c := openStrings(t, client, WithTTL(time.Hour))
	tr.take(isOperation)

	got, err := c.GetMany(t.Context(), []string{"absent", "corrupt", "list", "short", "long"})
	assert.Equal(t, map[string]string{"short": "a", "long": "b"}, got)
	assert.ErrorIs(t, err, ErrCodec)
	assert.Len(t, tr.take(isOperation), 1)
	for key, seconds := range map[string]float64{"short": 600, "long": 3000} {
		ttl, _ := c.local.TTL(key)
		assert.InDelta(t, seconds-60, ttl.Seconds(), 60, key)
	}

	_, err = c.GetMany(t.Context(), []string{"absent", "list", "corrupt"})
	assert.ErrorIs(t, err, ErrUnavailable)
	assert.ErrorContains(t, err, "WRONGTYPE")

	require.NoError(t, c.Close(t.Context()))
	_, err = c.GetMany(t.Context(), fiveKeys)
	assert.ErrorIs(t, err, lru.ErrClosed)
}

func TestSharedGetManyPassesContextValues(t *testing.T) {
	t.Parallel()
	type traceKey struct{}
	client := startRedis(t).client()
	var traced atomic.Int64
	client.AddHook(pipelineContexts{f: func(ctx context.Context) {
		if ctx.Value(traceKey{}) != nil {
			traced.Add(1)
		}
	}})
	must(openStrings(t, client).GetMany(context.WithValue(t.Context(), traceKey{}, true), numberedKeys(100)))
	assert.EqualValues(t, 2, traced.Load())
}

// pipelineContexts is a hook that receives the context of each pipeline of a Shared's reads.
type pipelineContexts struct{ f func(context.Context) }

func (pipelineContexts) DialHook(next redis.DialHook) redis.DialHook          { return next }
func (pipelineContexts) ProcessHook(next redis.ProcessHook) redis.ProcessHook { return next }

func (h pipelineContexts) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return func(ctx context.Context, cmds []redis.Cmder) error {
		if isSharedRead(cmds) {
			h.f(ctx)
		}
		return next(ctx, cmds)
	}
}

// A wrapper hides which master has a key, so one hung master could delay every key in a group.
func TestSharedGetManyWithWrappedClient(t *testing.T) {
	t.Parallel()
	client, tr := tracedClient(t, startRedis(t).addr)
	c := openStrings(t, wrap(client))
	tr.take(isOperation)
	assert.Empty(t, must(c.GetMany(t.Context(), numberedKeys(40))))
	assert.Len(t, tr.take(isOperation), 40)
}

func TestSharedGetManyWithHungMaster(t *testing.T) {
	t.Parallel()
	nodes := startCluster(t, 3, "{"+cacheName+"}") // the first node has the log
	for _, node := range nodes {
		node.do("CONFIG", "SET", "cluster-node-timeout", time.Hour.Milliseconds())
	}
	client := redis.NewClusterClient(&redis.ClusterOptions{Addrs: []string{nodes[0].addr}, ReadTimeout: -1})
	t.Cleanup(func() { client.Close() })
	tr := new(traffic)
	client.OnNewNode(func(node *redis.Client) { node.AddHook(tr) })
	keys, hung := numberedKeys(600), nodes[1]
	var healthy, unhealthy []string
	for _, key := range keys {
		require.NoError(t, client.Set(t.Context(), sharedPrefix+key, storedText(key), time.Hour).Err())
		if must(client.MasterForKey(t.Context(), sharedPrefix+key)).Options().Addr != hung.addr {
			healthy = append(healthy, key)
		} else {
			unhealthy = append(unhealthy, key)
		}
	}
	c := openStrings(t, client, WithTimeout(10*longTimeout), WithMaxStaleness(time.Hour))
	tr.take(isOperation)
	readAll(t, c, keys)
	assert.LessOrEqual(t, len(tr.take(isOperation)), 3*(1+3), "a sample and up to three groups per master")

	c.local.ExpireAll()
	readAll(t, c, append(healthy[:14:14], unhealthy[0]))
	assert.LessOrEqual(t, len(tr.take(isOperation)), 3, "a small call takes one round trip per master")

	c.local.ExpireAll()
	signal(t, hung.PID, "STOP")
	defer signal(t, hung.PID, "CONT")
	ctx, cancel := context.WithCancel(t.Context())
	var many sync.WaitGroup
	defer many.Wait()
	defer cancel()
	many.Go(func() {
		got, err := c.GetMany(ctx, keys)
		assert.ErrorIs(t, err, context.Canceled)
		assert.ElementsMatch(t, healthy, slices.Collect(maps.Keys(got)))
	})
	eventually(t, "the other masters' keys have been read", func() bool {
		return !slices.ContainsFunc(healthy, func(key string) bool {
			_, ok := c.local.Peek(key)
			return !ok
		})
	})
}

func TestSharedGetManyWithInvalidKey(t *testing.T) {
	t.Parallel()
	c := openShared[lowercase, string](t, startRedis(t).client())
	require.NoError(t, c.Set(t.Context(), lowercase{"a"}, "value"))
	got, err := c.GetMany(t.Context(), []lowercase{{"A"}, {"a"}, {"b"}})
	assert.ErrorContains(t, err, "does not round-trip")
	assert.Equal(t, map[lowercase]string{{"a"}: "value"}, got)
}
