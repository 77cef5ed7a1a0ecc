package tlog

import (
	"sync/atomic"

	"github.com/distkit/distkit/internal/nocopy"
	"github.com/distkit/distkit/merkle"
	"github.com/distkit/distkit/merkle/internal/merklehash"
)

// Log is an append-only log whose [Log.Root] commits to all its entries and their order. It
// stores hashes, not entries, and takes 64 bytes for each entry, but at least 1.5 KiB. The
// zero Log is empty and ready for use. A Log must not be copied.
//
// Append hashes the entry and, on average, one node. A proof takes O(log n) time, and
// computes no hashes if the last proofs were for the same size. A [Frontier] needs only
// O(log n) memory to append entries and to compute the root, but makes no proofs.
//
// Only one goroutine at a time may append or decode. Any number may read at the same time,
// without a lock. Each call sees the log at one moment. To make several calls that see the
// same moment, take a [Log.Snapshot].
type Log struct {
	NoEncoding nocopy.Hidden // makes encoders return an error instead of {}

	s atomic.Pointer[store] // decoding replaces it, so that snapshots do not change
}

// NewLog returns an empty log, which is the same as the zero Log.
func NewLog() *Log { return new(Log) }

func (l *Log) store() *store {
	s := l.s.Load()
	if s == nil {
		s = newStore()
		l.s.Store(s)
	}
	return s
}

// Append adds an entry and returns its index.
func (l *Log) Append(entry []byte) (index uint64) {
	s := l.store()
	return s.append(leafHash(s.hasher, entry))
}

// AppendHash adds the entry whose [LeafHash] is leaf and returns its index.
func (l *Log) AppendHash(leaf merkle.Hash) (index uint64) { return l.store().append(leaf) }

// AppendAll adds the entries in order and returns the index of the first one. It hashes
// blocks of 4096 entries on all processors. Readers see either none or all of the new
// entries.
func (l *Log) AppendAll(entries [][]byte) (first uint64) {
	return l.store().extend(len(entries), func(h *merklehash.Hasher, i int) merkle.Hash { return leafHash(h, entries[i]) })
}

// Snapshot returns a View of the log that does not change when entries are appended. It
// copies nothing. You may call it while another goroutine appends.
func (l *Log) Snapshot() *View {
	v := l.view()
	return &v
}

// view loads the size once. All entries below this size have been written.
func (l *Log) view() View {
	s := l.s.Load()
	if s == nil {
		return View{}
	}
	return View{s: s, size: s.size.Load()}
}

// Size returns the number of entries.
func (l *Log) Size() uint64 {
	v := l.view()
	return v.Size()
}

// Root returns the root of the whole log, or [EmptyRoot] if it is empty. It computes at
// most log2(n) hashes, and none from the third call for the same size on.
func (l *Log) Root() merkle.Hash {
	v := l.view()
	return v.Root()
}

// RootAt returns the root that the log had when it had size entries. It returns
// merkle.ErrRange if size is larger than the log.
func (l *Log) RootAt(size uint64) (merkle.Hash, error) {
	v := l.view()
	return v.RootAt(size)
}

// Leaf returns the leaf hash of an entry. It returns merkle.ErrRange if the log has no
// entry with this index.
func (l *Log) Leaf(index uint64) (merkle.Hash, error) {
	v := l.view()
	return v.Leaf(index)
}

// Inclusion returns the proof that the log had the entry at index when it had size entries.
// Pass it to [VerifyInclusion]. It consists of the siblings from the leaf up, at most
// log2(size) rounded up. Inclusion returns merkle.ErrRange unless index < size <= Size.
func (l *Log) Inclusion(index, size uint64) ([]merkle.Hash, error) {
	v := l.view()
	return v.Inclusion(index, size)
}

// AppendInclusion appends the proof of [Log.Inclusion] to dst. It does not allocate if dst
// has enough capacity.
func (l *Log) AppendInclusion(dst []merkle.Hash, index, size uint64) ([]merkle.Hash, error) {
	v := l.view()
	return v.AppendInclusion(dst, index, size)
}

// Consistency returns the proof that the log of newSize entries begins with the same
// entries as the log of oldSize entries. Pass it to [VerifyConsistency]. It returns
// merkle.ErrRange unless 1 <= oldSize <= newSize <= Size. An old size of 0 is not allowed,
// because every log is consistent with the empty one.
func (l *Log) Consistency(oldSize, newSize uint64) ([]merkle.Hash, error) {
	v := l.view()
	return v.Consistency(oldSize, newSize)
}

// AppendConsistency appends the proof of [Log.Consistency] to dst. It does not allocate if
// dst has enough capacity.
func (l *Log) AppendConsistency(dst []merkle.Hash, oldSize, newSize uint64) ([]merkle.Hash, error) {
	v := l.view()
	return v.AppendConsistency(dst, oldSize, newSize)
}

// SubtreeInclusion returns the proof that the subtree of the entries [start, end) has the
// entry at index. Pass it to [VerifySubtreeInclusion]. It returns merkle.ErrRange if the
// range does not contain index or is not a subtree: start must be a multiple of the smallest
// power of two that is at least its length, as in [0, 6) and [4, 7), but not [2, 6).
func (l *Log) SubtreeInclusion(start, end, index uint64) ([]merkle.Hash, error) {
	v := l.view()
	return v.SubtreeInclusion(start, end, index)
}

// SubtreeConsistency returns the proof that the log of size entries contains the subtree of
// the entries [start, end). Pass it to [VerifySubtreeConsistency]. It returns
// merkle.ErrRange if size is larger than the log, or if the range is not a subtree of the
// first size entries.
func (l *Log) SubtreeConsistency(start, end, size uint64) ([]merkle.Hash, error) {
	v := l.view()
	return v.SubtreeConsistency(start, end, size)
}

// SubtreeRoot returns the root of the subtree of the entries [start, end), or [EmptyRoot]
// if the range is empty. It returns merkle.ErrRange if the range is not a subtree of the
// log.
func (l *Log) SubtreeRoot(start, end uint64) (merkle.Hash, error) {
	v := l.view()
	return v.SubtreeRoot(start, end)
}

// Batch returns one proof that the log had the entries at all indexes when it had size
// entries. Pass it to [VerifyBatch]. For k of n entries it has about k*log2(n/k) hashes,
// while single proofs have k*log2(n). Batch returns merkle.ErrRange if there are no
// indexes, if they are not in strictly ascending order, or if size or an index is too
// large.
func (l *Log) Batch(size uint64, indexes ...uint64) ([]merkle.Hash, error) {
	v := l.view()
	return v.Batch(size, indexes...)
}

// Frontier returns the frontier of the whole log. You can append further entries to it
// without keeping the log in memory.
func (l *Log) Frontier() *Frontier {
	v := l.view()
	return v.Frontier()
}
