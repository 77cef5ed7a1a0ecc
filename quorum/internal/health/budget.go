package health

import "sync/atomic"

const (
	token       = 1e9         // one call, in the unit of Budget.spent
	tokenCap    = 10 * token  // the size of the bucket
	maxBorrowed = 100 * token // how far Borrow may overdraw the bucket
)

// Budget is a token bucket of hedged calls that reads fill. It holds ten calls, and its zero
// value is full.
type Budget struct{ spent atomic.Int64 }

// Earn adds a fraction of a call.
func (b *Budget) Earn(calls float64) {
	for {
		spent := b.spent.Load()
		if spent == 0 || b.spent.CompareAndSwap(spent, max(0, spent-max(1, int64(calls*token)))) {
			return
		}
	}
}

// Borrow takes a call that is made even if the bucket is empty. Later reads pay back up to a
// hundred such calls.
func (b *Budget) Borrow() {
	if b.spent.Add(token) > tokenCap+maxBorrowed {
		b.spent.Add(-token)
	}
}

// Spend takes one call from the bucket, and reports whether there was one.
func (b *Budget) Spend() bool {
	if b.spent.Add(token) <= tokenCap {
		return true
	}
	b.spent.Add(-token)
	return false
}
