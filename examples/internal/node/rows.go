package node

// This file uses package merkle to index all of a node's copies in a single tree, which can be
// compared over any range of the ring.

import (
	"slices"
	"sync"

	"github.com/distkit/distkit"
	"github.com/distkit/distkit/merkle"
)

// rows indexes the local copies by ring position. It holds the Merkle tree that repairs compare,
// and maps each position back to its keys. The index is kept only in memory and is rebuilt at
// startup.
type rows struct {
	mu   sync.Mutex
	tree *merkle.Tree
	keys map[uint64][]string
}

func newRows() *rows { return &rows{tree: must(merkle.NewTree()), keys: map[uint64][]string{}} }

// put indexes the local copy of key. Equal copies must serialize to the same bytes.
func (r *rows) put(key string, value []byte) {
	at := distkit.HashString(key)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.tree.PutString(key, value)
	if !slices.Contains(r.keys[at], key) {
		r.keys[at] = append(r.keys[at], key)
	}
}

// remove removes key from the index.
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

// snapshot returns a snapshot of the tree, which later changes do not affect.
func (r *rows) snapshot() *merkle.Tree {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.tree.Snapshot()
}

// versions returns the tree's version at each of the given ring positions, or 0 if it has no entry.
func (r *rows) versions(positions []uint64) []uint64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	versions := make([]uint64, len(positions))
	for i, at := range positions {
		versions[i], _ = r.tree.Get(at)
	}
	return versions
}

// at returns the keys at the given ring positions.
func (r *rows) at(positions ...uint64) (keys []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, at := range positions {
		keys = append(keys, r.keys[at]...)
	}
	return keys
}
