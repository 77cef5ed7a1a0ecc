package httpquorum

import (
	"cmp"
	"slices"

	"github.com/distkit/distkit/merkle"
)

// A queue's mask decides where in the tree it starts. These are fractions of 2^64 whose multiples stay far apart.
const (
	peerStep = 0x9e3779b97f4a7c15 // between followers, so that two seldom ask for the same rows
	pullStep = 0x6a09e667f3bcc909 // between pulls, so that bad rows do not always come before the same others
)

// A queue holds the rows that a pull has yet to copy. A pull calls reset, add for each row that differs, and
// start. It then alternates between nextBatch and finishBatch until isEmpty.
//
// Each added entry is pending, unavailable, or no longer needed: this node has stored or skipped its row, or the peer
// no longer has it. A batch stays pending until finishBatch, so one that panics loses nothing.
//
// A row that fails goes to the tail, and each batch has twice as many rows as the last one finished. Batches
// therefore shrink to what a slow link, a busy store or large rows allow, and a few bad rows delay no other for
// long. A row is finished once no retry can help: it is stored, or the peer's reply shows that it cannot be sent.
type queue struct {
	pending     []entry
	unavailable []entry // the rows that the peer cannot send, which wait for the next pull
	err         error   // why it cannot send the last of them; nil exactly if there are none
	batchSize   int     // from 1 to maxRows, after start
	mask        uint64  // the next start sorts by position XOR mask
}

func (q *queue) reset()        { *q = queue{mask: q.mask} }
func (q *queue) add(e entry)   { q.pending = append(q.pending, e) }
func (q *queue) isEmpty() bool { return len(q.pending) == 0 }

// start makes a batch's rows neighbors in the tree, so that storing them after a snapshot copies few of its nodes.
func (q *queue) start() {
	slices.SortFunc(q.pending, func(a, b entry) int { return cmp.Compare(a.position^q.mask, b.position^q.mask) })
	q.mask += pullStep
	q.batchSize = maxRows
}

// nextBatch returns a copy of the head of the queue, from which it first removes the entries in tree, since other
// peers have supplied those.
func (q *queue) nextBatch(tree *merkle.Tree) []entry {
	batch := make([]entry, 0, min(q.batchSize, len(q.pending)))
	seen := 0
	for ; seen < len(q.pending) && len(batch) < q.batchSize; seen++ {
		if !q.pending[seen].isIn(tree) {
			batch = append(batch, q.pending[seen])
		}
	}
	q.pending = q.pending[seen-len(batch):]
	copy(q.pending, batch)
	return batch
}

// finishBatch takes the results of copying the first rows of the latest batch, and returns how many are finished.
func (q *queue) finishBatch(results []error) (finished int) {
	tried := q.pending[:len(results)]
	q.pending = q.pending[len(results):]
	for i, err := range results {
		switch err {
		case nil:
			finished++
		case errRowNotIndexed, errRowTooLarge:
			finished++
			q.unavailable, q.err = append(q.unavailable, tried[i]), tried[i].failed(err)
		default:
			q.add(tried[i])
		}
	}
	q.batchSize = min(max(2*finished, 1), maxRows)
	return finished
}

// missing returns the positions of the pending and unavailable rows, in order.
func (q *queue) missing() (positions []uint64) {
	for _, e := range slices.Concat(q.pending, q.unavailable) {
		positions = append(positions, e.position)
	}
	slices.Sort(positions)
	return positions
}
