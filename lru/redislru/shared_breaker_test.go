package redislru

import (
	"context"
	"errors"
	"slices"
	"strings"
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

// fakeNode is a breaker for a node named "a", whose pings hang for the default timeout unless it is up.
type fakeNode struct {
	*breaker
	up    atomic.Bool
	pings atomic.Int64
}

// withFakeNode runs test in virtual time.
func withFakeNode(t *testing.T, test func(t *testing.T, n *fakeNode)) {
	synctest.Test(t, func(t *testing.T) {
		s := &server{timeout: 250 * time.Millisecond}
		s.lifetime, s.cancel = context.WithCancel(t.Context())
		defer s.running.Wait()
		defer s.cancel()
		n := &fakeNode{breaker: newBreaker(s, 2*time.Second)}
		n.ping = func(string) error {
			n.pings.Add(1)
			if n.up.Load() {
				return nil
			}
			time.Sleep(s.timeout)
			return ErrUnavailable
		}
		test(t, n)
	})
}

// after waits for d, and then returns the breaker's decision on a read.
func (n *fakeNode) after(d time.Duration) error {
	synctest.Sleep(d)
	return n.admit("a", "k")
}

func TestBreakerOpensAndCloses(t *testing.T) {
	withFakeNode(t, func(t *testing.T, n *fakeNode) {
		for range 100 {
			n.record("a", "k", ErrUnavailable)
		}
		assert.NoError(t, n.after(1499*time.Millisecond), "a short outage must not open the breaker")
		assert.ErrorIs(t, n.after(time.Millisecond), ErrUnavailable)
		assert.EqualValues(t, 3, n.pings.Load(), "the failures must share their pings")
		assert.NoError(t, n.admit("b", "other"))

		n.record("b", "other", nil)
		for range 30 {
			require.Error(t, n.after(2*time.Second), "one key's retries must keep the breaker open")
		}
		n.up.Store(true)
		assert.NoError(t, n.after(pingInterval))
	})
}

// A hot key's retries are as far apart as WithMaxStaleness, up to the local cache's longest backoff.
func TestBreakerStaysOpenBetweenRetries(t *testing.T) {
	for maxStaleness, backoff := range map[time.Duration]time.Duration{5 * time.Second: 5 * time.Second, time.Hour: time.Minute} {
		withFakeNode(t, func(t *testing.T, n *fakeNode) {
			ping := n.ping
			n.breaker = newBreaker(n.server, maxStaleness)
			n.ping = ping
			n.record("a", "k", ErrUnavailable)
			for range 10 {
				require.Error(t, n.after(backoff), "WithMaxStaleness(%v)", maxStaleness)
			}
			assert.NoError(t, n.after(2*backoff), "WithMaxStaleness(%v)", maxStaleness)
		})
	}
}

func TestSharedPassesStalenessBoundToBreaker(t *testing.T) {
	t.Parallel()
	c := openStrings(t, startRedis(t).client(), WithStaleIfError(time.Hour), WithMaxStaleness(10*time.Second), WithTimeout(time.Second))
	assert.Greater(t, c.store.(*sharedStore).breaker.maxIdle, 11*time.Second)
}

func TestBreakerStopsPingingWhenIdle(t *testing.T) {
	withFakeNode(t, func(t *testing.T, n *fakeNode) {
		n.record("a", "k", ErrUnavailable)
		require.Error(t, n.after(2*time.Second))
		time.Sleep(4 * time.Second)
		pings := n.pings.Load()

		assert.NoError(t, n.after(time.Hour), "the next read must try Redis")
		assert.Equal(t, pings, n.pings.Load())
	})
}

// A server that fails every other request is not down, and must not get a ping for each failure.
func TestBreakerWithIntermittentFailures(t *testing.T) {
	withFakeNode(t, func(t *testing.T, n *fakeNode) {
		for range 1000 {
			n.record("a", "k", ErrUnavailable)
			require.NoError(t, n.after(10*time.Millisecond))
			n.record("a", "k", nil)
		}
		assert.Zero(t, n.pings.Load())
	})
}

// Redis closes the connection if a key exceeds proto-max-bulk-len, so even a ping for it fails.
func TestBreakerWithKeyThatFailsPings(t *testing.T) {
	withFakeNode(t, func(t *testing.T, n *fakeNode) {
		n.ping = func(name string) error {
			if name == "bad" {
				return ErrUnavailable
			}
			return nil
		}
		n.record("a", "bad", ErrUnavailable)
		require.Error(t, n.after(time.Second))
		assert.NoError(t, n.after(pingInterval))
	})
}

// isRejected reports whether the breaker fails a read of key, which must have no copy.
func isRejected(t *testing.T, c *Shared[string, string], key string) bool {
	err := getError(t, c, key)
	return errors.Is(err, ErrUnavailable) && strings.Contains(err.Error(), "circuit breaker is open")
}

// isPing reports whether a round trip is the breaker's ping. Other reads start with a GET or a DEL.
func isPing(cmds []redis.Cmder) bool { return cmds[0].Name() == "pttl" }

// failValueTraffic fails the round trips that read values, and the pings.
func failValueTraffic(cmds []redis.Cmder) error {
	if cmds[len(cmds)-1].Name() == "pttl" {
		return errors.New("out of order")
	}
	return nil
}

func TestSharedStopsWaitingDuringOutage(t *testing.T) {
	t.Parallel()
	for name, adapt := range map[string]func(redis.UniversalClient) redis.UniversalClient{
		"plain":   func(c redis.UniversalClient) redis.UniversalClient { return c },
		"wrapped": wrap,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			server := startRedis(t)
			server.do("SET", sharedPrefix+"k", `1 "old"`, "EX", 3600)
			flags := openFlags(t, adapt(server.client()))
			sessions := openStrings(t, server.client(), WithTimeout(200*time.Millisecond))
			waitUntilCopied(t, flags, "k")

			signal(t, server.PID, "STOP")
			require.ErrorIs(t, getError(t, sessions, "missing"), ErrUnavailable)
			eventually(t, "the breaker is open", func() bool {
				require.False(t, isRejected(t, sessions, "missing"), "a Shared without WithStaleIfError must always try")
				sent := flags.reads.Load()
				return isRejected(t, flags, "missing") && flags.reads.Load() == sent
			})
			assert.False(t, isRejected(t, sessions, "missing"))
			waitForStaleCopy(t, flags, "k", "old")

			signal(t, server.PID, "CONT")
			eventually(t, "reads resume", func() bool { return errors.Is(getError(t, flags, "missing"), lru.ErrNotFound) })
		})
	}
}

func TestSharedOutageOfOneMaster(t *testing.T) {
	t.Parallel()
	nodes := startCluster(t, 3, "{"+cacheName+"}") // the first node has the log
	keysOn := func(node *redisServer) []string {
		return slices.DeleteFunc(numberedKeys(50), func(key string) bool {
			return node.admin.Exists(t.Context(), sharedPrefix+key).Err() != nil
		})
	}
	for _, node := range nodes {
		node.do("CONFIG", "SET", "cluster-node-timeout", time.Hour.Milliseconds())
	}
	hung, keys, healthyKey := nodes[1], keysOn(nodes[1]), keysOn(nodes[2])[0]
	flag, missing := keys[0], keys[1]
	hung.do("SET", sharedPrefix+flag, `1 "old"`, "EX", 3600)
	client, _ := tracedCluster(t, nodes[0].addr)
	c := openFlags(t, client)
	waitUntilCopied(t, c, flag)

	hung.do("SET", sharedPrefix+flag, `1 "new"`, "EX", 3600)
	signal(t, hung.PID, "STOP")
	c.local.Expire(flag)
	eventually(t, "the breaker is open", func() bool {
		require.Equal(t, "old", get(t, c, flag))
		require.False(t, isRejected(t, c, healthyKey))
		return isRejected(t, c, missing)
	})
	eventually(t, "another master is read", func() bool {
		require.False(t, isRejected(t, c, healthyKey))
		return errors.Is(getError(t, c, healthyKey), lru.ErrNotFound)
	})

	signal(t, hung.PID, "CONT")
	waitForValue(t, c, flag, "new")
}

// Pings keep failing, so only the write can end the outage.
func TestSharedReadsOwnWriteAfterOutage(t *testing.T) {
	t.Parallel()
	server := startRedis(t)
	for name, write := range map[string]func(t *testing.T, c *Shared[string, string]) error{
		"Set": func(t *testing.T, c *Shared[string, string]) error { return c.Set(t.Context(), "Set", "new") },
		"Update": func(t *testing.T, c *Shared[string, string]) error {
			_, err := c.Update(t.Context(), "Update", appendText("new"))
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			client, tr := tracedClient(t, server.addr)
			c := openStrings(t, client, WithStaleIfError(time.Hour))
			tr.failWith(failValueTraffic)
			eventually(t, "the breaker is open", func() bool { return isRejected(t, c, name) })
			tr.failWith(func(cmds []redis.Cmder) error {
				if isPing(cmds) {
					return failValueTraffic(cmds)
				}
				return nil
			})
			require.True(t, isRejected(t, c, name))

			require.NoError(t, write(t, c))
			assert.Equal(t, "new", get(t, c, name))
		})
	}
}

// getsOversized reports whether cmd gets a value that stands for one too large to arrive within the timeout.
func getsOversized(cmd redis.Cmder) bool {
	return cmd.Name() == "get" && strings.HasPrefix(cmd.Args()[1].(string), sharedPrefix+"oversized")
}

// Each Shared reads only one key, which always fails, so no other request ends the outage.
func TestSharedWithUnreadableKey(t *testing.T) {
	t.Parallel()
	server := startSingleEndpointCluster(t)
	server.do("CONFIG", "SET", "cluster-require-full-coverage", "no")
	var keys []string
	for _, suffix := range []string{"", "{tag}", "{", "}{}"} {
		server.do("HSET", sharedPrefix+"mistyped"+suffix, "field", 1)
		keys = append(keys, "oversized"+suffix, "mistyped"+suffix, "forbidden"+suffix)
	}
	keys = append(keys, "unassigned")
	server.do("SET", sharedPrefix+"k", `1 "value"`, "EX", 3600)
	server.do("CLUSTER", "DELSLOTS", server.do("CLUSTER", "KEYSLOT", sharedPrefix+"unassigned"))
	server.do("ACL", "SETUSER", "default", "resetkeys", "~redislru:1:{*", "~redislru:1:rows:*", "~"+sharedPrefix+"[^f]*")

	var wg sync.WaitGroup
	defer wg.Wait()
	for _, key := range keys {
		for name, connect := range map[string]func(*testing.T) (redis.UniversalClient, *traffic){
			"plain":   func(t *testing.T) (redis.UniversalClient, *traffic) { return tracedClient(t, server.addr) },
			"cluster": func(t *testing.T) (redis.UniversalClient, *traffic) { return tracedCluster(t, server.addr) },
		} {
			wg.Go(func() { // the cases mostly wait, so do not limit them with t.Parallel
				t.Run(name+" "+key, func(t *testing.T) {
					client, tr := connect(t)
					var pings atomic.Int64
					var seen sync.Map // go-redis retries some commands
					tr.failWith(func(cmds []redis.Cmder) error {
						if _, retry := seen.LoadOrStore(cmds[0], true); !retry && isPing(cmds) {
							pings.Add(1)
						}
						if slices.ContainsFunc(cmds, getsOversized) {
							return context.DeadlineExceeded
						}
						return nil
					})
					c := openStrings(t, client, WithStaleIfError(time.Hour))
					for start := time.Now(); pings.Load() <= pingsUntilOpen; time.Sleep(pingInterval) {
						require.Less(t, time.Since(start), longTimeout, "timed out waiting for pings")
						err := getError(t, c, key)
						require.ErrorIs(t, err, ErrUnavailable)
						require.NotContains(t, err.Error(), "circuit breaker")
					}
					assert.Equal(t, "value", get(t, c, "k"))
				})
			})
		}
	}
}

// Callers abandon every read, which starts an outage, but the server responds within WithTimeout.
func TestSharedWithSlowServer(t *testing.T) {
	t.Parallel()
	client, tr := tracedClient(t, startRedis(t).addr)
	c := openStrings(t, client, WithStaleIfError(time.Hour))
	var pings atomic.Int64
	tr.failWith(func(cmds []redis.Cmder) error {
		if isPing(cmds) {
			pings.Add(1)
		}
		time.Sleep(pingInterval + 50*time.Millisecond)
		return nil
	})

	eventually(t, "enough pings have finished to open the breaker", func() bool {
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
		defer cancel()
		_, err := c.Get(ctx, "k")
		require.NotErrorIs(t, err, ErrUnavailable)
		return pings.Load() > pingsUntilOpen
	})
	assert.ErrorIs(t, getError(t, c, "k"), lru.ErrNotFound)
}

// If a wrapper hides the masters, a hash tag must not lead every ping to the one that is down.
func TestPingTriesHiddenMasters(t *testing.T) {
	t.Parallel()
	nodes := startCluster(t, 3, "{tenant}")
	for _, node := range nodes {
		node.do("CONFIG", "SET", "cluster-node-timeout", time.Hour.Milliseconds())
	}
	client, _ := tracedCluster(t, nodes[1].addr)
	c := openFlags(t, wrap(client))
	eventually(t, "reads work", func() bool { return errors.Is(getError(t, c, "{tenant}"), lru.ErrNotFound) })

	signal(t, nodes[0].PID, "STOP")
	defer signal(t, nodes[0].PID, "CONT")
	server := c.store.(*sharedStore).link.server
	eventually(t, "a ping succeeds", func() bool { return server.ping(sharedPrefix+"{tenant}") == nil })
}

// The long timeout keeps the outage from lapsing, so only Close can stop the pings.
func TestSharedCloseDuringOutage(t *testing.T) {
	client, tr := tracedClient(t, startRedis(t).addr)
	c := openStrings(t, client, WithStaleIfError(time.Hour), WithTimeout(4*longTimeout))
	tr.failWith(failValueTraffic)
	eventually(t, "the breaker is open", func() bool { return isRejected(t, c, "k") })

	ctx, cancel := context.WithTimeout(t.Context(), longTimeout)
	defer cancel()
	require.NoError(t, c.Close(ctx))
	eventually(t, "the goroutines have returned", func() bool { return !hasGoroutines() })
	assert.ErrorIs(t, getError(t, c, "k"), lru.ErrClosed)
}
