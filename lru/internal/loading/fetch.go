package loading

import (
	"context"
	"errors"
	"time"

	"github.com/distkit/distkit/lru/internal/cache"
	"github.com/distkit/distkit/lru/internal/task"
)

// This file makes a Backed the source of its loads.

func (b *Backed[K, V]) fetch(ctx context.Context, l *load[K, item[V]]) {
	c := &l.calls[0]
	var ttl time.Duration
	switch {
	case b.aborted.Load():
		for i := range l.calls {
			l.calls[i].err = errAborted
		}
	case len(l.calls) > 1:
		b.fetchAll(ctx, l.calls)
	case b.store.LoadWithTTL != nil:
		c.value.value, ttl, c.err = b.store.LoadWithTTL(ctx, c.key)
	default:
		c.value.value, c.err = b.store.Load(ctx, c.key)
	}
	var took time.Duration
	if b.freshness.checksAge() {
		took = l.task.Age()
		if c.err == nil {
			b.lastLoad.Store(int64(took))
		}
	}
	for i := range l.calls {
		b.describe(&l.calls[i], took, ttl)
	}
}

func (b *Backed[K, V]) fetchAll(ctx context.Context, calls []call[K, item[V]]) {
	keys := make([]K, len(calls))
	for i := range calls {
		keys[i] = calls[i].key
	}
	values, err := b.store.LoadAll(ctx, keys)
	for i := range calls {
		c, ok := &calls[i], false
		c.value.value, ok = values[c.key]
		c.err = err
		if err == nil && !ok {
			c.err = ErrNotFound
		}
	}
}

// describe makes the cache entry for what c has fetched.
func (b *Backed[K, V]) describe(c *call[K, item[V]], took, ttl time.Duration) {
	switch {
	case c.err == nil:
		c.meta = b.cache.Meta(c.key, &c.value, b.freshness.begin(c.key, &c.value, took, ttl))
	case errors.Is(c.err, ErrNotFound) && b.freshness.NegativeTTL > 0:
		c.value, ttl = b.freshness.absence()
		c.meta = b.cache.Meta(c.key, &c.value, ttl)
		if c.meta.Weight == 0 {
			// That would pin it, and anybody can ask for absent keys.
			c.meta.Weight = uint32(min(absentWeight, max(1, b.cache.Cap()/1000)))
		}
	}
}

// absentWeight is the weight of the entry for an absent key if the weigher returns 0.
// In caches that count bytes, that is about its size.
const absentWeight = 256

// commit finishes the calls whose errors no caller gets only after OnError has got them.
func (b *Backed[K, V]) commit(l *load[K, item[V]], failure error) {
	var errs []task.KeyError[K]
	var finish []func()
	for i := range l.calls {
		c := &l.calls[i]
		f := c.or(failure)
		if later := b.commitCall(c, f); later != nil {
			errs, finish = append(errs, task.KeyError[K]{Key: c.key, Err: f.err}), append(finish, later)
		}
	}
	if len(errs) > 0 {
		b.reportFirst(errs)
		for _, f := range finish {
			f()
		}
	}
}

// commitCall gives f to the cache, and finishes c or returns a function that does.
func (b *Backed[K, V]) commitCall(c *call[K, item[V]], f *fetched[item[V]]) (later func()) {
	failed, timedOut := f.err != nil && !errors.Is(f.err, ErrNotFound), f.err != nil && errors.Is(f.err, ErrTimeout)
	b.count(failed)
	s := b.cache.LockFor(c.hash, c.key, f.meta)
	r := result[item[V]]{Value: f.value, Err: f.err}
	c.unheard = c.InBackground() && !c.Finished() || c.Abandoned() && timedOut
	switch {
	case failed:
		r = b.fallBack(s, c, r)
	case !c.Cacheable():
	case f.err == nil || f.value.absent:
		s.Put(&f.value)
	default:
		s.Delete()
	}
	if failed && c.unheard {
		later = b.finisher(c, r)
	} else {
		c.Finish(&r)
	}
	c.evicted = s.Commit()
	return later
}

// finisher returns a function that gives r to the waiters of c.
func (b *Backed[K, V]) finisher(c *call[K, item[V]], r result[item[V]]) func() {
	return func() {
		s := b.cache.Lock(c.hash, c.key)
		defer s.Unlock()
		c.Finish(&r)
	}
}

// fallBack returns the result of a load that has failed: the old value if there is one, and else r.
func (b *Backed[K, V]) fallBack(s *cache.Locked[K, item[V]], c *call[K, item[V]], r result[item[V]]) result[item[V]] {
	old, ok := s.Peek()
	if !ok || old.absent || c.Finished() {
		return r
	}
	if c.Cacheable() {
		old.failed(b.freshness.clock.Now())
		s.Replace(old)
	}
	c.unheard = true
	return result[item[V]]{Value: old, Stale: b.freshness.expired(&old), LoadErr: r.Err}
}
