package loading

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/distkit/distkit/lru/internal/cache"
	"github.com/distkit/distkit/lru/internal/inflight"
	"github.com/distkit/distkit/lru/internal/task"
	"github.com/distkit/distkit/lru/internal/writeback"
)

func (b *Backed[K, V]) Set(ctx context.Context, key K, value V, ttl time.Duration) error {
	return b.write(ctx, &change[K, V]{key: key, value: value, ttl: ttl})
}

func (b *Backed[K, V]) Delete(ctx context.Context, key K) error {
	return b.write(ctx, &change[K, V]{key: key, deletes: true})
}

// change is a write of a value, or a deletion.
type change[K comparable, V any] struct {
	key     K
	hash    uint64
	value   V
	deletes bool
	ttl     time.Duration // as for SetWithTTL

	// Update writes only if nothing else was written since it read the value.
	state     *inflight.Key[K, item[V]]
	writes    uint64
	continues bool  // the lifetime of the old value
	expires   int64 // of the old value
}

// result returns what readers get after c.
func (c *change[K, V]) result() result[item[V]] {
	if c.deletes {
		return result[item[V]]{Err: ErrNotFound}
	}
	return result[item[V]]{Value: item[V]{value: c.value}}
}

// outdated reports whether another write came first. The shard is locked.
func (c *change[K, V]) outdated() bool { return c.state != nil && c.state.Writes != c.writes }

// errOutdated makes Update try again.
var errOutdated = errors.New("lru: the value has changed")

func (b *Backed[K, V]) write(ctx context.Context, c *change[K, V]) error {
	if b.closed.Load() {
		return ErrClosed
	}
	c.hash = b.cache.Hash(c.key)
	if b.unsaved != nil {
		return b.writeBehind(ctx, c)
	}
	return b.writeNow(ctx, c)
}

// entry returns the item for the value of c. It calls functions of the user, so no lock is held.
func (b *Backed[K, V]) entry(c *change[K, V]) (item[V], cache.EntryMeta) {
	// A value that was set has no load time, so use that of the last load.
	r := item[V]{value: c.value}
	life := b.freshness.begin(c.key, &r, time.Duration(b.lastLoad.Load()), c.ttl)
	r.own = r.own || c.continues
	if c.continues && c.expires != never {
		r.expires = c.expires
		life = max(1, b.freshness.kept(&r, b.freshness.clock.Now()))
	}
	meta := b.cache.Meta(c.key, &r, life)
	meta.Updates = c.continues // with WithSliding the cache has the lifetime
	return r, meta
}

// save is a call of Save or Delete in progress.
type save[K comparable, V any] struct {
	change[K, V]
	b     *Backed[K, V]
	task  task.Task
	write *inflight.Write[K, item[V]]
	saved fetched[item[V]] // by Run
	err   error            // by End
	known atomic.Bool      // err is set, or the caller has left
	panic atomic.Pointer[task.Panic]
}

// writeNow writes to the Store, and then to the cache.
func (b *Backed[K, V]) writeNow(ctx context.Context, c *change[K, V]) error {
	w := &save[K, V]{change: *c, b: b}
	spec := task.Spec{Name: "Save", Limit: b.writes.SaveTimeout, Attached: true}
	if c.deletes {
		spec.Name = "Delete"
	}
	if !b.admit() {
		return ErrClosed
	}
	if err := w.waitForTurn(ctx); err != nil {
		b.tasks.Done()
		return err
	}
	w.task.Init(ctx, &b.tasks, spec, w)
	if b.callbacks {
		w.task.Go()
	} else {
		w.task.Lead(ctx.Done())
	}
	if !w.task.Wait(ctx.Done()) {
		// The Store has the same context, and its answer says more than the error of ctx.
		t := time.NewTimer(task.Unwinding)
		defer t.Stop()
		if !waitFor(context.Background(), w.task.Settled(), t.C) {
			if w.known.Swap(true) && w.err != nil {
				return w.err
			}
			return ctx.Err()
		}
	}
	<-w.write.Done() // the limit may have settled the task just when End began
	b.raise(w.panic.Load())
	return w.err
}

// waitForTurn puts w into the queue of its key, and waits until it may begin.
func (w *save[K, V]) waitForTurn(ctx context.Context) error {
	s := w.b.cache.Lock(w.hash, w.key)
	if _, busy := s.Inflight().Pending(w.key); w.outdated() || w.state != nil && busy != nil {
		s.Unlock()
		if busy != nil && !waitFor(ctx, busy.Done(), nil) {
			return ctx.Err()
		}
		return errOutdated
	}
	w.write = s.Inflight().Write(w.key, w.result())
	w.write.Begun = w.b.now()
	s.Unlock()
	if waitFor(ctx, w.write.Turn(), nil) {
		return nil
	}
	s = w.b.cache.Lock(w.hash, w.key)
	defer s.Unlock()
	if w.write.Leave() {
		return ctx.Err()
	}
	return nil // its turn came at the same time
}

func (w *save[K, V]) Run(ctx context.Context) {
	b, r := w.b, &w.saved
	if b.aborted.Load() {
		r.err = errAborted
	} else if w.deletes {
		r.err = b.delete(ctx, w.key)
	} else if r.err = b.store.Save(ctx, w.key, w.value); r.err == nil && !b.writes.Around {
		r.value, r.meta = b.entry(&w.change)
	}
}

// delete deletes key from the Store. It is no error if key is not there.
func (b *Backed[K, V]) delete(ctx context.Context, key K) error {
	if err := b.store.Delete(ctx, key); !errors.Is(err, ErrNotFound) {
		return err
	}
	return nil
}

func (w *save[K, V]) End(failure error) {
	b := w.b
	if p, ok := failure.(*task.Panic); ok {
		w.panic.Store(p)
	}
	r := w.saved.or(b.failed(failure, errSavePanic))
	w.err = r.err
	if r.err != nil {
		b.saveErrors.Add(1)
	}
	if w.known.Swap(true) && errors.Is(r.err, ErrTimeout) {
		b.report(task.KeyError[K]{Key: w.key, Err: r.err})
	}
	s := b.cache.LockFor(w.hash, w.key, r.meta)
	if r.err == nil && !w.deletes && !b.writes.Around && w.write.Cacheable() {
		s.Put(&r.value)
	} else {
		s.Delete()
	}
	w.write.Finish(r.err != nil)
	evicted := s.Commit()
	if b.config.Observer != nil {
		b.observe(w.task.Parent(), Event{Method: w.task.Name(), Keys: 1, Duration: w.task.Age(), Err: r.err})
	}
	task.Catch(evicted.Report, w.panic.Store)
}

// Late drops the key, because the Store may have overwritten a newer value.
func (w *save[K, V]) Late() {
	task.Catch(func() { w.b.Invalidate(w.key) }, func(p *task.Panic) {
		w.b.report(task.KeyError[K]{Key: w.key, Err: w.b.failed(p, errCallbackPanic)})
	})
}

func (b *Backed[K, V]) newBuffer() *writeback.Buffer[K, V] {
	c := writeback.Config[K, V]{
		Save: b.store.Save, SaveAll: b.store.SaveAll, Delete: b.delete,
		Interval: b.writes.FlushInterval, Limit: b.writes.DirtyLimit, Timeout: b.writes.SaveTimeout,
		Unreturned: func(failure error) error { return b.failed(failure, errSavePanic) },
		Report:     b.report,
	}
	if b.config.Observer != nil {
		c.Observe = func(t *task.Task, keys int, err error) {
			b.observe(t.Parent(), Event{Method: t.Name(), Keys: keys, Duration: t.Age(), Err: err, Background: true})
		}
	}
	return writeback.New(c)
}

// writeBehind caches the value and marks it as unsaved. If DirtyLimit is reached, it
// waits.
func (b *Backed[K, V]) writeBehind(ctx context.Context, c *change[K, V]) (err error) {
	if c.key != c.key {
		return errors.New("lru: key is not equal to itself, want one that is")
	}
	var r item[V]
	var meta cache.EntryMeta
	if !c.deletes {
		r, meta = b.entry(c)
	}
	for reserved := false; ; {
		s := b.cache.LockFor(c.hash, c.key, meta)
		outdated := c.outdated()
		put := !outdated && b.unsaved.Put(c.key, writeback.Write[V]{Value: c.value, Deleted: c.deletes, Context: ctx}, reserved)
		switch {
		case outdated && reserved:
			b.unsaved.Unreserve()
		case put && c.deletes:
			s.Inflight().Wrote(c.key, c.result())
			s.Delete()
		case put:
			s.Inflight().Wrote(c.key, c.result())
			s.Put(&r)
		}
		s.Commit().Report()
		if put {
			return nil
		} else if outdated {
			return errOutdated
		}
		if reserved, err = b.unsaved.Reserve(ctx, c.key); err == writeback.ErrClosed {
			return ErrClosed
		} else if err != nil {
			return fmt.Errorf("%w: %d: %w", ErrFull, b.writes.DirtyLimit, err)
		}
	}
}

func (b *Backed[K, V]) Update(ctx context.Context, key K, f func(old V, ok bool) (V, bool)) (value V, err error) {
	h := b.cache.Hash(key)
	for {
		if value, err = b.tryUpdate(ctx, h, key, f); err != errOutdated {
			return value, err
		}
	}
}

func (b *Backed[K, V]) tryUpdate(ctx context.Context, h uint64, key K, f func(old V, ok bool) (V, bool)) (none V, err error) {
	s := b.cache.Lock(h, key)
	c := change[K, V]{key: key, state: s.Inflight().Hold(key)}
	c.writes = c.state.Writes
	s.Unlock()
	defer func() {
		s := b.cache.Lock(h, key)
		defer s.Unlock()
		c.state.Release()
	}()
	w := waiter[K, V]{key: key, hash: h, demand: newest}
	b.raise(b.miss(ctx, &w))
	if err = w.result.Err; err == nil {
		err = w.result.LoadErr
	}
	if err != nil && !errors.Is(err, ErrNotFound) {
		return none, err
	}
	if r, ok := b.cache.Peek(key); ok && r.own && !r.absent {
		c.continues, c.expires = true, r.expires
	}
	fresh, keep := f(w.result.Value.value, err == nil)
	c.deletes = !keep
	if keep {
		c.value = fresh
	}
	if err := b.write(ctx, &c); err != nil {
		return none, err
	}
	return c.value, nil
}
