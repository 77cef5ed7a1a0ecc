package node

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distkit/distkit/cms"
	"github.com/distkit/distkit/examples/internal/storage"
	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/vclock"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// All nodes report the same cluster-wide statistics, and retain the counts of a node that has
// crashed.
func TestUsageConverges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, client := startGroup(t, defaultSettings)
		for i := range 200 {
			client.Name = fmt.Sprint("client", i%40)
			_, err := client.Get(t.Context(), fmt.Sprint("key", min(i%20, 5)), vclock.Clock{})
			require.NoError(t, err)
		}
		query := func(node string) (hot []cms.Item, uniques map[string]uint64) {
			status, body := g.do(http.MethodGet, "http://"+g.addr(node)+"/v1/hot?n=3", "", nil)
			require.Equal(t, http.StatusOK, status)
			require.NoError(t, json.Unmarshal([]byte(body), &hot))
			status, body = g.do(http.MethodGet, "http://"+g.addr(node)+"/v1/uniques", "", nil)
			require.Equal(t, http.StatusOK, status)
			require.NoError(t, json.Unmarshal([]byte(body), &uniques))
			return hot, uniques
		}
		allAgree := func() bool {
			for _, n := range g.nodes {
				hot, uniques := query(n.name)
				if len(hot) != 3 || hot[0] != (cms.Item{Key: "key5", Count: 150}) || hot[1].Count != 10 || uniques["estimate"] != 40 {
					return false
				}
			}
			return true
		}
		require.Eventually(t, allAgree, 10*time.Second, 20*time.Millisecond)
		g.kill(victim)
		assert.True(t, allAgree())
		g.restart(victim)
		require.Eventually(t, allAgree, 10*time.Second, 20*time.Millisecond)
	})
}

func TestUsageRejectsInvalidUpdates(t *testing.T) {
	u, other := newUsage("a"), newUsage("b")
	other.add("key", "client")
	good, err := other.newerThan(nil)
	require.NoError(t, err)
	stride := testkit.Size(t, 7, 1)
	for n := 0; n < len(good); n += stride {
		assert.Error(t, u.mergeUpdate(good[:len(good)-1-n/2]))
		bad := slices.Clone(good)
		bad[n] ^= 1
		if err := u.mergeUpdate(bad); err == nil { // only the boot ID has no checksum
			assert.LessOrEqual(t, n, 1+len(other.id))
		}
	}
	small, err := cms.NewTopK(hotKeys/2, cms.WithCounters(hotCounters))
	require.NoError(t, err)
	encoded, err := small.MarshalBinary()
	require.NoError(t, err)
	encoded, err = other.clients.AppendBinary(storage.AppendBytes(nil, encoded))
	require.NoError(t, err)
	assert.ErrorContains(t, u.mergeUpdate(storage.AppendBytes(storage.AppendBytes(nil, "c"), encoded)), `counts of "c"`)
	require.NoError(t, u.mergeUpdate(good))
	hot, _, err := sum(u.counts())
	require.NoError(t, err)
	assert.NotZero(t, hot.CountString("key"))
}
