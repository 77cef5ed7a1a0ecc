// Package hll compares distkit's HyperLogLog with those of other Go libraries, at precision 14.
package hll

import (
	"fmt"
	"math/rand/v2"

	"github.com/distkit/distkit/bench/bar"
	"github.com/distkit/distkit/hll"
	"github.com/distkit/distkit/internal/dev/testkit"
)

const (
	precision   = 14
	million     = 1 << 20
	rollupParts = 24
)

// Suite returns the comparisons for package hll.
func Suite() bar.Suite {
	addSparse := row("`AddString`, known keys, sparse sketch of 1,000 keys", ours, addOp(1000))
	addSparse.Note = "distkit searches a compact, almost exact sketch; `WithDense` trades that for speed"
	tiny := row("`New`, add 10 keys, `Estimate`", ours, countOp(10))
	tiny.Note = "distkit uses less than half the memory"
	sparse := row("`New`, add 3,000 keys, `Estimate`", ours, countOp(3000))
	sparse.Note = "distkit stays sparse and almost exact up to 3,072 keys, at 3 bytes per key; `WithDense` trades that for speed"
	overlappingUnion := row("`Union` of 24 sketches with 80% of 1,000 shared keys, `Estimate`", ours, overlappingUnionOp(1000, 0.8))
	overlappingUnion.Note = "distkit's union stays sparse and almost exact"
	overlappingMerge := row("the same with 24 `Merge` calls, shared keys", incremental, overlappingUnionOp(1000, 0.8))
	overlappingMerge.Note = overlappingUnion.Note
	largeOverlap := row("`Union` of 24 sketches with 80% of 3,000 shared keys, `Estimate`", ours, overlappingUnionOp(3000, 0.8))
	largeOverlap.Note = "distkit's union stays sparse and almost exact; datasketches is already dense"
	distinctKeys := row("decode and `Merge` 24 disjoint sketches of 3,000 keys, `Estimate`", ours, rollup(3000))
	distinctKeys.Note = "distkit decompresses sparse sketches, which are less than half the size"
	sharedKeys := row("the same, each with 80% of 3,000 shared keys", ours, overlappingRollup(3000, 0.8))
	sharedKeys.Note = largeOverlap.Note
	storedSmall := row("encode and decode, 100 keys", ours, roundTripOp(100))
	storedSparse := row("encode and decode, 3,000 keys", ours, roundTripOp(3000))
	storedSparse.Note = "distkit is still sparse, compressed and almost exact; datasketches is already dense"
	storedDense := denseRow("encode and decode, 3,000 keys, `WithDense`", roundTripOp(3000))
	storedDense.Note = "distkit verifies a checksum and every register, and precomputes a constant-time `Estimate`; the others copy bytes"
	stored := row("encode and decode, 100,000 keys", ours, roundTripOp(100_000))
	stored.Note = storedDense.Note
	return bar.Suite{Package: "hll", Tables: []bar.Table{memory, encodedSizes}, Rows: []bar.Row{
		row("`AddString`, known keys, dense sketch", ours, addOp(million)),
		addSparse,
		tiny,
		sparse,
		denseRow("the same with `WithDense`", countOp(3000)),
		row("`New`, add 100,000 keys, `Estimate`", ours, countOp(100_000)),
		row("`Union` of 24 disjoint sketches of 500 keys, `Estimate`", ours, unionOp(500)),
		row("the same with 24 `Merge` calls, disjoint", incremental, unionOp(500)),
		overlappingUnion,
		overlappingMerge,
		largeOverlap,
		row("`Union` of 24 disjoint sketches of 40,000 keys, `Estimate`", ours, unionOp(40_000)),
		distinctKeys,
		sharedKeys,
		storedSmall,
		storedSparse,
		storedDense,
		stored,
	}}
}

func row(name string, ours library, job func(library) bar.Op) bar.Row {
	r := bar.Row{Name: name, Ours: func() bar.Op { return job(ours) }, Peers: bar.Peers{}}
	for name, peer := range peers {
		r.Peers[name] = func() bar.Op { return job(peer) }
	}
	return r
}

// denseRow measures WithDense, and adds axiomhq's equivalent option to the peers.
func denseRow(name string, job func(library) bar.Op) bar.Row {
	r := row(name, sketches(hll.WithDense()), job)
	r.Peers["axiomhq (dense)"] = func() bar.Op { return job(denseAxiom) }
	return r
}

// newFilled returns a sketch containing n consecutive keys, starting at index from.
func newFilled(l library, keys bar.Keys, from, n int) counter {
	c := l()
	for i := range n {
		c.add(keys, from+i)
	}
	return c
}

// newOverlapping returns 24 sketches that each hold a random share of the same n keys.
func newOverlapping(l library, n int, share float64) []counter {
	r := rand.New(rand.NewPCG(1, 2))
	keys, parts := bar.Sequence(n), make([]counter, rollupParts)
	for i := range parts {
		parts[i] = l()
		for _, key := range r.Perm(n)[:int(share*float64(n))] {
			parts[i].add(keys, key)
		}
	}
	return parts
}

// addOp adds keys to a sketch that already contains all n of them.
func addOp(n int) func(library) bar.Op {
	return func(l library) bar.Op {
		keys := bar.Sequence(n)
		c := newFilled(l, keys, 0, n)
		if n < million {
			keys = bar.Uniform(n) // the branch predictor could memorize a short sequence
		}
		return func(i int) uint64 {
			c.add(keys, i)
			return 1
		}
	}
}

func countOp(n int) func(library) bar.Op {
	return func(l library) bar.Op {
		keys := bar.Sequence(million)
		return func(i int) uint64 { return newFilled(l, keys, i*n, n).estimate() }
	}
}

// unionOp merges 24 sketches of n keys each, with no keys in common.
func unionOp(n int) func(library) bar.Op {
	return func(l library) bar.Op {
		keys, parts := bar.Sequence(rollupParts*n), make([]counter, rollupParts)
		for i := range parts {
			parts[i] = newFilled(l, keys, i*n, n)
		}
		return func(int) uint64 { return parts[0].union(parts) }
	}
}

// overlappingUnionOp is like unionOp, but each sketch holds a random share of the same n keys.
func overlappingUnionOp(n int, share float64) func(library) bar.Op {
	return func(l library) bar.Op {
		parts := newOverlapping(l, n, share)
		return func(int) uint64 { return parts[0].union(parts) }
	}
}

// rollup decodes and merges 24 stored sketches of n keys each, with no keys in common.
func rollup(n int) func(library) bar.Op {
	return func(l library) bar.Op {
		keys, stored := bar.Sequence(rollupParts*n), make([][]byte, rollupParts)
		for i := range stored {
			stored[i] = newFilled(l, keys, i*n, n).encode()
		}
		empty := l()
		return func(int) uint64 { return empty.rollup(stored) }
	}
}

// overlappingRollup is like rollup, but each sketch holds a random share of the same n keys.
func overlappingRollup(n int, share float64) func(library) bar.Op {
	return func(l library) bar.Op {
		var stored [][]byte
		for _, c := range newOverlapping(l, n, share) {
			stored = append(stored, c.encode())
		}
		empty := l()
		return func(int) uint64 { return empty.rollup(stored) }
	}
}

func roundTripOp(n int) func(library) bar.Op {
	return func(l library) bar.Op {
		c := newFilled(l, bar.Sequence(n), 0, n)
		return func(int) uint64 { return bar.Count(c.roundTrip() != nil) }
	}
}

var encodedSizes = bar.Table{Name: "Encoded sketch size in bytes", Rows: func() [][]string {
	rows := [][]string{{"keys", "distkit", "distkit, `WithDense`", "axiomhq", "datasketches", "segmentio"}}
	for _, n := range []int{100, 3000, 100_000} {
		row := []string{fmt.Sprint(n)}
		for _, l := range []library{ours, sketches(hll.WithDense()), peers["axiomhq"], peers["datasketches"], peers["segmentio"]} {
			row = append(row, fmt.Sprint(len(newFilled(l, bar.Sequence(n), 0, n).encode())))
		}
		rows = append(rows, row)
	}
	return rows
}}

var memory = bar.Table{Name: "Sketch memory in bytes", Rows: func() [][]string {
	const copies = 100
	keys, rows := bar.Sequence(million), [][]string{{"keys", "distkit", "axiomhq", "datasketches", "segmentio"}}
	for _, n := range []int{10, 100, 1000, 3000, 10_000} {
		row := []string{fmt.Sprint(n)}
		for _, l := range []library{ours, peers["axiomhq"], peers["datasketches"], peers["segmentio"]} {
			row = append(row, fmt.Sprint(testkit.LiveBytes(func() any {
				all := make([]counter, copies)
				for i := range all {
					all[i] = newFilled(l, keys, i*n, n)
				}
				return all
			})/copies))
		}
		rows = append(rows, row)
	}
	return rows
}}
