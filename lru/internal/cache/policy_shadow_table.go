package cache

import "math/rand/v2"

// shadowTable stores a shadowCache's nodes, and finds them by hash with separate chaining.
//
// Node indexes have 16 bits. That is just enough, because a shadow cache grows beyond a few thousand
// entries only at maxShift, where the sample consists of maxShadowNodes hashes. It leaves no index to
// represent "none", so every chain ends at chainEnd, a node that holds an entry like any other.
type shadowTable struct {
	nodes      []shadowNode
	buckets    []uint16 // the first node of each chain
	multiplier uint32   // random and odd, so that keys cannot be chosen to share a bucket
	free       uint16   // the first unused node, if there is one
}

type shadowNode struct {
	hash         uint32
	next         uint16 // the next node in the chain, or the next unused node
	older, newer uint16 // the neighbors in a circular list
	list         uint8  // recent, main, protected or noList
	deleted      bool   // the key was deleted after its last access; see adaptive.forget
}

const (
	maxShadowNodes = 1 << (32 - maxShift)
	_              = uint16(maxShadowNodes - 1) // every node index must fit

	chainEnd       = 0
	noList         = pinned // marks an unused node; shadow caches have no pinned entries
	bucketsPerNode = 8      // most buckets are empty, which makes a lookup's branches predictable
)

func newShadowTable() shadowTable {
	t := shadowTable{multiplier: rand.Uint32() | 1}
	t.grow(1)
	return t
}

// grow extends the table to n nodes. All existing nodes must be in use.
func (t *shadowTable) grow(n int) {
	used := len(t.nodes)
	t.nodes = append(make([]shadowNode, 0, n), t.nodes...)[:n]
	t.buckets = make([]uint16, bucketsPerNode*n)
	for i := range used {
		t.addToIndex(uint16(i))
	}
	for i := used; i < n; i++ {
		t.freeNode(uint16(i))
	}
}

// takeNode returns an unused node, which must exist.
func (t *shadowTable) takeNode() uint16 {
	i := t.free
	t.free = t.nodes[i].next
	return i
}

func (t *shadowTable) freeNode(i uint16) {
	t.nodes[i] = shadowNode{next: t.free, list: noList}
	t.free = i
}

// all yields each entry's node and hash. The caller may remove entries.
func (t *shadowTable) all(yield func(i uint16, hash uint32) bool) {
	for i, n := range t.nodes {
		if n.list != noList && !yield(uint16(i), n.hash) {
			return
		}
	}
}

func (t *shadowTable) bucket(hash uint32) *uint16 {
	return &t.buckets[uint64(hash*t.multiplier)*uint64(len(t.buckets))>>32]
}

// find returns the node that holds a hash, if there is one.
func (t *shadowTable) find(hash uint32) (i uint16, ok bool) {
	for i = *t.bucket(hash); i != chainEnd; i = t.nodes[i].next {
		if t.nodes[i].hash == hash {
			return i, true
		}
	}
	n := &t.nodes[chainEnd]
	return chainEnd, n.hash == hash && n.list != noList
}

func (t *shadowTable) addToIndex(i uint16) {
	if i == chainEnd {
		return
	}
	n := &t.nodes[i]
	first := t.bucket(n.hash)
	n.next = *first
	*first = i
}

func (t *shadowTable) removeFromIndex(i uint16) {
	if i == chainEnd {
		return
	}
	n := &t.nodes[i]
	at := t.bucket(n.hash)
	for *at != i {
		at = &t.nodes[*at].next
	}
	*at = n.next
}
