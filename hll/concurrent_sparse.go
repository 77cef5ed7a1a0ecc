package hll

import (
	"sync"
	"sync/atomic"
)

// concurrentTokens is the token set of a sparse Concurrent. Reads are lock-free, and writers must
// hold the mutex.
type concurrentTokens struct {
	sync.Mutex
	table     atomic.Pointer[tokenTable]
	n         int  // number of tokens; guarded by the mutex
	keepTable bool // set by reset: release retains the table for reuse
}

// tokenTable is a hash table with linear probing that is at most 3/4 full. Each slot holds a
// token's bitwise complement, so that 0 can mark an empty slot: the complement of 0 would be a
// token with 63 zeros, which does not exist.
type tokenTable []uint32

// load returns the current table, which may be nil. The table is safe to read while writers modify
// or replace it.
func (t *concurrentTokens) load() tokenTable {
	if table := t.table.Load(); table != nil {
		return *table
	}
	return nil
}

// home returns the slot at which the search for token starts.
func (t tokenTable) home(token uint32) int { return int(uint64(token) * uint64(len(t)) >> 32) }

// find returns the slot that holds token, or else the empty slot where it belongs. The table must
// have a nonzero length.
func (t tokenTable) find(token uint32) (slot *uint32, ok bool) {
	for i := t.home(token); ; i++ {
		if i == len(t) {
			i = 0
		}
		slot = &t[i]
		switch atomic.LoadUint32(slot) {
		case ^token:
			return slot, true
		case 0:
			return slot, false
		}
	}
}

func (t tokenTable) has(token uint32) bool {
	if len(t) == 0 {
		return false
	}
	_, ok := t.find(token)
	return ok
}

// all yields the tokens in no particular order.
func (t tokenTable) all(yield func(token uint32) bool) {
	for i := range t {
		if c := atomic.LoadUint32(&t[i]); c != 0 && !yield(^c) {
			return
		}
	}
}

// counts returns the number of tokens and the histogram of their zeros.
func (t tokenTable) counts() (n int, c zeroCounts) {
	for token := range t.all {
		c.add(token)
		n++
	}
	return n, c
}

// add inserts a token that is not yet in the set, growing the table if necessary. The caller must
// hold the mutex.
func (t *concurrentTokens) add(token uint32) {
	table := t.load()
	if t.n == len(table)/4*3 {
		larger := make(tokenTable, max(4, 2*len(table)))
		for old := range table.all {
			slot, _ := larger.find(old)
			*slot = ^old
		}
		table = larger
		t.table.Store(&larger)
	}
	slot, _ := table.find(token)
	atomic.StoreUint32(slot, ^token)
	t.n++
}

// release frees the table once the sketch is dense, unless the sketch has ever been reset and is
// therefore likely to need the table again.
func (t *concurrentTokens) release() {
	if !t.keepTable {
		t.table.Store(nil)
		t.n = 0
	}
}

// reset removes all tokens but retains the table.
func (t *concurrentTokens) reset() {
	table := t.load()
	for i := range table {
		atomic.StoreUint32(&table[i], 0)
	}
	t.n = 0
	t.keepTable = true
}

func (t *concurrentTokens) sizeBytes() int { return 4 * cap(t.load()) }
