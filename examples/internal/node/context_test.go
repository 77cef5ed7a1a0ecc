package node

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distkit/distkit/examples/internal/storage"
	"github.com/distkit/distkit/examples/internal/wire"
	"github.com/distkit/distkit/vclock"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// A client that reuses its latest context for a different key must not overwrite values that it has
// not seen.
func TestPutWithWrongKeyContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, client := startGroup(t, defaultSettings)
		var last vclock.Clock
		for i := range 60 { // build a context with high counters
			a, err := client.Put(t.Context(), "busy", last, fmt.Append(nil, i))
			require.NoError(t, err)
			last = a.Context
		}
		for i := range 50 {
			key := fmt.Sprint("key", i)
			_, err := client.Put(t.Context(), key, vclock.Clock{}, []byte("another client's"))
			require.NoError(t, err)
			own, err := client.Put(t.Context(), key, last, []byte("mine"))
			require.NoError(t, err)
			a, err := client.Get(t.Context(), key, last)
			require.NoError(t, err)
			assert.ElementsMatch(t, []string{"another client's", "mine"}, toStrings(a.Values), key)
			last = a.Context
			assert.True(t, last.Contains(own.Dot))
		}
		_, err := client.Put(t.Context(), "key49", last, []byte("both"))
		require.NoError(t, err)
		a, err := client.Get(t.Context(), "key49", vclock.Clock{})
		require.NoError(t, err)
		assert.Equal(t, []string{"both"}, toStrings(a.Values), "the key's own context must replace both siblings")

		// Copies and contexts from the first release have no key mark.
		owner := g.nodes[client.Owners("old", 1)[0]]
		v, _, err := owner.change("old", func(v Versions) Versions {
			v, _ = v.Put(vclock.Clock{}, vclock.ResumeActor(owner.actor), []byte("old"))
			return v
		}, wire.MaxMessage)
		require.NoError(t, err)
		_, err = client.Put(t.Context(), "old", v.Context(), []byte("new"))
		require.NoError(t, err)
		g.awaitConvergence()
		a, err = client.Get(t.Context(), "old", v.Context())
		require.NoError(t, err)
		assert.Equal(t, []string{"new"}, toStrings(a.Values))
	})
}

// A delete with another key's context deletes nothing and returns an explanatory error.
func TestDeleteWithWrongKeyContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, client := startGroup(t, defaultSettings)
		other, err := client.Put(t.Context(), "other", vclock.Clock{}, []byte("mine"))
		require.NoError(t, err)
		_, err = client.Put(t.Context(), "key", vclock.Clock{}, []byte("another client's"))
		require.NoError(t, err)
		_, deleted, err := client.Delete(t.Context(), "key", other.Context)
		assert.False(t, deleted)
		assert.ErrorContains(t, err, "X-Context belongs to another key")
		a, err := client.Get(t.Context(), "key", vclock.Clock{})
		require.NoError(t, err)
		assert.Equal(t, []string{"another client's"}, toStrings(a.Values))
		_, deleted, err = client.Delete(t.Context(), "key", a.Context)
		require.NoError(t, err)
		assert.True(t, deleted)
	})
}

func toStrings(values [][]byte) (list []string) {
	for _, v := range values {
		list = append(list, string(v))
	}
	return list
}

// Copies from the first release have no key mark, so the node must add one to the contexts that it
// returns.
func TestKeyMarkAddedToLegacyContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, client := startGroup(t, defaultSettings)
		for _, key := range []string{"k1", "k2"} {
			for _, name := range client.Owners(key, 3) {
				_, _, err := g.nodes[name].change(key, func(v Versions) Versions {
					for range 3 {
						v, _ = v.Put(v.Context(), vclock.ResumeActor("actor"), []byte(key))
					}
					return v
				}, wire.MaxMessage)
				require.NoError(t, err)
			}
		}
		a, err := client.Get(t.Context(), "k1", vclock.Clock{})
		require.NoError(t, err)
		_, err = client.Put(t.Context(), "k2", a.Context, []byte("mine"))
		require.NoError(t, err)
		b, err := client.Get(t.Context(), "k2", vclock.Clock{})
		require.NoError(t, err)
		require.Len(t, b.Values, 2, "the value that the client had not seen must survive")
	})
}

// A write whose context has a counter too large to store fails without storing anything.
func TestWriteWithCounterOverflow(t *testing.T) {
	n := startSingleNode(t, Platform{})
	defer func() { assert.NoError(t, n.Stop(storage.Graceful)) }()
	_, _, err := n.write(t.Context(), n.quorum, "key", clockOf(n.actor, 1<<62), []byte("value"))
	assert.Error(t, err)
	assert.Zero(t, n.Tree().Len())
}

// A delete must remove the write that its context names, even if the read quorum misses that write.
func TestDeleteOfWriteThatReadMisses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, client := startGroup(t, defaultSettings)
		prefs := client.Owners("key", 5)
		settle := func() { require.Eventually(t, g.livenessConverged, 10*time.Second, 20*time.Millisecond) }

		// One owner and two fallbacks acknowledge the write. The client then reaches only the other
		// owners, as on the other side of a partition.
		for _, name := range prefs[1:3] {
			g.kill(name)
		}
		settle()
		put, err := client.Put(t.Context(), "key", vclock.Clock{}, []byte("value"))
		require.NoError(t, err)
		holders := []string{prefs[0], prefs[3], prefs[4]}
		for _, name := range holders {
			g.kill(name)
		}
		for _, name := range prefs[1:3] {
			g.restart(name)
		}
		settle()
		_, deleted, err := client.Delete(t.Context(), "key", put.Context)
		require.NoError(t, err)
		assert.True(t, deleted)

		for _, name := range holders {
			g.restart(name)
		}
		settle()
		g.awaitConvergence()
		got, err := client.Get(t.Context(), "key", vclock.Clock{})
		require.NoError(t, err)
		assert.Empty(t, got.Values)
	})
}
