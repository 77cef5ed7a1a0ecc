package merkle

import (
	"github.com/distkit/distkit/merkle/internal/reconcile"
	"github.com/distkit/distkit/merkle/internal/riblt"
)

// replica is a snapshot of a Tree with the methods of a [reconcile.Set]. It belongs to one session.
type replica struct {
	snapshot *methodless

	// A session mostly asks for adjacent spans in ascending order, and the total below a position costs the
	// hashes of up to half a leaf. So the replica remembers where the last span ended.
	edge      uint64 // the position after that span
	belowEdge total  // of the entries before edge
	cut       *cut   // the same for sketches, or nil
}

// methodless is a Tree without its methods. A replica is stored in an interface, and if it had a *Tree, every
// program with a session would link the encoders of Tree, which take 80 KB.
type methodless Tree

func newReplica(t *Tree) *replica { return &replica{snapshot: (*methodless)(t)} }
func (r *replica) tree() *Tree    { return (*Tree)(r.snapshot) }

func (r *replica) Get(h uint64) (uint64, bool)             { return r.tree().Get(h) }
func (r *replica) Fingerprint(h, v uint64) (lo, hi uint64) { return r.tree().keying.fingerprint(h, v) }

func (r *replica) Rank(s span, k uint64) uint64 { return r.tree().rank(r.before(s.Lo).Count + k) }

func (r *replica) Sum(s span) total {
	if r.tree().root == nil || s == everything {
		return r.tree().total
	}
	before := r.before(s.Lo)
	through := r.tree().below(s.Last, inclusive)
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
		r.belowEdge = r.tree().below(h, exclusive)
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
	if r.tree().root == nil {
		return nil
	}
	return r.tree().root.run(r.tree().height, s)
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
