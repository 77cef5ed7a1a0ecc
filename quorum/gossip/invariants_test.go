//go:build invariants

package gossip

import (
	"testing"
	"time"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/stretchr/testify/require"
)

func TestInvariantsDetectCorruption(t *testing.T) {
	now := time.UnixMilli(1e12)
	other, err := New("o")
	require.NoError(t, err)
	delta, err := other.AppendDelta(nil, new(Table).AppendDigest(nil))
	require.NoError(t, err)
	for want, corrupt := range map[string]func(tab *Table, b *node){
		`want "a" and at most 1`:                func(tab *Table, _ *node) { tab.maxNodes = 1 },
		`"c" is stored as "b"`:                  func(_ *Table, b *node) { b.name = "c" },
		"forgotten nodes, but 1 names":          func(tab *Table, _ *node) { tab.departureOrder.PushBack("c") },
		`"b" has both an entry and a tombstone`: func(tab *Table, b *node) { tab.addTombstone("b", b.admin) },
		"does not point to its place": func(tab *Table, b *node) {
			tab.addTombstone("c", b.admin)
			tab.departed["c"] = tombstone{Admin: b.admin}
		},
		"impossible membership":             func(_ *Table, b *node) { b.admin.Weight = -1 },
		"when the status is Unknown":        func(_ *Table, b *node) { b.admin.Status = Unknown },
		"heartbeats without an incarnation": func(_ *Table, b *node) { b.version = version{0, 3} },
		"suspicion has 0 observers":         func(_ *Table, b *node) { b.suspicion.since = now },
		"heartbeat gaps add up to 0":        func(_ *Table, b *node) { b.detector.sum = 3 },
		"heartbeat gaps, the oldest a":      func(_ *Table, b *node) { b.detector.next = 3 },
	} {
		for name, change := range map[string]func(tab *Table){
			"join":  func(tab *Table) { _ = tab.Join("a", 2, "") },
			"tick":  func(tab *Table) { tab.TickAt(now) },
			"apply": func(tab *Table) { _ = tab.ApplyAt(now, delta) },
		} {
			t.Run(want+"/"+name, func(t *testing.T) {
				tab, err := New("a")
				require.NoError(t, err)
				require.NoError(t, tab.Join("b", 1, "z"))
				corrupt(tab, tab.nodes["b"])
				testkit.BreaksInvariant(t, want, func() { change(tab) })
			})
		}
	}
}
