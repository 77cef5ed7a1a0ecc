package reconcile

import (
	"cmp"
	"slices"

	"github.com/distkit/distkit/merkle/internal/riblt"
)

// Diff mirrors merkle.Diff and must remain convertible to it.
type Diff struct {
	Hash, Local, Remote uint64
	HasLocal, HasRemote bool
}

// A diffRun is a difference followed by the local entries up to position last, all of which the
// responder lacks. One short list can reveal any number of such entries, so they stay in the Set
// until they are reported.
type diffRun struct {
	first Diff
	last  uint64
}

// diffBatch collects the differences that one response reveals, in ascending order.
type diffBatch struct {
	runs  []diffRun
	count uint64 // number of differences in all runs
}

func (b *diffBatch) add(d Diff) {
	b.runs = append(b.runs, diffRun{first: d, last: d.Hash})
	b.count++
}

func (b *diffBatch) addRemote(e Entry) {
	b.add(Diff{Hash: e.Hash, Remote: e.Version, HasRemote: true})
}

// extend adds the next local entry, which is at position h, to the last run.
func (b *diffBatch) extend(h uint64) {
	b.runs[len(b.runs)-1].last = h
	b.count++
}

// addItems combines the local and remote items at each position into one Diff. It sorts items in
// place.
func (b *diffBatch) addItems(items []riblt.Item) {
	slices.SortFunc(items, func(x, y riblt.Item) int { return cmp.Compare(x.Hash, y.Hash) })
	for i, it := range items {
		if i == 0 || items[i-1].Hash != it.Hash {
			b.add(Diff{Hash: it.Hash})
		}
		d := &b.runs[len(b.runs)-1].first
		if it.Local {
			d.Local = it.Version
			d.HasLocal = true
		} else {
			d.Remote = it.Version
			d.HasRemote = true
		}
	}
}

// diffList adds to b the differences between the local entries in a span and the responder's, which
// must be sorted.
func (s *Session) diffList(b *diffBatch, in Span, theirs []Entry) {
	inRun := false // only the local side has the previous position
	s.walk(s.Domain, in, func(h, v uint64) bool {
		for len(theirs) > 0 && theirs[0].Hash < h {
			b.addRemote(theirs[0])
			theirs = theirs[1:]
			inRun = false
		}
		switch {
		case len(theirs) > 0 && theirs[0].Hash == h:
			if remote := theirs[0].Version; remote != v {
				b.add(Diff{Hash: h, Local: v, Remote: remote, HasLocal: true, HasRemote: true})
			}
			theirs = theirs[1:]
			inRun = false
		case inRun:
			b.extend(h)
		default:
			b.add(Diff{Hash: h, Local: v, HasLocal: true})
			inRun = true
		}
		return true
	})
	for _, e := range theirs {
		b.addRemote(e)
	}
}

// PopDiff removes and returns the oldest unreported difference.
func (s *Session) PopDiff() (d Diff, ok bool) {
	if len(s.found) == 0 {
		return Diff{}, false
	}
	run := &s.found[0]
	d = run.first
	if d.Hash == run.last {
		s.found = s.found[1:]
		return d, true
	}
	s.walk(s.Domain, Span{d.Hash + 1, run.last}, func(h, v uint64) bool {
		run.first = Diff{Hash: h, Local: v, HasLocal: true}
		return false
	})
	return d, true
}
