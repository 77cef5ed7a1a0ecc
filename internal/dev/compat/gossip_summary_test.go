package compat

import (
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"github.com/distkit/distkit/quorum/gossip"
	"github.com/stretchr/testify/require"
)

// syncedTables returns the identical tables of members a and b. They also list a member that has
// never sent a heartbeat, and one that has left.
func syncedTables(t *testing.T, opts []gossip.Option) (a, b *gossip.Table) {
	a, b = must(gossip.New("a", opts...)), must(gossip.New("b", opts...))
	for _, table := range []*gossip.Table{a, b} {
		require.NoError(t, table.SetAddress("http://"+table.Name()+":8080/gossip"))
		require.NoError(t, table.SetMeta("größe "+table.Name()))
		require.NoError(t, table.Join(table.Name(), 2.5, "zone "+table.Name()))
		table.TickAt(start)
	}
	require.NoError(t, a.Join("silent", 1, ""))
	require.NoError(t, a.Join("gone", 1, ""))
	require.NoError(t, a.Leave("gone"))
	require.NoError(t, b.ApplyAt(start, must(a.AppendDelta(nil, b.AppendDigest(nil)))))
	require.NoError(t, a.ApplyAt(start, must(b.AppendDelta(nil, a.AppendDigest(nil)))))
	return a, b
}

// gossipSummary returns the subject for the summary of a table that is three heartbeats ahead of
// its peer's.
func gossipSummary(name string, opts ...gossip.Option) subject {
	return subject{
		name: name,
		write: func(t *testing.T) []byte {
			sender, _ := syncedTables(t, opts)
			for i := range 3 {
				sender.TickAt(start.Add(time.Duration(i+1) * time.Second))
			}
			return sender.AppendSummary(nil)
		},
		query: func(t *testing.T, encoded []byte, out *queryResults) {
			_, receiver := syncedTables(t, opts)
			out.add("heartbeat before", receiver.State("a").Heartbeat)
			delta, ok, err := receiver.ExpandSummary(nil, encoded)
			require.NoError(t, err)
			require.NoError(t, receiver.ApplyAt(start, delta))
			out.add("matches", ok)
			out.add("heartbeat after", receiver.State("a").Heartbeat)

			require.NoError(t, receiver.SetMeta("changed"))
			_, ok, err = receiver.ExpandSummary(nil, encoded)
			require.NoError(t, err)
			out.add("matches a changed table", ok)
		},
	}
}

// visitSeedWithSummaries is like visitSeed, but stays until the seed has sent five summary requests
// in a row. A summary that either side cannot expand is followed by a full exchange, so such a
// streak shows that the two versions understand each other's summaries.
func visitSeedWithSummaries() error {
	var streak atomic.Int64
	onGossipRequest = func(r *http.Request) {
		if r.Header.Get("Gossip-Summary") == "" {
			streak.Store(0)
			return
		}
		streak.Add(1)
	}
	readyToLeave = func() bool { return streak.Load() >= 5 }
	return visitSeed()
}
