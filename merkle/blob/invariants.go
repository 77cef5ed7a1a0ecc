package blob

import (
	"fmt"
	"math/bits"

	"github.com/distkit/distkit/merkle"
)

func (b *Blob) checkInvariants() error {
	if whole := b.fullChunks(); b.partialLen < 0 || b.partialLen >= b.chunkSize || b.size != whole*uint64(b.chunkSize)+uint64(b.partialLen) {
		return fmt.Errorf("size must equal the full chunks plus a partial one: %d bytes in %d chunks of %d bytes, with a partial chunk of %d", b.size, whole, b.chunkSize, b.partialLen)
	}
	return nil
}

// checkPushed recomputes and checks the nodes completed by the last chunk, or all nodes when a full
// check is due.
func (ns *nodeStore) checkPushed() error {
	n := ns.fullChunks()
	first := n - 1
	if ns.checks.Due(int(n)) {
		first = 0
	}
	for level := range ns.levels {
		if want := n >> level; uint64(len(ns.levels[level])) != want {
			return fmt.Errorf("level %d has %d nodes over %d chunks, want %d", level, len(ns.levels[level]), n, want)
		}
		if level == 0 {
			continue
		}
		below := ns.levels[level-1]
		for i := first >> level; i < n>>level; i++ {
			if ns.levels[level][i] != ns.profile.node(below[2*i], below[2*i+1]) {
				return fmt.Errorf("node %d at level %d is not the hash of its children", i, level)
			}
		}
	}
	return nil
}

// checkNodes checks the given nodes, or all known nodes when a full check is due. The caller must
// hold v.mu.
func (v *Verifier) checkNodes(nodes []visitedNode) error {
	if v.checks.Due(2 * pageLeaves * len(v.known)) {
		return v.checkInvariants()
	}
	for _, n := range nodes {
		if err := v.checkNode(n.level, n.i); err != nil {
			return err
		}
	}
	return nil
}

// checkInvariants checks all known nodes and the number of verified chunks.
func (v *Verifier) checkInvariants() error {
	have := 0
	for key, p := range v.known {
		for r := range pageLevels {
			for i := range uint64(pageLeaves >> r) {
				if err := v.checkNode(key.level+r, key.index<<(pageLevels-r)+i); err != nil {
					return err
				}
			}
		}
		for w, word := range p.have {
			have += bits.OnesCount64(word)
			if key.level != 0 || word&^p.known[w] != 0 {
				if word != 0 {
					return fmt.Errorf("a chunk of page %d at level %d is verified, but its hash is not known", key.index, key.level)
				}
			}
		}
	}
	if uint64(have) != v.have {
		return fmt.Errorf("%d chunks are verified, but the recorded count is %d", have, v.have)
	}
	return nil
}

// checkNode checks that a known node is consistent with its parent, sibling and children. It
// ignores unknown nodes.
func (v *Verifier) checkNode(level int, i uint64) error {
	h, ok := v.get(level, i)
	if !ok {
		return nil
	}
	if level > v.rootLevel() || i >= v.width(level) {
		return fmt.Errorf("node %d at level %d is known, but is not in the tree", i, level)
	}
	if level == v.rootLevel() {
		if h != v.d.Root {
			return fmt.Errorf("the known root is %v, want %v", h, v.d.Root)
		}
	} else if _, parent := v.get(level+1, i/2); !parent {
		return fmt.Errorf("node %d at level %d is known, but not its parent", i, level)
	} else if _, sibling := v.get(level, i^1); !sibling && i^1 < v.width(level) {
		return fmt.Errorf("node %d at level %d is known, but not its sibling", i, level)
	}
	if level == 0 {
		return nil
	}
	left, ok := v.get(level-1, 2*i)
	if !ok {
		return nil
	}
	var want merkle.Hash
	if right, ok := v.get(level-1, 2*i+1); ok {
		want = v.d.Profile.node(left, right)
	} else {
		want = v.d.Profile.nodeWithoutRight(left, level)
	}
	if h != want {
		return fmt.Errorf("node %d at level %d is not the hash of its children", i, level)
	}
	return nil
}
