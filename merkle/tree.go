package merkle

import (
	"errors"
	"iter"
	"sync/atomic"

	"github.com/distkit/distkit/internal/invariants"
	"github.com/distkit/distkit/internal/nocopy"
	"github.com/distkit/distkit/internal/options"
	"github.com/distkit/distkit/merkle/internal/riblt"
)

// Tree indexes the rows of a replica by their positions on the ring, so that replicas can
// find their differences. An entry is a position and a version of 64 bits each, and takes
// 27 bytes of memory. The package comment explains positions. Each position has one
// version, so two keys with the same position share it. Among a hundred million keys, this
// happens to one pair with a probability of 3e-4. Without a secret, an attacker can also
// choose such keys.
//
// Fill a Tree from the rows when the replica starts. Or store its encoding with the rows, and
// after a restart put the rows that have changed since then. A tree that misses a change
// reports a difference that does not exist, or hides one that does. Put, Get, Delete and
// Summary take O(log n) time, even on positions that an attacker chose, and allocate only
// when the tree grows.
//
// A tree and its snapshots share nodes, and copy them when they change. Only one goroutine
// at a time may use a Tree that changes. Any number may use a Tree that does not change,
// such as a snapshot.
//
// The zero Tree is empty. It answers queries and decodes encodings, but Put, Join and
// Merge panic. Make trees with [NewTree]. A Tree must not be copied.
type Tree struct {
	NoEncoding nocopy.Hidden // makes encoders return an error instead of {}

	checks   invariants.Sampler
	keying   *keying // nil in a zero Tree
	patterns *riblt.Patterns
	sketched bool          // false with WithoutSketches
	owner    atomic.Uint64 // the token of the nodes that this tree may change
	root     *inner        // nil if empty
	height   int           // levels of inner nodes
	total    total
}

// TreeOption is an option of [NewTree].
type TreeOption func(*treeConfig)

type treeConfig struct {
	positions *[16]byte // the secret of WithSecret
	sums      *[16]byte // the secret of WithSumSecret
	plain     bool      // set by WithoutSketches
}

// WithSecret sets the secret under which the tree computes positions, version digests and
// sums with SipHash-2-4. The WithSecret of package ring does the same for positions.
// Without the secret, nobody can choose keys with the same position, or rows whose sums
// cancel out. Put takes 40 to 80 ns longer, and Summary up to twice the time. All replicas
// need the same secret. It excludes [WithSumSecret].
func WithSecret(secret [16]byte) TreeOption {
	return func(c *treeConfig) { c.positions = &secret }
}

// WithSumSecret sets a secret for version digests and sums, but not for positions. Use it
// if the ring has no secret. Default: none.
func WithSumSecret(secret [16]byte) TreeOption {
	return func(c *treeConfig) { c.sums = &secret }
}

// WithoutSketches makes a tree that stores no sketches of its entries. Put then takes three
// quarters of the time, and an entry takes 1.5 bytes less. But a [Session] has to read all
// entries, in O(n) time. Replicas with and without sketches can be compared.
func WithoutSketches() TreeOption { return func(c *treeConfig) { c.plain = true } }

// NewTree returns an empty tree. It returns an error if two options exclude each other.
func NewTree(opts ...TreeOption) (*Tree, error) {
	var c treeConfig
	if err := options.Each("merkle", "NewTree", &c, opts); err != nil {
		return nil, err
	}
	if c.positions != nil && c.sums != nil {
		return nil, errors.New("merkle: WithSecret and WithSumSecret exclude each other")
	}
	k := unkeyed
	if c.positions != nil {
		k = newKeying(c.positions, positionsAndSums)
	} else if c.sums != nil {
		k = newKeying(c.sums, sumsOnly)
	}
	return newTree(k, !c.plain), nil
}

func newTree(k *keying, sketched bool) *Tree {
	t := &Tree{keying: k, patterns: riblt.Shared(), sketched: sketched}
	t.owner.Store(newToken())
	return t
}

// mustBeMade panics if t is a zero Tree, on which the method cannot work.
func (t *Tree) mustBeMade(method string) {
	if t.keying == nil {
		panic("merkle: " + method + " on a zero Tree, make one with NewTree")
	}
}

// Put sets the version of a key's row. A version is any bytes that differ between versions:
// a clock, a timestamp, or the value itself. The tree stores a 64-bit digest of it.
func (t *Tree) Put(key, version []byte) {
	t.mustBeMade("Put")
	t.PutHash(t.keying.position(key), t.keying.version(version))
}

// PutString is like [Tree.Put], but takes the key as a string and does not copy it.
func (t *Tree) PutString(key string, version []byte) {
	t.mustBeMade("Put")
	t.PutHash(t.keying.positionString(key), t.keying.version(version))
}

// Delete removes the entry of a key and reports whether there was one. If your store keeps
// tombstones, put the tombstone's version instead. Otherwise replicas bring the row back.
func (t *Tree) Delete(key []byte) bool {
	return t.root != nil && t.DeleteHash(t.keying.position(key))
}

// DeleteString is like [Tree.Delete], but takes the key as a string.
func (t *Tree) DeleteString(key string) bool {
	return t.root != nil && t.DeleteHash(t.keying.positionString(key))
}

// Get returns the version at position h, as passed to [Tree.PutHash] or computed by
// [Tree.Put].
func (t *Tree) Get(h uint64) (version uint64, ok bool) {
	if t.root == nil {
		return 0, false
	}
	x := t.root
	i := 0
	for level := t.height; ; level-- {
		i = x.find(h)
		if level == 1 {
			break
		}
		x = x.kids[i]
	}
	l := x.leaves[i]
	if p := x.place(i, h); p < l.n && l.e[p].Hash == h {
		return l.e[p].Version, true
	}
	return 0, false
}

// Len returns the number of entries.
func (t *Tree) Len() int { return int(t.total.Count) }

// Snapshot returns a copy of t in constant time. Both share memory, and copy a node of
// about a kilobyte before they change it. Both may be changed, each by one goroutine at a
// time.
func (t *Tree) Snapshot() *Tree {
	s := &Tree{keying: t.keying, patterns: t.patterns, sketched: t.sketched, root: t.root, height: t.height, total: t.total}
	s.owner.Store(newToken())
	t.owner.Store(newToken())
	return s
}

// Entries yields the positions in r and their versions. Positions ascend from the start of
// the range, and continue at 0 if it wraps. The loop sees the tree as it was at its
// beginning, so its body may change the tree.
func (t *Tree) Entries(r Range) iter.Seq2[uint64, uint64] {
	return func(yield func(h, v uint64) bool) {
		if t.root == nil {
			return
		}
		s := t.Snapshot()
		a, b, two := r.spans()
		if r.Start == r.End && r.Start != everything.Last {
			a, b = span{Lo: 0, Last: r.Start}, span{Lo: r.Start + 1, Last: everything.Last}
			two = true
		}
		if !two || s.walk(b, yield) {
			s.walk(a, yield)
		}
	}
}

// walk yields the entries of s and reports whether yield wants more.
func (t *Tree) walk(s span, yield func(h, v uint64) bool) bool {
	return t.root == nil || t.root.walk(t.height, s, yield)
}

func (x *inner) walk(level int, s span, yield func(h, v uint64) bool) bool {
	for i := x.find(s.Lo); i < x.n; i++ {
		if i > 0 && x.keys[i] > s.Last {
			return true
		}
		if level > 1 {
			if !x.kids[i].walk(level-1, s, yield) {
				return false
			}
			continue
		}
		l := x.leaves[i]
		for p := x.place(i, s.Lo); p < l.n && l.e[p].Hash <= s.Last; p++ {
			if !yield(l.e[p].Hash, l.e[p].Version) {
				return false
			}
		}
	}
	return true
}
