package node

// Shows distkit/merkle: one tree has all copies of a node, and serves every range of the
// ring.

import (
	"slices"
	"sync"

	"github.com/distkit/distkit"
	"github.com/distkit/distkit/merkle"
)

// rows is the index of a node's copies by their position on the ring. It has a Merkle tree,
// which is compared with the trees of other nodes, and the keys at each position. It is only in
// memory, and is filled when the node starts.
type rows struct {
	mu   sync.Mutex
	tree *merkle.Tree
	keys map[uint64][]string
}

func newRows() *rows { return &rows{tree: must(merkle.NewTree()), keys: map[uint64][]string{}} }

// put indexes the local replica of key. Equal replicas must serialize to the same bytes.
func (r *rows) put(key string, value []byte) {
	at := distkit.HashString(key)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.tree.PutString(key, value)
	if !slices.Contains(r.keys[at], key) {
		r.keys[at] = append(r.keys[at], key)
	}
}

// remove removes key.
func (r *rows) remove(key string) {
	at := distkit.HashString(key)
	r.mu.Lock()
	defer r.mu.Unlock()
	rest := slices.DeleteFunc(r.keys[at], func(k string) bool { return k == key })
	if len(rest) > 0 {
		r.keys[at] = rest
		return
	}
	delete(r.keys, at)
	r.tree.DeleteHash(at)
}

// snapshot returns a copy of the tree, which stays the same while rows change.
func (r *rows) snapshot() *merkle.Tree {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.tree.Snapshot()
}

// at returns the keys at these positions of the ring.
func (r *rows) at(positions ...uint64) (keys []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, at := range positions {
		keys = append(keys, r.keys[at]...)
	}
	return keys
}
