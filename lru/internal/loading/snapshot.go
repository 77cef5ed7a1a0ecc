package loading

import (
	"io"
	"time"

	"github.com/distkit/distkit/lru/internal/cache"
)

func (e *engine) Each(yield func(Key, Value) bool)         { cache.EachCopy(&e.copier, yield) }
func (e *engine) WriteSnapshot(w io.Writer) (int64, error) { return e.copier.WriteTo(w) }

func (e *engine) ReadSnapshot(r io.Reader, age time.Duration) (int64, error) {
	const forZero = false
	encoded, n, err := cache.ReadEncodingAs[Key, Value](e.copier.Types, r, age, forZero)
	if err != nil {
		return n, err
	}
	return n, e.copier.Restore(encoded)
}

// export converts an item to a plain value and expiration for a snapshot. It returns false for
// negative, expired and dirty entries, which snapshots omit.
func (e *engine) export(key Key, it item, exp cache.Expiration, now int64) (Value, cache.Expiration, bool) {
	exp.ExplicitTTL = it.explicitTTL
	if it.expires != never {
		exp.Deadline = it.expires
	}
	_, unsaved := e.dirtyWrite(key)
	return it.value, exp, !it.absent && now < it.expires && !unsaved
}

// restore converts a value from a snapshot to an item. The value's age is unknown, so it is due for
// refresh immediately.
func (e *engine) restore(value Value, exp cache.Expiration, now int64) (item, cache.Expiration) {
	it := item{value, Validity{nextLoad: now, expires: never, explicitTTL: exp.ExplicitTTL}}
	if exp.Deadline != never && !e.freshness.Sliding {
		it.expires = exp.Deadline
		exp.Deadline = cache.Later(exp.Deadline, e.freshness.StaleIfError)
	}
	return it, cache.Expiration{Deadline: exp.Deadline}
}
