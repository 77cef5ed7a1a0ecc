package ring

import (
	"errors"
	"fmt"
	"iter"
	"slices"

	"github.com/distkit/distkit/internal/codec"
	"github.com/distkit/distkit/internal/hash64"
)

// Move is a range of positions whose preference list changes.
//
// To apply moves to a running store, write to both the old and the new owners, copy each range to
// the nodes in [Move.Gained] without overwriting newer versions, and switch reads to the new owners.
// Then stop writing to the old ones, and delete the range from the nodes in [Move.Lost]. Finish each
// step on every process before starting the next. For the quorums and precautions that each step
// needs, see https://github.com/distkit/distkit/blob/main/docs/ring.md#move-data-to-a-new-ring.
type Move struct {
	Range    Range
	From, To []string // the preference lists before and after
}

// Gained returns the nodes in To but not in From, which must copy the range. With quorum writes, any
// single node in From can be stale, so merge the copies from N - W + 1 of them into the local one.
// The result is empty if only the order changed.
func (m Move) Gained() []string { return without(m.To, m.From) }

// Lost returns the nodes in From that are not in To. They may delete the range once the copy is
// complete and every process has switched to the new ring.
func (m Move) Lost() []string { return without(m.From, m.To) }

func without(list, other []string) []string {
	var rest []string
	for _, id := range list {
		if !slices.Contains(other, id) {
			rest = append(rest, id)
		}
	}
	return rest
}

// Moves yields the ranges whose first n nodes differ between two rings, where n >= 1 is the
// replication factor. Ranges are disjoint and sorted by Start, with any wrapping range last.
// Adjacent ranges with the same lists are merged. Moves takes time linear in the total number of
// tokens and uses little memory.
//
// Neither ring may be nil. Moves returns [ErrIncompatible] if positions are not comparable because
// the rings have different secrets, hash keys differently (see [Ring.Hash]), or only one has custom
// tokens. Other options may differ.
func Moves(before, after *Ring, n int) (iter.Seq[Move], error) {
	if n < 1 {
		return nil, fmt.Errorf("ring: copies is %d, want at least 1", n)
	}
	if before == nil || after == nil {
		return nil, errors.New("ring: before and after must not be nil")
	}
	if hash64.Check(before.cfg.secret) != hash64.Check(after.cfg.secret) {
		return nil, codec.Incompatible("ring", "the rings have different secrets")
	}
	if before.cfg.preset != after.cfg.preset {
		return nil, codec.Incompatible("ring", "the rings hash keys differently")
	}
	if before.cfg.Has(setTokens) != after.cfg.Has(setTokens) {
		return nil, codec.Incompatible("ring", "only one of the rings uses WithTokens or WithEnvoyRing")
	}
	s := &sweep{before: before, after: after, n: n, afterIndex: make([]int, len(before.nodes))}
	for i, id := range before.ids {
		s.afterIndex[i] = -1
		if j, found := search(after.nodes, id); found {
			s.afterIndex[i] = j
		}
	}
	return s.moves, nil
}

// A sweep compares two rings by walking the arcs between their combined tokens. Within each arc,
// both preference lists are constant.
type sweep struct {
	before, after *Ring
	n             int
	afterIndex    []int // maps a node index in before to its index in after, or -1
}

// lists holds an arc's old and new preference lists, as node indices.
type lists struct{ from, to []int }

// load sets l to the preference lists at position h.
func (s *sweep) load(l *lists, h uint64) {
	l.from = s.before.AppendLocate(l.from[:0], h, s.n)
	l.to = s.after.AppendLocate(l.to[:0], h, s.n)
}

func (l *lists) equal(m *lists) bool { return slices.Equal(l.from, m.from) && slices.Equal(l.to, m.to) }

// changed reports whether the old and new lists differ in membership or order.
func (s *sweep) changed(l *lists) bool {
	return !slices.EqualFunc(l.from, l.to, func(i, j int) bool { return s.afterIndex[i] == j })
}

// move returns the Move for (start, end], converting the node indices in l to IDs.
func (s *sweep) move(start, end uint64, l *lists) Move {
	m := Move{Range: Range{start, end}}
	m.From = appendIDs(make([]string, 0, len(l.from)), s.before.ids, l.from)
	m.To = appendIDs(make([]string, 0, len(l.to)), s.after.ids, l.to)
	return m
}

// moves groups adjacent arcs with the same lists into runs, and yields the runs whose lists
// changed. The run that includes the arc ending at the first token wraps around, so it is yielded
// last.
func (s *sweep) moves(yield func(Move) bool) {
	ends := s.ends()
	first, ok := ends()
	if !ok {
		return
	}
	var wrap, run, arc lists
	s.load(&wrap, first)
	head := first // end of the wrapping run
	end, ok := ends()
	for ; ok; end, ok = ends() {
		s.load(&run, end)
		if !run.equal(&wrap) {
			break
		}
		head = end
	}
	if !ok {
		if s.changed(&wrap) {
			yield(s.move(0, 0, &wrap))
		}
		return
	}
	start, last := head, end
	for end, ok = ends(); ok; end, ok = ends() {
		s.load(&arc, end)
		if !arc.equal(&run) {
			if s.changed(&run) && !yield(s.move(start, last, &run)) {
				return
			}
			start = last
			run, arc = arc, run
		}
		last = end
	}
	if !run.equal(&wrap) {
		if s.changed(&run) && !yield(s.move(start, last, &run)) {
			return
		}
		start = last
	}
	if s.changed(&wrap) {
		yield(s.move(start, head, &wrap))
	}
}

// ends returns a pull iterator over the distinct tokens of both rings, in ascending order.
func (s *sweep) ends() func() (uint64, bool) {
	a, b := s.before.idx.tokens(), s.after.idx.tokens()
	return func() (uint64, bool) {
		if len(a) == 0 && len(b) == 0 {
			return 0, false
		}
		end := ^uint64(0)
		if len(a) > 0 {
			end = a[0] | nodeMask
		}
		if len(b) > 0 {
			end = min(end, b[0]|nodeMask)
		}
		for len(a) > 0 && a[0]|nodeMask == end {
			a = a[1:]
		}
		for len(b) > 0 && b[0]|nodeMask == end {
			b = b[1:]
		}
		return end, true
	}
}
