package vclock

import (
	"fmt"
	"iter"
	"slices"
	"strconv"
	"strings"

	"github.com/distkit/distkit/internal/invariants"
)

// Siblings holds the values of one key of a replicated store. Each value has the dot of the write
// that made it. The context is the clock of all known writes to the key, including those whose
// values were overwritten or deleted.
//
// This is the dotted version vector set of Almeida, Gonçalves, Preguiça and Fonte, "Dotted
// version vectors: logical clocks for optimistic replication", 2010. A write replaces the values
// that its writer had read, and no others. So it finds all conflicts and no false ones.
//
// A client reads the values and the Context, and sends the context back with its write. The
// server calls Put with that context and its own id. Use the ids of the servers that accept
// writes, and not those of the clients. Replicas call Merge in any order and as often as they
// like.
//
// Siblings are immutable and safe for concurrent use. The zero value is empty and ready for use.
// But each id must have only one writer at a time: two writes with the same id that start from
// the same Siblings make the same dot twice (see [NewActor]). Operations take time in proportion
// to the size of the context and the number of values.
type Siblings[T any] struct {
	seen Clock        // the context
	live []version[T] // ascending by id, newest first; never modified
}

// version is a value and the write that made it. The remaining versions of an id are those with
// its newest dots, without a gap, because a clock that has seen a dot has also seen all earlier
// dots of that id.
type version[T any] struct {
	dot   Dot
	value T
}

// Context returns the clock of all known writes. Send it back with the next write, to show what
// the writer had read.
func (s Siblings[T]) Context() Clock { return s.seen }

// Knows reports whether s includes all writes of a client's context. If not, the client has
// read from a replica that has newer writes, or it has forged the context. A forged context
// would make later writes with the same dots count as overwritten. So first merge the
// siblings of as many replicas as a read calls. If Knows is still false, refuse the write.
//
// Do not remove the missing writes from the context instead. The client has replaced the values
// that it read. If such a value arrived later, it would be in conflict with the value that
// replaced it.
func (s Siblings[T]) Knows(seen Clock) bool { return s.seen.Descends(seen) }

// String returns the context and the values in the order of All. Characters that cannot be printed,
// such as those that control a terminal, are escaped as in Go.
func (s Siblings[T]) String() string {
	text := fmt.Sprint(slices.Collect(s.Values()))
	if !strings.ContainsFunc(text, unprintable) {
		return s.seen.String() + " " + text
	}
	var b strings.Builder
	for _, r := range text {
		if unprintable(r) {
			q := strconv.QuoteRune(r)
			b.WriteString(q[1 : len(q)-1])
		} else {
			b.WriteRune(r)
		}
	}
	return s.seen.String() + " " + b.String()
}

func unprintable(r rune) bool { return !strconv.IsPrint(r) }

// Len returns the number of values. It is 0 if nothing was written or all values were deleted,
// and 1 if there is no conflict. To limit the number of siblings, check it after Put.
func (s Siblings[T]) Len() int { return len(s.live) }

// Values yields the values in the order of All.
func (s Siblings[T]) Values() iter.Seq[T] {
	return func(yield func(T) bool) {
		for i := range s.live {
			if !yield(s.live[i].value) {
				return
			}
		}
	}
}

// All yields the values with their dots, ascending by id and the newest value of an id first. The
// order is the same on every replica.
func (s Siblings[T]) All() iter.Seq2[Dot, T] {
	return func(yield func(Dot, T) bool) {
		for i := range s.live {
			if !yield(s.live[i].dot, s.live[i].value) {
				return
			}
		}
	}
}

// Put returns the siblings after a client has written v through the server id, and the dot of
// that write. seen is the client's context. Put drops the values whose writes are in seen, and
// keeps the others as siblings of v. A client that has read nothing passes the zero Clock.
//
// s must be the copy that the server id has stored. Call Put and store its result under one lock, before
// you send the result anywhere. Otherwise two writes can get the same dot, and Merge silently drops one.
//
// The context may contain writes that s does not include; see [Siblings.Knows].
func (s Siblings[T]) Put(seen Clock, id string, v T) (Siblings[T], Dot) {
	ctx := s.seen.Merge(seen).Tick(id)
	made := version[T]{Dot{id, ctx.Get(id)}, v}
	live := make([]version[T], 0, len(s.live)+1)
	at := 0 // position of the new version: before the others of its id
	covered := cursor{enc: seen.enc}
	for _, old := range s.live {
		if old.dot.N <= covered.seek(old.dot.ID) {
			continue
		}
		live = append(live, old)
		if old.dot.ID < id {
			at = len(live)
		}
	}
	live = slices.Insert(live, at, made)
	if invariants.Enabled {
		invariants.Check("vclock.Siblings", Siblings[T]{ctx, live}.checkInvariants())
	}
	return Siblings[T]{ctx, live}, made.dot
}

// Discard returns the siblings after a client has deleted the values that it had read. seen is
// the client's context. Those values stay deleted even if another replica still has them. Values
// that the client had not read remain.
//
// If Len is 0 afterwards, only the context is left, which is the tombstone. You may drop it only
// under the rule of [Clock.Without].
func (s Siblings[T]) Discard(seen Clock) Siblings[T] {
	covered := cursor{enc: seen.enc}
	live := filter(s.live, func(d Dot) bool { return d.N > covered.seek(d.ID) })
	if invariants.Enabled {
		invariants.Check("vclock.Siblings", Siblings[T]{s.seen.Merge(seen), live}.checkInvariants())
	}
	return Siblings[T]{s.seen.Merge(seen), live}
}

// Without returns the siblings without the entries of ids in their context. An id keeps its entry
// while one of its values is left.
//
// It is safe only under the rule of [Clock.Without]: every replica has the same siblings, and no
// older ones are on their way to any of them. If an id writes again, it must continue above the
// number that it had.
func (s Siblings[T]) Without(ids ...string) Siblings[T] {
	ids = slices.DeleteFunc(slices.Clone(ids), func(id string) bool {
		return slices.ContainsFunc(s.live, func(v version[T]) bool { return v.dot.ID == id })
	})
	return Siblings[T]{s.seen.Without(ids...), s.live}
}

// Merge returns the siblings that combine the state of two replicas. It keeps the values that
// both have, and those that one has and whose writes the other does not know. It is commutative,
// associative and idempotent. If o contains nothing new, Merge returns s.
func (s Siblings[T]) Merge(o Siblings[T]) Siblings[T] {
	known := cursor{enc: o.seen.enc}
	there := o.live // the versions of o that are not before the current one of s
	mine := filter(s.live, func(d Dot) bool {
		if d.N > known.seek(d.ID) {
			return true
		}
		for len(there) > 0 && before(there[0].dot, d) {
			there = there[1:]
		}
		return len(there) > 0 && there[0].dot == d
	})
	known = cursor{enc: s.seen.enc}
	theirs := filter(o.live, func(d Dot) bool { return d.N > known.seek(d.ID) })
	if invariants.Enabled {
		invariants.Check("vclock.Siblings", Siblings[T]{s.seen.Merge(o.seen), interleave(mine, theirs)}.checkInvariants())
	}
	return Siblings[T]{s.seen.Merge(o.seen), interleave(mine, theirs)}
}

// Compare returns the relation between the contexts of s and o. It ignores the values, so a value
// and its tombstone are Equal. To find out whether a replica is outdated, use Equal.
func (s Siblings[T]) Compare(o Siblings[T]) Ordering { return s.seen.Compare(o.seen) }

// Equal reports whether s and o have equal contexts and values of the same writes. It does not
// compare the values, because a dot identifies one value.
func (s Siblings[T]) Equal(o Siblings[T]) bool {
	return s.seen == o.seen && slices.EqualFunc(s.live, o.live, func(a, b version[T]) bool { return a.dot == b.dot })
}

// Reconcile replaces all values by the one that f returns for them, and returns the siblings
// after that write through the server id. f receives the values in the order of All, and may keep
// and modify the slice. If there are no values, Reconcile does nothing.
//
// Call it only if Len is above 1, and only on one replica, whose result the others merge.
// If several replicas do it at the same time, their results are in conflict again. With a
// single value it is a normal write, which can cause an unnecessary conflict.
func (s Siblings[T]) Reconcile(id string, f func([]T) T) Siblings[T] {
	if len(s.live) == 0 {
		return s
	}
	r, _ := s.Put(s.seen, id, f(slices.Collect(s.Values())))
	return r
}

// Latest returns the newest value, for stores in which the last writer wins. newer reports
// whether a is newer than b, for example by timestamps in the values. It must be a strict weak
// order. Of equally new values, Latest returns the first one in the order of All, so that every
// replica chooses the same. Latest does not write; call Reconcile or Put with the result. It
// returns false if there is no value.
func (s Siblings[T]) Latest(newer func(a, b T) bool) (T, bool) {
	var best T
	for i := range s.live {
		if i == 0 || newer(s.live[i].value, best) {
			best = s.live[i].value
		}
	}
	return best, len(s.live) > 0
}

// cursor looks up ascending ids in an encoded clock, in one pass.
type cursor struct {
	enc string
	i   int
}

// seek returns the counter of id, which must not be less than the previous id.
func (c *cursor) seek(id string) uint64 {
	for c.i < len(c.enc) {
		have, n, end := entryAt(c.enc, c.i)
		if have == id {
			return n
		}
		if have > id {
			return 0
		}
		c.i = end
	}
	return 0
}

// before is the order of versions: ascending by id, and the newest first.
func before(a, b Dot) bool { return a.ID < b.ID || a.ID == b.ID && a.N > b.N }

// filter returns the versions for which keep returns true, or live itself if these are all. It
// calls keep once for each version, in order. A new slice does not refer to dropped values.
func filter[T any](live []version[T], keep func(Dot) bool) []version[T] {
	for i := range live {
		if keep(live[i].dot) {
			continue
		}
		kept := append(make([]version[T], 0, len(live)-1), live[:i]...)
		for _, v := range live[i+1:] {
			if keep(v.dot) {
				kept = append(kept, v)
			}
		}
		return kept
	}
	return live
}

// interleave merges two ordered lists that have no dot in common.
func interleave[T any](a, b []version[T]) []version[T] {
	switch {
	case len(a) == 0:
		return b
	case len(b) == 0:
		return a
	}
	all := make([]version[T], 0, len(a)+len(b))
	for len(a) > 0 && len(b) > 0 {
		if before(a[0].dot, b[0].dot) {
			all = append(all, a[0])
			a = a[1:]
		} else {
			all = append(all, b[0])
			b = b[1:]
		}
	}
	return append(append(all, a...), b...)
}
