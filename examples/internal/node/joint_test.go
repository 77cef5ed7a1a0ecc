package node

import (
	"net/http"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distkit/distkit/examples/internal/wire"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// A fallback must not stand in for a new owner, because strict reads never count its copy.
func TestStrictWriteDuringChangeIgnoresFallbacks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := startChangeGroup(t)
		one := g.nodes["node-1"]
		keys := g.keysOf("node-1", "node-5")
		require.NoError(t, g.prepareRemoval(g.names...))
		g.dropPuts("node-2")
		assert.Equal(t, 10, g.acknowledged("node-1", keys[:10]))
		g.dropPuts("node-2", "node-3")
		assert.Equal(t, http.StatusNoContent, g.sloppy("PUT", "node-1", keys[0]))
		written := slices.DeleteFunc(keys[10:], func(key string) bool {
			return g.strict("PUT", "node-1", key) != http.StatusNoContent
		})

		require.NoError(t, one.members.Remove("node-5"))
		time.Sleep(settleTime)
		must(one.Cancel(t.Context()))
		g.partition("node-1")
		assert.Zero(t, g.missed("node-2", written))
	})
}

// Two old owners are cut off just before the decision. The others complete the change, and write to
// the new owners alone.
func TestStrictReadWithoutDecision(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := startChangeGroup(t)
		one := g.nodes["node-1"]
		keys := g.keysOf("node-1", "node-5")
		require.NoError(t, g.prepareRemoval(g.names...))
		g.partition("node-3", "node-5")
		require.NoError(t, one.members.Remove("node-5"))
		time.Sleep(one.gossipTimeout() + settleTime)

		require.Equal(t, len(keys), g.acknowledged("node-1", keys))
		assert.Zero(t, g.missed("node-3", keys))
	})
}

// A participant restarts just before the decision, and then writes to the new owners alone while
// others have yet to switch.
func TestStrictReadBeforeSwitching(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := startChangeGroup(t)
		keys := g.keysOf("node-1", "node-5")
		require.NoError(t, g.prepareRemoval(g.names...))
		g.kill("node-2")
		g.restart("node-2")
		g.setLinks(func(from, to string, r *http.Request) error {
			isBehind := func(name string) bool { return name == "node-3" || name == "node-5" }
			if r.URL.Path == "/i/gossip" && isBehind(from) != isBehind(to) {
				return wire.ErrUnsent
			}
			if r.URL.Path == "/i/get" && to == "node-1" {
				time.Sleep(time.Millisecond) // the other old owners respond first
			}
			return nil
		})
		g.dropPuts("node-3", "node-5")
		require.NoError(t, g.nodes["node-2"].members.Remove("node-5"))
		require.NoError(t, g.nodes["node-1"].members.Remove("node-5"))
		time.Sleep(2 * g.settings.Interval)

		require.Equal(t, len(keys), g.acknowledged("node-2", keys))
		assert.Equal(t, len(keys), g.count(http.StatusOK, "GET", "node-3", keys))
	})
}

// The read of the other ring's owners needs only a majority, whatever the request's R.
func TestStrictReadOfAllOwnersDuringChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := startChangeGroup(t)
		key := g.keysOf("node-1", "node-5")[0]
		require.Equal(t, http.StatusNoContent, g.strict("PUT", "node-1", key))
		g.killAndAwait("node-2")
		require.NoError(t, g.prepareRemoval("node-1", "node-3", "node-4", "node-5"))
		assert.Equal(t, http.StatusOK, g.sloppy("GET", "node-1", key+"?strict=1&r=3"))
		g.killAndAwait("node-5")
		assert.Equal(t, http.StatusServiceUnavailable, g.sloppy("GET", "node-1", key+"?strict=1&r=3"))
	})
}

// A whole change runs while a delete waits for its read.
func TestRequestOutlastsChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := startChangeGroup(t)
		one := g.nodes["node-1"]
		key := g.keysOf("node-1", "node-5")[0]
		require.Equal(t, http.StatusNoContent, g.strict("PUT", "node-1", key))
		changed := make(chan struct{})
		g.intercept(func(r *http.Request) error {
			if r.URL.Path == "/i/get" {
				<-changed
			}
			return nil
		})
		go func() {
			defer close(changed)
			time.Sleep(time.Millisecond)
			must(one.Remove(t.Context(), "node-5", nil))
		}()
		require.Equal(t, http.StatusNoContent, g.strict("DELETE", "node-1", key))
		synctest.Wait()
		assert.Zero(t, must(g.nodes["node-2"].Copy(key)).Len(), "the new owner must get the delete")
	})
}
