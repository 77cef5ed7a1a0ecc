package node

// This file has helpers for tests that send requests during a ring change.

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/distkit/distkit/examples/internal/wire"
	"github.com/stretchr/testify/require"
)

// settleTime is long enough for a change group to detect a failure or spread a decision, and shorter
// than any lease.
const settleTime = 10 * time.Second

// startChangeGroup starts an empty group without background repair.
//
// Each key has one owner per zone: node-1 or node-4, node-2 or node-5, and node-3. Removing node-5
// therefore moves its keys to node-2.
func startChangeGroup(t *testing.T) *group {
	s := defaultSettings
	s.RepairEvery = time.Hour
	s.Interval = 250 * time.Millisecond
	g, _ := startGroup(t, s)
	g.awaitCaughtUp()
	time.Sleep(6 * time.Second) // a node refutes its removal during its first rounds
	return g
}

// keysOf returns 20 unused keys that all the named nodes own.
func (g *group) keysOf(names ...string) (keys []string) {
	for i := 0; len(keys) < 20; i++ {
		key := fmt.Sprint("new-", i)
		if !slices.ContainsFunc(names, func(name string) bool { return !g.nodes[name].ownsKey(key) }) {
			keys = append(keys, key)
		}
	}
	return keys
}

// sloppy sends a default request to one node, and returns the status.
func (g *group) sloppy(method, at, key string) int {
	status, _ := g.do(method, "http://"+g.addr(at)+keyPath+key, "", strings.NewReader("value"))
	return status
}

func (g *group) strict(method, at, key string) int { return g.sloppy(method, at, key+"?strict=1") }

// count sends a strict request for each key, and returns the number that get the given status.
func (g *group) count(status int, method, at string, keys []string) (count int) {
	for _, key := range keys {
		if g.strict(method, at, key) == status {
			count++
		}
	}
	return count
}

// acknowledged returns how many strict writes of the keys succeed.
func (g *group) acknowledged(at string, keys []string) int {
	return g.count(http.StatusNoContent, "PUT", at, keys)
}

// missed returns how many strict reads of the keys succeed without finding a value.
func (g *group) missed(at string, keys []string) int {
	return g.count(http.StatusNotFound, "GET", at, keys)
}

// dropPuts fails all writes, hints and read repairs that are sent to the named nodes.
func (g *group) dropPuts(names ...string) { g.noPuts.Store(&names) }

// partition separates the named nodes from the others, and waits until the others have noticed. With no
// names, it heals the network.
func (g *group) partition(names ...string) {
	g.setLinks(func(from, to string, _ *http.Request) error {
		if slices.Contains(names, from) != slices.Contains(names, to) {
			return wire.ErrUnsent
		}
		return nil
	})
	time.Sleep(settleTime)

	// Detection takes a multiple of the mean gap between heartbeats. A group that has just started
	// has seen only a gap or two, so one late heartbeat can make it take longer than settleTime.
	noticed := func() bool {
		for from, n := range g.nodes {
			if !slices.Contains(names, from) && slices.ContainsFunc(names, n.members.Up) {
				return false
			}
		}
		return true
	}
	require.Eventually(g.t, noticed, 2*time.Minute, 50*time.Millisecond)
}

// killAndAwait kills nodes, and waits until the others have noticed.
func (g *group) killAndAwait(names ...string) {
	for _, name := range names {
		g.kill(name)
	}
	require.Eventually(g.t, g.livenessConverged, time.Minute, 50*time.Millisecond)
}

// prepareRemoval runs steps 1 and 2 of removing node-5 on the given nodes, with node-1 coordinating.
func (g *group) prepareRemoval(nodes ...string) error {
	one := g.nodes["node-1"]
	before := one.members.Ring()
	_, err := one.prepare(g.t.Context(), nodes, before, must(before.Remove("node-5")))
	return err
}
