package merkle

import (
	"fmt"
	"math/rand/v2"
	"slices"

	"github.com/distkit/distkit/bench/bar"
	"github.com/distkit/distkit/merkle"
	"github.com/distkit/distkit/ring"
)

// replicaPair holds two replicas of about a million keys, of which diffs differ. items counts the
// entries that only one replica has, so a version mismatch counts twice.
type replicaPair struct {
	diffs, items int
	trees        [2]*merkle.Tree
	ranges       []merkle.Range // the ranges to compare
	timestamped  bool           // whether versions are creation times in seconds
}

var wholeRing = []merkle.Range{{}}

func emptyTrees() [2]*merkle.Tree {
	return [2]*merkle.Tree{bar.Must(merkle.NewTree()), bar.Must(merkle.NewTree())}
}

// newReplicaPair returns two replicas of the whole ring with d differences. They share no memory, so
// one side does not warm the CPU cache for the other.
func newReplicaPair(d int) replicaPair {
	p := replicaPair{ranges: wholeRing, trees: [2]*merkle.Tree{newFullTree(), newFullTree()}}
	p.addDifferences(d)
	return p
}

// addDifferences adds d differences within p.ranges, split evenly among version mismatches, keys only
// in the first replica, and keys only in the second.
func (p *replicaPair) addDifferences(d int) {
	rng := rand.New(rand.NewPCG(1, uint64(d)))
	put := func(side int, h, v uint64) {
		p.trees[side].PutHash(h, v)
		p.items++
	}
	for p.diffs < d {
		h, v := rng.Uint64(), rng.Uint64()
		if !slices.ContainsFunc(p.ranges, func(r merkle.Range) bool { return r.Contains(h) }) {
			continue
		}
		if p.diffs%3 != 1 {
			put(0, h, v)
		}
		if p.diffs%3 != 2 {
			put(1, h, v+1)
		}
		p.diffs++
	}
}

// newClusterPair returns two members of a default five-node ring with three copies of each key. They
// share about half of their keys, and have d differences among those.
func newClusterPair(d int) replicaPair {
	const nodes, copies = 5, 3
	var ids []string
	for i := range nodes {
		ids = append(ids, fmt.Sprintf("node-%d.example.com:8080", i))
	}
	r := bar.Must(ring.New(ring.Nodes(ids...)))
	p := replicaPair{trees: emptyTrees()}
	for shared := range r.SharedRanges(ids[0], ids[1], copies) {
		p.ranges = append(p.ranges, merkle.Range(shared))
	}

	rng := rand.New(rand.NewPCG(2, 1))
	var owners []string
	for p.trees[0].Len() < million {
		h, v := rng.Uint64(), rng.Uint64()
		owners = r.AppendOwnersHash(owners[:0], h, copies)
		for side, t := range p.trees {
			if slices.Contains(owners, ids[side]) {
				t.PutHash(h, v)
			}
		}
	}
	p.addDifferences(d)
	return p
}

// newLaggingPair returns two replicas of keys that were created one per second. The first lacks the
// newest d.
func newLaggingPair(d int) replicaPair {
	const start = 1_700_000_000
	p := replicaPair{diffs: d, items: d, trees: emptyTrees(), ranges: wholeRing, timestamped: true}
	rng := rand.New(rand.NewPCG(2, 1))
	for i := range million {
		h, created := rng.Uint64(), start+uint64(i)
		if i < million-d {
			p.trees[0].PutHash(h, created)
		}
		p.trees[1].PutHash(h, created)
	}
	return p
}

// newDamagedPair returns two snapshots of base. The first lacks entry i, in ring order, if lost(i).
func newDamagedPair(base *merkle.Tree, lost func(i int) bool) replicaPair {
	p := replicaPair{ranges: wholeRing, trees: [2]*merkle.Tree{base.Snapshot(), base.Snapshot()}}
	i := 0
	for h := range base.Entries(merkle.Range{}) {
		if lost(i) {
			p.trees[0].DeleteHash(h)
			p.diffs++
			p.items++
		}
		i++
	}
	return p
}
