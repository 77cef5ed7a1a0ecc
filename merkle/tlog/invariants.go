package tlog

import (
	"fmt"
	"math/bits"

	"github.com/distkit/distkit/merkle"
)

// checkSince checks the nodes completed by the entries at index first and above, or the whole store
// when a full check is due.
func (s *store) checkSince(first uint64) error {
	size := s.size.Load()
	if s.checks.Due(int(size)) {
		return s.checkInvariants()
	}
	return s.checkNodes(first, size)
}

// checkInvariants checks every inner node against its children, and checks the cached edge.
func (s *store) checkInvariants() error {
	size := s.size.Load()
	if err := s.checkNodes(0, size); err != nil {
		return err
	}
	return s.edges.cached.Load().check(s, size)
}

// checkNodes checks the inner nodes completed by the entries [lo, hi) against their children.
func (s *store) checkNodes(lo, hi uint64) error {
	for level := 1; level < bits.Len64(hi); level++ {
		for i := lo >> level; i < hi>>level; i++ {
			if *s.node(level, i) != hashChildren(s.hasher, s.node(level-1, 2*i), s.node(level-1, 2*i+1)) {
				return fmt.Errorf("node %d at level %d is not the hash of its children", i, level)
			}
		}
	}
	return nil
}

func (e *edge) check(s *store, size uint64) error {
	if e == nil {
		return nil
	}
	if e.size == 0 || e.size > size || len(e.hashes) != bits.OnesCount64(e.size) {
		return fmt.Errorf("cached edge has %d parts for size %d in a log of %d entries, want a nonzero size within the log and one part per set bit", len(e.hashes), e.size, size)
	}
	want := make([]merkle.Hash, len(e.hashes))
	s.fold(0, e.size, want)
	for k := range want {
		if e.hashes[k] != want[k] {
			return fmt.Errorf("part %d of the cached edge for size %d is not the hash of its subtree", k, e.size)
		}
	}
	return nil
}

// checkInvariants checks that f has a hash for each complete subtree of its range.
func (f *Frontier) checkInvariants() error {
	if f.begin > f.end || len(f.hashes) != countSubtrees(f.begin, f.end) {
		return fmt.Errorf("frontier has %d hashes for the entries [%d, %d), want a valid range with one hash per complete subtree", len(f.hashes), f.begin, f.end)
	}
	return nil
}
