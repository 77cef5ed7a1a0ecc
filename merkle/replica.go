package merkle

import (
	"github.com/distkit/distkit/merkle/internal/reconcile"
	"github.com/distkit/distkit/merkle/internal/riblt"
)

// replica is a snapshot of a Tree with the methods of a [reconcile.Set]. It belongs to one session.
type replica struct {
	*Tree

	// A session mostly asks for adjacent spans in ascending order, and the total below a position costs the
	// hashes of up to half a leaf. So the replica remembers where the last span ended.
	edge      uint64 // the position after that span
	belowEdge total  // of the entries before edge
	cut       *cut   // the same for sketches, or nil
}

func (r *replica) Fingerprint(h, v uint64) (lo, hi uint64) { return r.keying.fingerprint(h, v) }
func (r *replica) Rank(s span, k uint64) uint64            { return r.rank(r.before(s.Lo).Count + k) }

func (r *replica) Sum(s span) total {
	if r.root == nil || s == everything {
		return r.total
	}
	before := r.before(s.Lo)
	through := r.below(s.Last, inclusive)
	if s.Last != everything.Last {
		r.edge = s.Last + 1
		r.belowEdge = through
	}
	return through.Minus(before)
}

// before returns the total of the entries before h.
func (r *replica) before(h uint64) total {
	if h != r.edge {
		r.edge = h
		r.belowEdge = r.below(h, exclusive)
	}
	return r.belowEdge
}

func (r *replica) Sketch(n int, domain []span, s span) (c riblt.Cells) {
	for d := range reconcile.Overlap(domain, s) {
		r.gather(c[:n], d)
	}
	return c
}

func (r *replica) Run(s span) []entry {
	if r.root == nil {
		return nil
	}
	return r.root.run(r.height, s)
}

// run returns the entries in s of the first leaf below x that has any.
func (x *inner) run(level int, s span) (run []entry) {
	for i := x.find(s.Lo); len(run) == 0 && i < x.n && (i == 0 || x.keys[i] <= s.Last); i++ {
		if level > 1 {
			run = x.kids[i].run(level-1, s)
			continue
		}
		from, to := x.leaves[i].part(s)
		run = x.leaves[i].e[from:to]
	}
	return run
}
