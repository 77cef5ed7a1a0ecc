package repocheck

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/distkit/distkit/bloom"
	"github.com/distkit/distkit/cms"
	"github.com/distkit/distkit/hll"
	"github.com/distkit/distkit/lru"
	"github.com/distkit/distkit/merkle"
	"github.com/distkit/distkit/merkle/blob"
	"github.com/distkit/distkit/quorum"
	"github.com/distkit/distkit/quorum/gossip"
	"github.com/distkit/distkit/quorum/hints"
	"github.com/distkit/distkit/quorum/httpquorum"
	"github.com/distkit/distkit/ratelimit"
	"github.com/distkit/distkit/ring"
	"github.com/distkit/distkit/vclock"
	"github.com/distkit/distkit/vclock/hlc"
	"github.com/distkit/distkit/vclock/shiviz"
	"github.com/stretchr/testify/assert"
)

// zeroValues has an entry for each type that has a constructor. As with a nil map, queries on the
// zero value must work and changes must panic. The panic message must be a single line that names
// the constructor.
var zeroValues = map[string]struct {
	queries func(t *testing.T)
	change  func()
}{
	"bloom.Filter": {
		queries: func(t *testing.T) {
			var f bloom.Filter
			assert.False(t, f.ContainsString("a"))
			assert.False(t, f.Contains(nil))
			assert.False(t, f.ContainsHash(1))
			assert.Zero(t, f.Bits())
			assert.Zero(t, f.EstimatedCount())
			assert.Zero(t, f.EstimatedFPR())
		},
		change: func() { new(bloom.Filter).AddString("a") },
	},
	"bloom.Classic": {
		queries: func(t *testing.T) {
			var f bloom.Classic
			assert.False(t, f.ContainsString("a"))
			assert.Zero(t, f.K())
			assert.Zero(t, f.Bits())
			assert.Zero(t, f.EstimatedCount())
		},
		change: func() { new(bloom.Classic).AddString("a") },
	},
	"bloom.Counting": {
		queries: func(t *testing.T) {
			var f bloom.Counting
			assert.False(t, f.ContainsString("a"))
			assert.False(t, f.RemoveString("a"))
			assert.Zero(t, f.CountString("a"))
		},
		change: func() { new(bloom.Counting).AddString("a") },
	},
	"bloom.Concurrent": {
		queries: func(t *testing.T) {
			var f bloom.Concurrent
			assert.False(t, f.ContainsString("a"))
			assert.Zero(t, f.Bits())
			assert.Zero(t, f.Snapshot().EstimatedCount())
		},
		change: func() { new(bloom.Concurrent).AddString("a") },
	},
	"bloom.Scalable": {
		queries: func(t *testing.T) {
			var f bloom.Scalable
			assert.False(t, f.ContainsString("a"))
			assert.Zero(t, f.Layers())
		},
		change: func() { new(bloom.Scalable).AddString("a") },
	},
	"bloom.Rotating": {
		queries: func(t *testing.T) {
			var f bloom.Rotating
			assert.False(t, f.ContainsString("a"))
			assert.False(t, f.ContainsAt(time.Unix(1, 0), []byte("a")))
		},
		change: func() { new(bloom.Rotating).AddString("a") },
	},
	"bloom.Static": {
		queries: func(t *testing.T) {
			var f bloom.Static
			assert.False(t, f.ContainsString("a"))
			assert.Zero(t, f.Bits())
		},
	},
	"cms.Sketch": {
		queries: func(t *testing.T) {
			var c cms.Sketch
			assert.Zero(t, c.CountString("a")+c.Total()+c.ErrorBound())
		},
		change: func() { new(cms.Sketch).AddString("a") },
	},
	"cms.TopK": {
		queries: func(t *testing.T) {
			var c cms.TopK
			assert.Zero(t, c.CountString("a")+c.Total())
			for range c.Items() {
				t.Error("zero value yielded an item")
			}
		},
		change: func() { new(cms.TopK).AddString("a") },
	},
	"cms.TopKWindow": {
		queries: func(t *testing.T) {
			var c cms.TopKWindow
			assert.Zero(t, c.Snapshot().Total())
		},
		change: func() { new(cms.TopKWindow).AddString("a") },
	},
	"cms.Trending": {
		queries: func(t *testing.T) {
			var c cms.Trending
			assert.Zero(t, c.ScoreString("a")+c.TotalAt(time.Unix(1, 0)))
			for range c.Items() {
				t.Error("zero value yielded an item")
			}
		},
		change: func() { new(cms.Trending).AddString("a") },
	},
	"cms.Window": {
		queries: func(t *testing.T) {
			var c cms.Window
			assert.Zero(t, c.CountString("a")+c.TotalAt(time.Unix(1, 0))+c.ErrorBound())
		},
		change: func() { new(cms.Window).AddString("a") },
	},
	"hll.Sketch": {
		queries: func(t *testing.T) {
			var h hll.Sketch
			assert.Zero(t, h.Estimate())
		},
		change: func() { new(hll.Sketch).AddString("a") },
	},
	"hll.Window": {
		queries: func(t *testing.T) {
			var h hll.Window
			assert.Zero(t, h.Estimate()+h.EstimateAt(time.Unix(1, 0))+h.Snapshot().Estimate())
		},
		change: func() { new(hll.Window).AddString("a") },
	},
	"hll.Concurrent": {
		queries: func(t *testing.T) {
			var h hll.Concurrent
			assert.Zero(t, h.Estimate()+h.Snapshot().Estimate())
			assert.Zero(t, h.SizeBytes())
		},
		change: func() { new(hll.Concurrent).AddString("a") },
	},
	"hll.ExaLogLog": {
		queries: func(t *testing.T) {
			var h hll.ExaLogLog
			assert.Zero(t, h.Estimate())
		},
		change: func() { new(hll.ExaLogLog).AddString("a") },
	},
	"merkle.Tree": {
		queries: func(t *testing.T) {
			var x merkle.Tree
			_, ok := x.Get(1)
			assert.False(t, ok)
			assert.False(t, x.DeleteString("a"))
			assert.Zero(t, x.Len())
			assert.Zero(t, x.Summary(merkle.Range{}))
			for range x.Entries(merkle.Range{}) {
				t.Error("zero value yielded an entry")
			}
			_, err := x.Initiate()
			assert.ErrorContains(t, err, "NewTree")
		},
		change: func() { new(merkle.Tree).PutString("a", nil) },
	},
	"blob.Blob": {
		queries: func(t *testing.T) {
			var b blob.Blob
			assert.Zero(t, b.Sum())
			_, err := b.Proof(0, 1)
			assert.ErrorIs(t, err, merkle.ErrRange)
			_, err = b.ProofFor(0, nil)
			assert.ErrorIs(t, err, merkle.ErrRange)
		},
		change: func() { _, _ = new(blob.Blob).Write(nil) },
	},
	"blob.Verifier": {
		queries: func(t *testing.T) {
			var v blob.Verifier
			assert.False(t, v.Done())
			assert.False(t, v.Have(0))
			assert.False(t, v.Known(0, 0))
			for range v.Missing() {
				t.Error("zero value yielded missing chunks")
			}
		},
		change: func() { _ = new(blob.Verifier).Verify(0, nil, nil) },
	},
	"ring.Ring": {
		queries: func(t *testing.T) {
			var r ring.Ring
			_, ok := r.OwnerString("a")
			assert.False(t, ok)
			assert.Equal(t, -1, r.Locate(1))
			assert.Zero(t, r.Len())
			assert.Empty(t, r.AppendOwnersString(nil, "a", 3))
			assert.Zero(t, r.Share("a", 1))
		},
		change: func() { _, _ = new(ring.Ring).Add(ring.Node{ID: "a"}) },
	},
	"ring.Table": {
		queries: func(t *testing.T) {
			var r ring.Table
			_, ok := r.OwnerString("a")
			assert.False(t, ok)
			assert.Equal(t, -1, r.Locate(1))
			assert.Zero(t, r.Len()+r.Partitions()+r.Replicas()+r.Partition(1<<63))
			assert.Zero(t, r.Version())
			assert.Empty(t, r.AppendReplicas(nil, 0))
			assert.Empty(t, r.AppendOwnersString(nil, "a", 3))
		},
		change: func() { _, _ = new(ring.Table).Rebalance(nil) },
	},
	"lru.Cache": {
		queries: func(t *testing.T) {
			var c lru.Cache[string, int]
			_, ok := c.Get("a")
			assert.False(t, ok)
			assert.False(t, c.Contains("a"))
			_, ok = c.Delete("a")
			assert.False(t, ok)
			assert.Zero(t, c.Len()+c.Cap())
			assert.Zero(t, c.Weight())
			for range c.All() {
				t.Error("zero value yielded an entry")
			}
			c.Clear()
		},
		change: func() { new(lru.Cache[string, int]).Set("a", 1) },
	},
	"lru.Concurrent": {
		queries: func(t *testing.T) {
			var c lru.Concurrent[string, int]
			_, ok := c.Get("a")
			assert.False(t, ok)
			assert.False(t, c.Contains("a"))
			_, ok = c.Delete("a")
			assert.False(t, ok)
			assert.Zero(t, c.Len()+c.Cap()+c.Snapshot().Len())
			assert.Zero(t, c.Weight())
			for range c.All() {
				t.Error("zero value yielded an entry")
			}
			c.Clear()
			assert.NoError(t, c.Close())
		},
		change: func() { new(lru.Concurrent[string, int]).Set("a", 1) },
	},
	"lru.Backed": {
		queries: func(t *testing.T) {
			var c lru.Backed[string, int]
			_, ok := c.Peek("a")
			assert.False(t, ok)
			assert.False(t, c.Invalidate("a"))
			assert.Zero(t, c.Len())
			assert.Zero(t, c.Stats())
			assert.NoError(t, c.Close(context.Background()))
		},
		change: func() { _ = new(lru.Backed[string, int]).Set(context.Background(), "a", 1) },
	},
	"lru.Grouped": {
		queries: func(t *testing.T) {
			var c lru.Grouped[string, string, int]
			assert.Zero(t, c.Stats())
			assert.NoError(t, c.Close(context.Background()))
		},
		change: func() { new(lru.Grouped[string, string, int]).Expire("a") },
	},
	"quorum.Coordinator": {
		queries: func(t *testing.T) {
			var c quorum.Coordinator
			assert.False(t, c.Strict())
			assert.Zero(t, c.Stats().Reads)
			assert.NoError(t, c.Close(t.Context()))
		},
		change: func() { _, _ = quorum.Write(context.Background(), new(quorum.Coordinator), nil, quorum.WriteOp{}) },
	},
	"gossip.Table": {
		queries: func(t *testing.T) {
			var g gossip.Table
			assert.Zero(t, g.State("a").Status)
			assert.Zero(t, g.Stats())
			for range g.Members() {
				t.Error("zero value yielded a member")
			}
		},
		change: func() { _ = new(gossip.Table).Join("a", 1, "") },
	},
	"hints.Memory": {
		queries: func(t *testing.T) {
			var h hints.Memory
			assert.Empty(t, h.Owners())
			assert.NoError(t, h.Done("a", 1))
			assert.NoError(t, h.Close())
		},
		change: func() { _ = new(hints.Memory).Put(hints.Hint{Owner: "a"}) },
	},
	"httpquorum.IndexedStore": {
		queries: func(t *testing.T) {
			var s httpquorum.IndexedStore
			value, err := s.Get(t.Context(), "a")
			assert.NoError(t, err)
			assert.Nil(t, value)
			_, ok, _ := s.Key(t.Context(), 1)
			assert.False(t, ok)
			assert.Zero(t, s.Snapshot().Len())
		},
		change: func() { _ = new(httpquorum.IndexedStore).Put(context.Background(), "a", []byte("1")) },
	},
	"hlc.Clock": {
		queries: func(t *testing.T) {
			var c hlc.Clock
			assert.Zero(t, c.Last())
		},
		change: func() { new(hlc.Clock).Now() },
	},
	"ratelimit.Limiter": {
		queries: func(t *testing.T) {
			var l ratelimit.Limiter
			assert.Zero(t, l.Peek())
			assert.Zero(t, l.Limit())
		},
		change: func() { new(ratelimit.Limiter).Allow() },
	},
	"ratelimit.Keyed": {
		queries: func(t *testing.T) {
			var k ratelimit.Keyed
			assert.Zero(t, k.Len())
			assert.Zero(t, k.Stats())
			assert.Empty(t, k.Limits())
			assert.Zero(t, k.KeyString("a").Peek())
		},
		change: func() { new(ratelimit.Keyed).AllowString("a") },
	},
	"ratelimit.Multi": {
		queries: func(t *testing.T) {
			var m ratelimit.Multi
			assert.Zero(t, m.Peek())
			assert.Empty(t, m.Limits())
		},
		change: func() { new(ratelimit.Multi).Allow() },
	},
	"ratelimit.SlidingLog": {
		queries: func(t *testing.T) {
			var l ratelimit.SlidingLog
			assert.Zero(t, l.Peek())
			assert.Zero(t, l.Limit())
		},
		change: func() { new(ratelimit.SlidingLog).Allow() },
	},
	"ratelimit.Tiered": {
		queries: func(t *testing.T) {
			var l ratelimit.Tiered
			assert.Zero(t, l.Peek())
		},
		change: func() { new(ratelimit.Tiered).Allow() },
	},
	"ratelimit.Queue": {
		queries: func(t *testing.T) {
			var q ratelimit.Queue
			assert.Zero(t, q.Len())
		},
		change: func() { _ = new(ratelimit.Queue).Wait(context.Background()) },
	},
	"shiviz.Process": {
		queries: func(t *testing.T) {
			var p shiviz.Process
			assert.Zero(t, p.Clock())
			assert.Zero(t, p.ID())
		},
		change: func() { new(shiviz.Process).Local() },
	},
	"vclock.Causal": {
		queries: func(t *testing.T) {
			var c vclock.Causal[int]
			assert.Zero(t, c.Len())
			assert.Zero(t, c.Clock())
		},
		change: func() { new(vclock.Causal[int]).Send() },
	},
}

func TestZeroValues(t *testing.T) {
	for name, z := range zeroValues {
		t.Run(name, func(t *testing.T) {
			z.queries(t)
			if z.change == nil { // immutable
				return
			}
			defer func() {
				msg := fmt.Sprint(recover())
				pkg, _, _ := strings.Cut(name, ".")
				assert.Regexp(t, "New|Open", msg)
				assert.True(t, strings.HasPrefix(msg, pkg+": "), msg)
				assert.NotContains(t, msg, "\n")
			}()
			z.change()
		})
	}
}
