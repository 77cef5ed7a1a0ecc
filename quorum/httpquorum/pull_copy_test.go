package httpquorum_test

import (
	"context"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distkit/distkit/internal/sleep"
	"github.com/distkit/distkit/quorum"
	"github.com/distkit/distkit/quorum/httpquorum"
	"github.com/stretchr/testify/require"
)

func takes(d time.Duration) func(context.Context, string) error {
	return func(context.Context, string) error {
		time.Sleep(d)
		return nil
	}
}

// timeToCopy returns how long a node takes to have n rows, to the next 50 ms.
func (c *storeCluster) timeToCopy(name string, n int) time.Duration {
	c.t.Helper()
	start := time.Now()
	for c.nodes[name].disk.len() < n {
		require.Less(c.t, time.Since(start), time.Hour, "%s has %d of %d rows", name, c.nodes[name].disk.len(), n)
		synctest.Sleep(50 * ms)
	}
	return time.Since(start)
}

func TestCopyRate(t *testing.T) {
	withStore(t, abc, func(t *testing.T, c *storeCluster) {
		c.fill(3800, 0)
		c.wipe("a").disk.beforePut(takes(ms))
		c.nodes["b"].disk.beforeGet(takes(2 * ms)) // for Index.Key too
		c.nodes["c"].disk.beforeGet(takes(2 * ms))
		c.start("a")
		require.LessOrEqual(t, c.timeToCopy("a", 4000), time.Second)
	})
}

func TestCopyFromFastSourceBesideSlowOne(t *testing.T) {
	withStore(t, abc, func(t *testing.T, c *storeCluster) {
		c.fill(3800, 0)
		c.wipe("a").disk.beforePut(takes(ms))
		c.nodes["b"].disk.beforeGet(takes(100 * ms))
		for key, value := range c.acked {
			c.nodes["c"].disk.set(key, []byte(value))
		}
		c.nodes["c"].disk.beforeSnapshot(func() { time.Sleep(50 * ms) }) // so that the slow source goes first
		c.start("a")
		require.LessOrEqual(t, c.timeToCopy("a", 4000), time.Second)
	})
}

func TestCopyAroundDamagedRows(t *testing.T) {
	damaged := func(_ context.Context, key string) error {
		if strings.HasPrefix(key, "extra-") && strings.HasSuffix(key, "42") {
			return syscall.EIO
		}
		return nil
	}
	for name, damage := range map[string]func(c *storeCluster){
		"Get": func(c *storeCluster) {
			c.nodes["b"].disk.beforeGet(damaged)
			c.nodes["c"].disk.beforeGet(damaged)
		},
		"Put": func(c *storeCluster) { c.nodes["a"].disk.beforePut(damaged) },
	} {
		t.Run(name, func(t *testing.T) {
			withStore(t, abc, func(t *testing.T, c *storeCluster) {
				c.fill(4000, 0)
				c.wipe("a")
				damage(c)
				c.start("a")
				require.Less(t, c.timeToCopy("a", 4200-40), time.Minute)
				synctest.Sleep(time.Minute)
				require.Zero(t, c.rejects("a"))
				c.requireMarked("a")
			})
		})
	}
}

// A database's TTL can delete many rows that stay in the tree.
func TestCopyBesideManyUnindexedRows(t *testing.T) {
	withStore(t, abc, func(t *testing.T, c *storeCluster) {
		for i := range 500 {
			for _, source := range []*disk{c.nodes["b"].disk, c.nodes["c"].disk} {
				source.edit(func() { source.tree.PutString(fmt.Sprint("expired-", i), nil) })
			}
		}
		c.beforeRequest(slowRepair)
		c.wipe("a")
		c.start("a")
		require.Less(t, c.timeToCopy("a", 200), 2*time.Second)
		synctest.Sleep(11 * time.Second)
		require.Zero(t, c.rejects("a"))
		c.requireLogged("the refill is stuck", "Index.Key finds no key")
	})
}

// limitLink makes b and c respond after roundTrip, over one link that takes perKB for each kilobyte.
func (c *storeCluster) limitLink(roundTrip, perKB time.Duration) {
	link := make(chan struct{}, 1)
	for _, name := range []string{"b", "c"} {
		c.kill(name)
		c.serve(name)
		c.serving.Store(name, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			reply := httptest.NewRecorder()
			c.nodes[name].handler.ServeHTTP(reply, r)
			sleep.For(r.Context(), roundTrip)
			for left := reply.Body.Len() + int(r.ContentLength); left > 0 && r.Context().Err() == nil; left -= 1000 {
				link <- struct{}{}
				time.Sleep(perKB)
				<-link
			}
			maps.Copy(w.Header(), reply.Header())
			w.WriteHeader(reply.Code)
			_, _ = io.Copy(w, reply.Body)
		}))
	}
}

// A full batch takes longer than the timeout.
func TestCopyOverSlowLink(t *testing.T) {
	for name, tc := range map[string]struct{ roundTrip, perKB, timeout time.Duration }{
		"800 kbit/s":     {10 * ms, 10 * ms, 5 * time.Second},
		"across regions": {150 * ms, 400 * time.Microsecond, 250 * ms},
	} {
		t.Run(name, func(t *testing.T) {
			withStore(t, abc, func(t *testing.T, c *storeCluster) {
				c.fill(600, 4000)
				c.limitLink(tc.roundTrip, tc.perKB)
				c.wipe("a")
				c.start("a", httpquorum.WithTimeout(tc.timeout))
				require.Less(t, c.timeToCopy("a", 800), 2*time.Minute)
				c.settle()
			})
		})
	}
}

// Each comparison lists rows that are gone before they can be read.
func TestRefillWhileRowsExpire(t *testing.T) {
	withStore(t, abc, func(t *testing.T, c *storeCluster) {
		var latest atomic.Int64
		source := c.nodes["b"].disk
		c.beforeRequest(func(r *http.Request) error {
			if r.URL.Host == "b" {
				n := latest.Add(1)
				source.purge(fmt.Sprint("session-", n-1))
				source.set(fmt.Sprint("session-", n), []byte("1"))
			}
			return nil
		})
		c.wipe("a")
		c.start("a")
		c.settle()
		require.Zero(t, c.missing("a"))
		require.Empty(t, c.log.String())
	})
}

// A store that marks every error as permanent must get the same backoff as any other that is down.
func TestBackoffAfterTimeoutsMarkedPermanent(t *testing.T) {
	for _, marked := range []bool{false, true} {
		withStore(t, abc, func(t *testing.T, c *storeCluster) {
			c.kill("a")
			if marked {
				c.wipe("a")
			}
			c.fill(2000, 0)
			store := c.nodes["a"].disk
			store.puts.Store(0)
			store.beforePut(func(context.Context, string) error { return quorum.Permanent(context.DeadlineExceeded) })
			c.start("a")
			synctest.Sleep(time.Minute)
			require.Less(t, store.puts.Load(), int64(250), "marked: %t", marked)
			require.NotContains(t, c.log.String(), "skipped")

			store.beforePut(succeed)
			require.Less(t, c.timeToCopy("a", 2200), 10*time.Second)
		})
	}
}
