package compat

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/distkit/distkit"
	"github.com/distkit/distkit/cms"
	"github.com/distkit/distkit/lru"
	"github.com/distkit/distkit/merkle/smt"
	"github.com/distkit/distkit/merkle/tlog"
	"github.com/distkit/distkit/quorum/gossip"
	"github.com/distkit/distkit/quorum/hints"
	"github.com/distkit/distkit/ring"
	"github.com/stretchr/testify/require"
)

// This file covers the stored formats and messages added in release 05be7ea.
func init() {
	laterSubjects = append(laterSubjects, func() []subject {
		return []subject{
			storedMap("merkle/stored-map", 400), storedMap("merkle/stored-map-of-one-key", 1), publishedLog(),
			namedCluster(), droppedHints(), backedCache(),
			value("ring/ring-envoy-sizes", func() *ring.Ring {
				return must(ring.New(weightedNodes, ring.WithEnvoyRing(64, 256)))
			}, func() *ring.Ring { return must(ring.New(nil, ring.WithEnvoyRing(64, 256))) }, queryRing).encoded(),
			value("cms/sharded", func() *cms.Sketch {
				s := must(cms.NewSharded(0.1, 0.1))
				for i := range 30 {
					s.AddStringN(key(i), uint64(i))
				}
				return s.Snapshot()
			}, zero, querySketch).encoded(),
		}
	})
	laterGroups["ring/envoy-sizes"] = func(out *queryResults) {
		for _, n := range []int{3, 40, 200} {
			queryRingValues(out, must(ring.New(members(n, []string{""}, 1, 2, 5), ring.WithEnvoyRing(1024, 4096))))
		}
	}
	laterGroups["hash/integers"] = func(out *queryResults) {
		r := must(ring.New(plainNodes))
		for _, id := range []uint64{0, 1, 42, 1 << 40, 1<<64 - 1} {
			out.add(fmt.Sprint(id), distkit.HashInteger(id), secret.HashInteger(id), r.AppendOwnersInteger(nil, id, 3))
		}
	}
	named := func(part func() error, also ...string) func() error {
		return func() error {
			tableOptions = []gossip.Option{gossip.WithCluster("east", also...)}
			return part()
		}
	}
	laterParts["gossip-first-naming"], laterParts["gossip-second-naming"] = named(runInitiator, ""), named(runResponder, "")
	laterParts["gossip-first-named"], laterParts["gossip-second-named"] = named(runInitiator), named(runResponder)
}

// storedMap returns the subject for the pages of a stored sparse Merkle tree after two flushes.
func storedMap(name string, keys int) subject {
	return subject{
		name: name,
		write: func(t *testing.T) []byte {
			pages := files{}
			m := must(smt.OpenStored(pages.read))
			for i := range keys + 20 {
				require.NoError(t, m.Set([]byte(key(i)), []byte("value")))
			}
			require.NoError(t, m.Flush(pages.read, pages.write))
			for i := keys; i < keys+20; i++ {
				must(m.Delete([]byte(key(i))))
			}
			require.NoError(t, m.Flush(pages.read, pages.write))
			return pages.encoded(t)
		},
		query: func(t *testing.T, encoded []byte, out *queryResults) {
			pages := untar(t, encoded)
			m := must(smt.OpenStored(pages.read))
			out.add("length and root", m.Len(), m.Root())
			present := 0
			for i := range keys + 20 {
				k := []byte(key(i))
				if proof := must(m.Prove(k)); proof.VerifyPresent(m.Root(), k, []byte("value")) == nil {
					present++
				} else {
					require.NoError(t, proof.VerifyAbsent(m.Root(), k))
				}
			}
			out.add("proved present", present)
			require.NoError(t, m.Set([]byte("new"), nil))
			require.NoError(t, m.Flush(pages.read, pages.write))
			out.add("root after a change", must(smt.OpenStored(pages.read)).Root())
		},
	}
}

// publishedLog returns the subject for a transparency log's tiles and checkpoint.
func publishedLog() subject {
	grow := func(t *testing.T, log *tlog.Appender, published files, n int) {
		for range n {
			must(log.Append([]byte(key(int(log.Size())))))
		}
		require.NoError(t, log.Flush(published.write))
	}
	return subject{
		name: "merkle/published-log",
		write: func(t *testing.T) []byte {
			log, published := new(tlog.Appender), files{}
			grow(t, log, published, 10)
			grow(t, log, published, 260)
			published["checkpoint"] = must(tlog.Checkpoint{Origin: "example.com/log", Size: log.Size(), Root: log.Root()}.MarshalText())
			return published.encoded(t)
		},
		query: func(t *testing.T, encoded []byte, out *queryResults) {
			published := untar(t, encoded)
			var head tlog.Checkpoint
			require.NoError(t, head.UnmarshalText(published["checkpoint"]))
			out.add("checkpoint", head.Origin, head.Size, head.Root)
			out.add("files", slices.Sorted(maps.Keys(published)))
			tiles := must(tlog.OpenTiles(head.Size, head.Root, published.read))
			out.add("entries", string(must(tiles.Entry(0))), string(must(tiles.Entry(269))))
			out.add("inclusion", must(tiles.Inclusion(9, head.Size)))
			out.add("consistency", must(tiles.Consistency(10, head.Size)))
			log := must(tlog.OpenAppender(head.Size, head.Root, published.read))
			grow(t, log, published, 3)
			out.add("root after three more", must(tlog.OpenTiles(log.Size(), log.Root(), published.read)).Root())
		},
	}
}

// namedCluster returns the subject for the table and messages of a node in a named cluster. One
// member has left and been forgotten, and another has been removed.
func namedCluster() subject {
	table := func(self string) *gossip.Table {
		return must(gossip.New(self, gossip.WithCluster("east"), gossip.WithForget(time.Minute)))
	}
	return subject{
		name: "quorum/gossip-named",
		write: func(t *testing.T) []byte {
			g := table("a")
			for _, name := range []string{"a", "b", "gone", "removed"} {
				require.NoError(t, g.Join(name, 1, "zone"))
			}
			require.NoError(t, g.Leave("gone"))
			require.NoError(t, g.Remove("removed"))
			for range 100 {
				g.Tick()
				time.Sleep(time.Second)
			}
			return files{
				"table": must(g.MarshalBinary()), "digest": g.AppendDigest(nil),
				"delta": must(g.AppendDelta(nil, table("b").AppendDigest(nil))),
			}.encoded(t)
		},
		query: func(t *testing.T, encoded []byte, out *queryResults) {
			sent := untar(t, encoded)
			decoded, receiver := table("a"), table("b")
			require.NoError(t, decoded.UnmarshalBinary(sent["table"]))
			require.NoError(t, receiver.ApplyAt(start, sent["delta"]))
			for _, g := range []*gossip.Table{decoded, receiver} {
				queryGossip(out, g)
				out.add("the removed node may join", g.Join("removed", 1, "") == nil)
				must(g.AppendDelta(nil, sent["digest"]))
			}
			_, err := must(gossip.New("c")).AppendDelta(nil, sent["digest"])
			require.ErrorIs(t, err, gossip.ErrIncompatible, "an unnamed cluster must reject the digest")
		},
	}
}

// droppedHints returns the subject for a hint log in which one owner's hints were dropped.
func droppedHints() subject {
	return subject{
		name: "quorum/hints-dropped",
		write: func(t *testing.T) []byte {
			dir := t.TempDir()
			l := must(hints.Open(dir, hints.WithSync(-1)))
			for i := range 9 {
				require.NoError(t, l.Put(hints.Hint{Owner: key(i % 3), Key: key(i), Value: []byte("value")}))
			}
			must(l.Drop(key(1)))
			require.NoError(t, l.Put(hints.Hint{Owner: key(1), Key: "after the drop"}))
			require.NoError(t, l.Close())
			return pack(t, dir)
		},
		query: func(t *testing.T, encoded []byte, out *queryResults) {
			l := must(hints.Open(unpack(t, encoded), hints.WithSync(-1)))
			for _, owner := range l.Owners() {
				for h := range l.Pending(owner) {
					out.add("hint", h.ID, h.Owner, h.Key, string(h.Value))
				}
			}
			out.add("held and damaged", l.Stats().Hints, l.Stats().Damaged)
			require.NoError(t, l.Close())
		},
	}
}

// backedCache returns the subject for an lru.Backed with entries of different ages.
func backedCache() subject {
	cache := func() *lru.Backed[string, int] {
		length := lru.ReadOnly(func(_ context.Context, k string) (int, error) { return len(k), nil })
		return must(lru.NewBacked(10, length, lru.Backing[string]{}, lru.WithTTL(time.Hour), lru.WithPolicy(lru.LRU), lru.WithShards(1)))
	}
	return subject{
		name: "lru/backed",
		write: func(t *testing.T) []byte {
			c := cache()
			for _, k := range []string{"a", "bb", "größe"} {
				must(c.Get(t.Context(), k))
				time.Sleep(10 * time.Minute)
			}
			var encoded bytes.Buffer
			must(c.WriteTo(&encoded))
			require.NoError(t, c.Close(t.Context()))
			return encoded.Bytes()
		},
		query: func(t *testing.T, encoded []byte, out *queryResults) {
			c := cache()
			must(c.ReadFrom(bytes.NewReader(encoded)))
			for _, k := range []string{"a", "bb", "größe", "none"} {
				v, ok := c.Peek(k)
				left, _ := c.TTL(k)
				out.add(k, ok, v, left)
			}
			require.NoError(t, c.Close(t.Context()))
		},
	}
}
