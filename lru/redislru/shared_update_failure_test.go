package redislru

import (
	"context"
	"io"
	"math/rand/v2"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/distkit/distkit/lru"
	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func isSwap(cmd redis.Cmder) bool { return slices.Contains(cmd.Args(), any(swapLua)) }

func isSharedRead(cmds []redis.Cmder) bool { return cmds[len(cmds)-1].Name() == "pttl" }

// Until the swap, cancellation changes nothing, so its error must not wrap ErrUnavailable.
func TestSharedUpdateCanceledBeforeSwap(t *testing.T) {
	t.Parallel()
	client, tr := tracedClient(t, startRedis(t).addr)
	c := openStrings(t, client)

	ctx, cancel := context.WithCancel(t.Context())
	_, err := c.Update(ctx, "k", func(string, bool) (string, lru.Action) {
		cancel()
		return "new", lru.Put
	})
	assert.Equal(t, context.Canceled, err, "canceled during f")
	assert.ErrorIs(t, getError(t, c, "k"), lru.ErrNotFound)

	readCtx, cancelRead := context.WithCancel(t.Context())
	defer cancelRead()
	tr.failWith(func(cmds []redis.Cmder) error {
		if !isSharedRead(cmds) {
			return nil
		}
		cancelRead()
		return readCtx.Err()
	})
	_, err = c.Update(readCtx, "k", appendText("new"))
	assert.Equal(t, context.Canceled, err, "canceled during the read")
}

// A swap that has started finishes despite cancellation, whether or not it follows a conflict.
func TestSharedUpdateCanceledDuringSwap(t *testing.T) {
	t.Parallel()
	for conflicts := range 2 {
		server := startRedis(t)
		client := server.client()
		ctx, cancel := context.WithCancel(t.Context())
		var lastAttempt atomic.Bool
		client.AddHook(beforeCommand(func(cmd redis.Cmder) {
			if isSwap(cmd) && lastAttempt.Load() {
				cancel()
			}
		}))
		_, err := openStrings(t, client).Update(ctx, "k", func(_ string, ok bool) (string, lru.Action) {
			if conflicts > 0 && !ok {
				server.do("SET", sharedPrefix+"k", `1 "old"`, "EX", 3600)
			} else {
				lastAttempt.Store(true)
			}
			return "new", lru.Put
		})
		assert.NoError(t, err, conflicts)
		assert.Error(t, ctx.Err(), conflicts)
		assert.Equal(t, `1 "new"`, server.do("GET", sharedPrefix+"k"), conflicts)
	}
}

// A call that keeps conflicting stops at its deadline. The slower its attempts are, the longer it waits between
// them, so that retries cannot keep a slow Redis overloaded.
func TestSharedUpdateWithEndlessConflicts(t *testing.T) {
	t.Parallel()
	const attempt, deadline = 20 * time.Millisecond, 2 * time.Second
	server := startRedis(t)
	c := openStrings(t, server.client())
	ctx, cancel := context.WithTimeout(t.Context(), deadline)
	defer cancel()
	attempts := 0
	_, err := c.Update(ctx, "k", func(string, bool) (string, lru.Action) {
		attempts++
		server.do("SET", sharedPrefix+"k", `1 "`+strconv.Itoa(attempts)+`"`, "EX", 3600)
		time.Sleep(attempt)
		return "new", lru.Put
	})
	assert.Equal(t, context.DeadlineExceeded, err)
	assert.Less(t, attempts, 25, "about 10 are expected, and 40 if the backoff ignores latency")
	assert.NotEqual(t, "new", get(t, c, "k"))
}

func TestSharedUpdateWithPanic(t *testing.T) {
	t.Parallel()
	c := openStrings(t, startRedis(t).client())
	require.NoError(t, c.Set(t.Context(), "k", "old"))
	assert.PanicsWithValue(t, "bug", func() {
		_, _ = c.Update(t.Context(), "k", func(string, bool) (string, lru.Action) { panic("bug") })
	})
	assert.Equal(t, "older", must(c.Update(t.Context(), "k", appendText("er"))))
	assert.NoError(t, c.Close(t.Context()))
}

// Redis runs a swap, another process restores the old value, and the reply is lost. Resending the swap or calling
// f again would apply the change twice.
func TestSharedUpdateWithLostReply(t *testing.T) {
	t.Parallel()
	for _, cluster := range []bool{false, true} {
		server := startSingleEndpointCluster(t)
		other := openStrings(t, server.client())
		require.NoError(t, other.Set(t.Context(), "k", "old"))
		dial := interceptingDialer(func(conn net.Conn, command []byte) {
			must(conn.Write(command))
			must(conn.Read(make([]byte, 100)))
			assert.Equal(t, `1 "oldx"`, server.do("GET", sharedPrefix+"k"))
			assert.NoError(t, other.Set(t.Context(), "k", "old"))
		})
		client := redis.NewUniversalClient(&redis.UniversalOptions{Addrs: []string{server.addr}, Dialer: dial, IsClusterMode: cluster})
		t.Cleanup(func() { client.Close() })
		assert.ErrorIs(t, updateError(t, openStrings(t, client), "k"), ErrUnavailable, cluster)
		assert.Equal(t, `1 "old"`, server.do("GET", sharedPrefix+"k"), cluster)
	}
}

// Redis runs a swap that follows a conflict, but its reply times out. No process may keep the old value.
func TestSharedUpdateTimesOutAfterConflict(t *testing.T) {
	t.Parallel()
	server := startRedis(t)
	client, tr := tracedClient(t, server.addr)
	writer, reader := openStrings(t, client), openStrings(t, server.client())
	_, err := writer.Update(t.Context(), "k", func(_ string, ok bool) (string, lru.Action) {
		if !ok {
			server.do("SET", sharedPrefix+"k", `1 "old"`, "EX", 3600)
			return "", lru.Remove
		}
		waitForCopy(t, writer, 1, "k")
		waitForCopy(t, reader, 1, "k")
		tr.failWith(func(cmds []redis.Cmder) error {
			if isSwap(cmds[0]) {
				assert.NoError(t, server.admin.Do(t.Context(), cmds[0].Args()...).Err())
			} else if !isAppend(cmds[0]) {
				return nil
			}
			return context.DeadlineExceeded
		})
		return "new", lru.Put
	})
	assert.ErrorIs(t, err, ErrUnavailable)
	assert.ErrorIs(t, err, context.DeadlineExceeded)
	assert.Equal(t, "new", get(t, writer, "k"))
	assert.EqualValues(t, 1, writer.Stats().Unsent)

	tr.failWith(nil)
	waitForValue(t, reader, "k", "new")
}

// A failed read changes nothing, so a broadcast would only add load to a Redis that may be overloaded.
func TestSharedUpdateWithFailedRead(t *testing.T) {
	t.Parallel()
	client, tr := tracedClient(t, startRedis(t).addr)
	c := openStrings(t, client)
	tr.failWith(func(cmds []redis.Cmder) error {
		if isSharedRead(cmds) {
			return io.EOF
		}
		return nil
	})
	assert.ErrorIs(t, updateError(t, c, "k"), ErrUnavailable)
	require.NoError(t, c.Close(t.Context()))
	assert.Zero(t, c.Stats().Sent)
}

// As documented, a failed swap can take effect later, but only while the key has the value that f saw.
func TestSharedLateUpdate(t *testing.T) {
	t.Parallel()
	for laterWrite, want := range map[string]string{"old": "oldx", "new": "new"} {
		server := startRedis(t)
		delayed := make(chan []byte, 1)
		client := redis.NewClient(&redis.Options{Addr: server.addr, Dialer: interceptingDialer(func(_ net.Conn, command []byte) { delayed <- command })})
		t.Cleanup(func() { client.Close() })
		writer, other := openStrings(t, client), openStrings(t, server.client())
		require.NoError(t, other.Set(t.Context(), "k", "old"))
		require.ErrorIs(t, updateError(t, writer, "k"), ErrUnavailable)
		require.NoError(t, other.Set(t.Context(), "k", laterWrite))
		get(t, other, "k")

		conn := must(net.Dial("tcp", server.addr))
		t.Cleanup(func() { conn.Close() })
		must(conn.Write(<-delayed))
		must(conn.Read(make([]byte, 100)))
		assert.Equal(t, `1 "`+want+`"`, server.do("GET", sharedPrefix+"k"))
		waitForValue(t, other, "k", want)
	}
}

// This is why Shared's comment rules out one-time codes. Checking a guess without deleting fails closed.
func TestSharedUpdateWithFullMemory(t *testing.T) {
	t.Parallel()
	server := startRedis(t)
	c := openStrings(t, server.client())
	require.NoError(t, c.Set(t.Context(), "k", "code"))
	server.do("CONFIG", "SET", "maxmemory", "1")

	assert.ErrorIs(t, updateError(t, c, "k"), ErrUnavailable, "counting a wrong guess")
	_, err := c.Update(t.Context(), "k", keepValue)
	assert.ErrorIs(t, err, ErrUnavailable, "checking a guess")
	_, err = c.Update(t.Context(), "k", func(string, bool) (string, lru.Action) { return "", lru.Remove })
	assert.NoError(t, err, "consuming the code")
}

// While connections break at random, two processes append distinct words to one value. It must end up with each
// acknowledged word once, and each of the others at most once.
func TestSharedUpdatesUnderFaults(t *testing.T) {
	t.Parallel()
	const workers, callsPerWorker = 4, 25
	server := startRedis(t)
	p := startProxy(t, server.addr)
	processes := []*Shared[string, string]{openStrings(t, newClient(t, p.addr)), openStrings(t, newClient(t, p.addr))}
	word := func(i int) string { return "<" + strconv.Itoa(i) + ">" }

	var errs [workers * callsPerWorker]error
	var running sync.WaitGroup
	for w := range workers {
		running.Go(func() {
			r := rand.New(rand.NewPCG(uint64(w), 1))
			for i := w; i < len(errs); i += workers {
				if r.IntN(8) == 0 {
					p.set(cutting)
					p.set(forwarding)
				}
				_, errs[i] = processes[w%2].Update(t.Context(), "k", appendText(word(i)))
			}
		})
	}
	running.Wait()

	final := get(t, openStrings(t, server.client()), "k")
	for i, err := range errs {
		if err == nil {
			assert.Equal(t, 1, strings.Count(final, word(i)), word(i))
		} else {
			assert.ErrorIs(t, err, ErrUnavailable)
			assert.LessOrEqual(t, strings.Count(final, word(i)), 1, word(i))
		}
	}
}
