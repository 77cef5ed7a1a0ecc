package main

import (
	"strings"
	"testing"

	"github.com/distkit/distkit/examples/internal/node"
	"github.com/distkit/distkit/vclock"
	"github.com/distkit/distkit/vclock/shiviz"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestCheckFindsViolations(t *testing.T) {
	var empty vclock.Clock
	one, dot1 := node.Versions{}.Put(empty, vclock.ResumeActor("a"), []byte("1"))
	two, dot2 := one.Put(one.Context(), vclock.ResumeActor("a"), []byte("2"))  // overwrites 1
	side, dot3 := one.Put(empty, vclock.ResumeActor("b"), []byte("3"))         // concurrent with 1
	next, dot5 := one.Put(one.Context(), vclock.ResumeActor("e"), []byte("5")) // overwrites 1 from a different actor
	unseen, dot4 := node.Versions{}.Put(empty, vclock.ResumeActor("c"), []byte("4"))
	truncated, _ := node.Versions{}.Put(empty, vclock.ResumeActor("a"), nil) // has the same dot as 1

	for _, c := range []struct {
		name   string
		writes func(h *history)
		copies Replicas
		want   []string
	}{
		{"no violation", func(h *history) {
			h.add("k", empty, true, dot1, 0)
			h.add("k", one.Context(), true, dot2, 0)
		}, Replicas{"x": two, "y": two}, nil},
		{"overwritten write pruned from the context", func(h *history) {
			h.add("k", empty, true, dot1, 0)
			h.add("k", one.Context(), true, dot5, 0)
		}, Replicas{"x": next.Without("a")}, nil},
		{"concurrent writes", func(h *history) {
			h.add("k", empty, true, dot1, 0)
			h.add("k", empty, true, dot3, 0)
		}, Replicas{"x": side, "y": side}, nil},
		{"deleted value", func(h *history) {
			h.add("k", empty, true, dot1, 0)
			h.add("k", one.Context(), true, vclock.Dot{}, 0)
		}, Replicas{"x": one.Discard(one.Context())}, nil},
		{"acknowledged write missing from the context", func(h *history) {
			h.add("k", empty, true, dot1, 0)
			h.add("k", empty, true, dot4, 0)
		}, Replicas{"x": one, "y": one}, []string{"I1"}},
		{"no node has the key", func(h *history) { h.add("k", empty, true, dot1, 0) }, nil, []string{"I1"}},
		{"value lost without being overwritten", func(h *history) {
			h.add("k", empty, true, dot1, 0)
		}, Replicas{"x": one.Discard(one.Context())}, []string{"I1"}},
		{"value corrupted on one replica", func(h *history) {
			h.addValue("k", dot1, []byte("1"))
			h.add("k", empty, true, dot1, 0)
		}, Replicas{"x": one, "y": truncated, "z": one}, []string{"I1"}},
		{"replicas differ", func(h *history) {
			h.add("k", empty, true, dot1, 0)
		}, Replicas{"x": one, "y": one.Merge(unseen)}, []string{"I2"}},
		{"deleted value resurrected", func(h *history) {
			h.add("k", empty, true, dot1, 0)
			h.add("k", one.Context(), true, vclock.Dot{}, 0)
		}, Replicas{"x": one}, []string{"I3"}},
		{"value that no client wrote", func(h *history) {
			h.add("k", empty, true, dot1, 0)
		}, Replicas{"x": one.Merge(unseen)}, []string{"I3"}},
		{"unacknowledged write was stored", func(h *history) {
			h.add("k", empty, true, dot1, 1)
		}, Replicas{"x": one.Merge(unseen)}, nil},
		{"unacknowledged write replaced a value", func(h *history) {
			h.add("k", empty, true, dot1, 0)
			h.add("k", one.Context(), false, vclock.Dot{}, 1)
		}, Replicas{"x": two}, nil},
	} {
		h := newHistory()
		c.writes(h)
		all := map[string]Replicas{}
		if c.copies != nil {
			all["k"] = c.copies
		}
		var got []string
		for _, v := range h.check(all) {
			got = append(got, v.Invariant)
			require.Contains(t, v.String(), `key "k"`)
		}
		if len(c.copies) > 0 && c.want != nil && c.want[0] == "I2" {
			require.Contains(t, got, "I2", c.name) // other violations depend on which replica is examined first
			continue
		}
		assert.Equal(t, c.want, got, c.name)
	}
}

// The key history printed with a violation must be a valid ShiViz log.
func TestHistoryShiVizFormat(t *testing.T) {
	var empty vclock.Clock
	one, dot1 := node.Versions{}.Put(empty, vclock.ResumeActor("a"), []byte("1"))
	two, dot2 := one.Put(one.Context(), vclock.ResumeActor("b"), []byte("2"))
	h := newHistory()
	h.add("k", empty, true, dot1, 1)
	h.add("k", one.Context(), true, dot2, 0)
	h.add("k", two.Context(), true, vclock.Dot{}, 0)
	assert.Equal(t, `; its writes, as https://bestchai.bitbucket.io/shiviz/ reads them:
a {"a":1}
put
b {"a":1,"b":1}
put
# a delete having seen {"a":1, "b":1}
# a write of unknown outcome having seen {}`, h.keys["k"].String())
	_, log, _ := strings.Cut(h.keys["k"].String(), "\n")
	log, _, _ = strings.Cut(log, "#")
	events := 0
	for event, err := range shiviz.Parse(strings.NewReader(log)) {
		require.NoError(t, err)
		assert.Equal(t, "put", event.Text)
		events++
	}
	assert.Equal(t, 2, events)
}
