package node

import (
	"context"
	"net/http"
	"slices"

	"github.com/distkit/distkit/cms"
	"github.com/distkit/distkit/examples/internal/storage"
	"github.com/distkit/distkit/examples/internal/wire"
	"github.com/distkit/distkit/hll"
	"github.com/distkit/distkit/merkle"
)

// This file has accessors for the program that hosts the node. Clients use the HTTP API instead.

// Name returns the node's name.
func (n *Node) Name() string { return n.name }

// ServeHTTP serves the public API and calls from other nodes.
func (n *Node) ServeHTTP(w http.ResponseWriter, r *http.Request) { n.handler.ServeHTTP(w, r) }

// Life returns a context that is canceled when the node stops.
func (n *Node) Life() context.Context { return n.life }

// Members returns the node's view of the cluster.
func (n *Node) Members() Members { return n.members }

// Engine returns the engine that stores the node's keys.
func (n *Node) Engine() storage.Engine { return n.engine }

// Tree returns a snapshot of the Merkle tree of the node's copies.
func (n *Node) Tree() *merkle.Tree { return n.rows.snapshot() }

// Copy returns the local copy of key, which is empty if the node does not have the key.
func (n *Node) Copy(key string) (Versions, error) { return n.load(key) }

// Hints returns the number of hints that the node holds for other nodes.
func (n *Node) Hints() int { return n.hints.log.Stats().Hints }

// HintedKeys returns the keys for which the node holds hints. It reads all hints from disk.
func (n *Node) HintedKeys() []string { return n.hints.keys(n.hints.log.Owners()...) }

// Usage returns cluster-wide sketches of the hot keys and distinct clients, based on the counts
// that this node has received so far.
func (n *Node) Usage() (*cms.TopK, *hll.Sketch, error) { return sum(n.usage.counts()) }

// Repairs returns the repair statistics since the node started.
func (n *Node) Repairs() wire.RepairStats {
	r := &n.repairs
	return wire.RepairStats{
		Sessions:  r.sessions.Load(),
		Failed:    r.failed.Load(),
		HashBytes: r.hashBytes.Load(),
		Copies:    r.copies.Load(),
		CopyBytes: r.copyBytes.Load(),
	}
}

// State returns the node's state, as served at /v1/state.
func (n *Node) State() wire.State {
	epochs := n.purgeEpochs.get()
	s := wire.State{
		Node:      n.name,
		Ring:      wire.FingerprintName(n.members.Ring()),
		Up:        append(n.upOthers(), n.name),
		Keys:      n.rows.snapshot().Len(),
		Hints:     n.Hints(),
		Repairs:   n.Repairs(),
		Epoch:     epochs.committed,
		Stale:     epochs.stale() || !n.isRefilled(),
		Refilling: n.startedEmpty && !n.isRefilled(),
		Change:    n.changeState(),
	}
	slices.Sort(s.Up)
	return s
}
