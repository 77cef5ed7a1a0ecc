package health

import "sync/atomic"

// Background has the slots for calls that outlive their operation. A replica may hold no
// more slots than it leaves free, so one holds at most half of them, two hold a third
// each, and the others always find some (dynamic thresholds; Choudhury and Hahne 1998).
//
// The rule applies to healthy replicas too, because a replica that has begun to hang can
// take all slots before it counts as silent.
type Background struct {
	// Limit is the number of slots. Set it before use.
	Limit int64

	used atomic.Int64
}

// allows reports whether one more slot may be taken while used of them are, by a replica that
// would then hold the given number. A replica may always take its first slot, or a limit of 1
// would be useless.
func (b *Background) allows(slots, used int64) bool {
	return used < b.Limit && (slots == 1 || slots < b.Limit-used)
}

// Acquire takes a slot for a call of r, if r may have one.
func (b *Background) Acquire(r *Replica) bool {
	slots := r.slots.Add(1)
	for used := b.used.Load(); b.allows(slots, used); used = b.used.Load() {
		if b.used.CompareAndSwap(used, used+1) {
			return true
		}
	}
	r.slots.Add(-1)
	return false
}

// Release frees a slot of r.
func (b *Background) Release(r *Replica) {
	r.slots.Add(-1)
	b.used.Add(-1)
}

// Full reports whether r has its share of the slots.
func (b *Background) Full(r *Replica) bool {
	return b.Limit > 0 && !b.allows(r.slots.Load()+1, b.used.Load())
}

// Used returns the number of slots that are taken. It never exceeds Limit.
func (b *Background) Used() int { return int(b.used.Load()) }
