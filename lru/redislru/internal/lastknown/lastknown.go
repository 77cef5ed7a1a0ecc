// Package lastknown remembers what a Shared knows about the keys that have no local copy: that Redis had no value,
// or what this process wrote. WithStaleIfError falls back to these records during an outage.
//
// They are kept outside the local cache, so that they displace no copy, and in two queues, so that absent keys,
// which clients can invent, displace no written value.
package lastknown

import (
	"container/list"
	"crypto/sha256"
	"sync"
	"time"

	"github.com/distkit/distkit/lru/internal/cache"
)

// digest stands for a key, which can be long or secret.
type digest [sha256.Size]byte

// Table holds at most one record per key. It is safe for concurrent use. A nil Table records nothing.
type Table struct {
	maxAge   time.Duration
	capacity int // for each queue
	weighted bool

	mu              sync.Mutex
	records         map[digest]*list.Element
	absent, written queue
	active          map[digest]*activity
}

// queue holds records, oldest first.
type queue struct {
	list.List
	weight int
}

type record struct {
	key      digest
	data     string // empty if the key was absent
	time     time.Time
	recalled bool
}

// activity tracks the operations in flight for one key.
type activity struct {
	ops, writes int
	started     uint64 // number of writes that have begun
}

// New returns a Table whose records last for maxAge. It holds up to capacity records of each kind or, if weighted
// is true, about that many bytes.
func New(capacity int, weighted bool, maxAge time.Duration) *Table {
	return &Table{
		maxAge: maxAge, capacity: capacity, weighted: weighted,
		records: map[digest]*list.Element{}, active: map[digest]*activity{},
	}
}

// Op is a read or write in flight. Call one of the methods that describe its result, unless it failed, and then End.
type Op struct {
	table    *Table
	key      digest
	activity *activity
	isWrite  bool
	alone    bool   // no other write was in flight at the start
	started  uint64 // activity.started at the start
}

// BeginRead must be called before a read is sent to Redis.
func (t *Table) BeginRead(key string) Op { return t.begin(key, false) }

// BeginWrite must be called before a write is sent to Redis.
func (t *Table) BeginWrite(key string) Op { return t.begin(key, true) }

func (t *Table) begin(key string, isWrite bool) Op {
	if t == nil {
		return Op{}
	}
	op := Op{table: t, key: sha256.Sum256([]byte(key)), isWrite: isWrite}
	t.mu.Lock()
	defer t.mu.Unlock()
	a := t.active[op.key]
	if a == nil {
		a = new(activity)
		t.active[op.key] = a
	}
	op.alone = a.writes == 0
	a.ops++
	if isWrite {
		a.writes++
		a.started++
	}
	op.activity, op.started = a, a.started
	return op
}

// End ends the operation.
func (op Op) End() {
	t := op.table
	if t == nil {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if op.isWrite {
		op.activity.writes--
	}
	op.activity.ops--
	if op.activity.ops == 0 {
		delete(t.active, op.key)
	}
}

// Left records the key's Redis string after the operation, which is empty if it has none.
func (op Op) Left(data string) {
	op.apply(func(t *Table) {
		t.remove(op.key)
		t.add(&record{key: op.key, data: data, time: time.Now()})
	})
}

// Found records that a read returned data, which outdates a different record. An equal one stays, because the
// write's own invalidation can arrive during the read, and keep its result out of the local cache.
func (op Op) Found(data []byte) {
	op.apply(func(t *Table) {
		if e := t.records[op.key]; e != nil && (len(data) == 0 || e.Value.(*record).data != string(data)) {
			t.remove(op.key)
		}
	})
}

// Exists records that the key has a value, but not which.
func (op Op) Exists() {
	op.apply(func(t *Table) {
		if e := t.records[op.key]; e != nil && e.Value.(*record).data == "" {
			t.remove(op.key)
		}
	})
}

// apply calls change unless another write overlapped op, in which case Redis may have run them in either order.
// A read then leaves the record to that write, and a write leaves the key with no record.
func (op Op) apply(change func(*Table)) {
	t := op.table
	if t == nil {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if op.alone && op.activity.started == op.started {
		change(t)
	} else if op.isWrite {
		t.remove(op.key)
	}
}

// Recall returns the data that was last passed to Left for key, and reports whether there is such a record. first
// is true only the first time that a record is returned.
func (t *Table) Recall(key string) (data string, first, ok bool) {
	if t == nil {
		return "", false, false
	}
	d := sha256.Sum256([]byte(key))
	t.mu.Lock()
	defer t.mu.Unlock()
	e := t.records[d]
	if e == nil {
		return "", false, false
	}
	r := e.Value.(*record)
	if time.Since(r.time) >= t.maxAge {
		return "", false, false
	}
	first = !r.recalled
	r.recalled = true
	return r.data, first, true
}

func (t *Table) queueOf(r *record) *queue {
	if r.data == "" {
		return &t.absent
	}
	return &t.written
}

func (t *Table) weigh(r *record) int {
	if !t.weighted {
		return 1
	}
	return int(cache.EmptyWeight(uint64(t.capacity))) + len(r.data)
}

// add adds a record for a key that has none, and drops those that have expired or no longer fit.
func (t *Table) add(r *record) {
	if t.weigh(r) > t.capacity {
		return
	}
	q := t.queueOf(r)
	for q.Len() > 0 {
		oldest := q.Front().Value.(*record)
		if t.weigh(r) <= t.capacity-q.weight && r.time.Sub(oldest.time) < t.maxAge {
			break
		}
		t.remove(oldest.key)
	}
	t.records[r.key] = q.PushBack(r)
	q.weight += t.weigh(r)
}

func (t *Table) remove(key digest) {
	if e := t.records[key]; e != nil {
		r := e.Value.(*record)
		q := t.queueOf(r)
		q.Remove(e)
		q.weight -= t.weigh(r)
		delete(t.records, key)
	}
}
