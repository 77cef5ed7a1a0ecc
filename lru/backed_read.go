package lru

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/distkit/distkit/lru/internal/inflight"
)

// Get returns the value of key, and loads it from the Store if necessary. If there is no
// value, the error wraps ErrNotFound. If key is being loaded or written, Get waits for the
// result. If ctx ends first, it returns the error of ctx. With StaleIfError, Get returns the
// expired value if the load fails, is slow, or ctx ends. A load is canceled when no caller
// needs it. Its result is not cached if the key was written or invalidated meanwhile.
//
// If the Store panics, the call that started the load panics with a [*PanicError], and the
// others return an error that wraps ErrLoadPanic and the PanicError.
func (b *Backed[K, V]) Get(ctx context.Context, key K) (V, error) {
	if err := b.open(); err != nil {
		var none V
		return none, err
	}
	h := b.cache.Hash(key)
	found, ok := b.cache.GetHashed(h, key)
	if ok && !found.absent && !b.freshness.checksAge() { // the usual case
		return found.value, nil
	}
	if ok {
		if r, ok := b.use(ctx, h, key, &found); ok {
			return r.value, r.err
		}
	}
	r, _, p := b.miss(ctx, h, key, staleIfSlow)
	if p != nil {
		raise(p)
	}
	return r.value, r.err
}

// hit answers from the cache.
func (b *Backed[K, V]) hit(ctx context.Context, h uint64, key K) (r result[V], ok bool) {
	found, ok := b.cache.GetHashed(h, key)
	if !ok {
		return r, false
	}
	return b.use(ctx, h, key, &found)
}

// use answers with a cached item unless it has expired.
func (b *Backed[K, V]) use(ctx context.Context, h uint64, key K, found *item[V]) (r result[V], ok bool) {
	switch b.freshness.state(found) {
	case stale:
		if b.counting {
			b.falseHits.Add(1)
		}
		return r, false
	case refreshDue:
		b.refresh(ctx, h, key)
	}
	return found.result(), true
}

// Peek returns the cached or unsaved value of key, and true if there is one. It never calls
// the Store, and does not count as an access.
func (b *Backed[K, V]) Peek(key K) (value V, ok bool) {
	if b.cache == nil {
		return value, false
	}
	if r, ok := b.cache.Peek(key); ok && !b.freshness.expired(&r) {
		return r.value, !r.absent
	}
	r, ok := b.lastUnsaved(key)
	return r.value, ok && r.err == nil
}

// lastUnsaved returns the last write of key if that is not saved yet.
func (b *Backed[K, V]) lastUnsaved(key K) (r result[V], ok bool) {
	if b.unsaved == nil {
		return r, false
	}
	w, ok := b.unsaved.Get(key)
	if r.value = w.Value; w.Deleted {
		r.err = ErrNotFound
	}
	return r, ok
}

// waiter is a caller that the cache did not answer. It has a result, or waits for a call
// or a write.
type waiter[K comparable, V any] struct {
	key      K
	hash     uint64
	result   result[V]
	answered bool
	call     *inflight.Call[K, result[V]]
	load     *storeLoad[K, V] // if this caller started the call
	led      *ledLoad[K, V]   // the same, if await does not wait for it
	settled  <-chan struct{}  // of the batch, if this caller started the call in one
	write    *inflight.Write[K, result[V]]
	left     bool  // it has stopped waiting
	hasStale bool  // there is a stale value, and the caller gets it at staleAt
	staleAt  int64 // by the clock of the cache
	gaveUp   bool  // it got the stale value because the Store was too slow
	refresh  bool  // it got the stale value, and nobody loads a new one
}

// demand is what a caller accepts from a cache that has only a stale value.
type demand uint8

const (
	staleIfSlow demand = iota // the stale value if the Store is slow
	staleAtOnce               // the stale value
	newest                    // only the value in the Store
)

// miss gets a value that the cache does not have, from the Store, an unsaved write or
// a load in progress. slow is true if the Store was so slow that the caller gets a stale
// value. If miss started a load that panicked, it returns the panic.
func (b *Backed[K, V]) miss(ctx context.Context, h uint64, key K, d demand) (r result[V], slow bool, p *inflight.Panic) {
	for {
		w := b.join(ctx, h, key, d, nil)
		if w.led != nil && !b.lead(ctx, w.led) && b.leave(&w, false) {
			return result[V]{err: ctx.Err()}, false, nil
		}
		if r, ok := b.await(ctx, &w); ok {
			if w.refresh {
				b.refresh(ctx, h, key)
			}
			return r, w.gaveUp, w.panicked(ctx)
		}
	}
}

// join finds out how a caller gets the value of key. If nobody loads it yet, it starts a
// load, or adds it to batch if that is not nil.
func (b *Backed[K, V]) join(ctx context.Context, h uint64, key K, d demand, batch *batchLoad[K, V]) (w waiter[K, V]) {
	w.key, w.hash = key, h
	s := b.stripe(h)
	s.mu.Lock()
	defer s.mu.Unlock()
	old, cached := b.cache.Peek(key)
	if w.result, w.answered = b.answer(s, key, &old, cached, d); w.answered {
		return w
	}
	usable := cached && !old.absent && d != newest
	now := b.freshness.clock.Now()
	begun := now
	if w.write = s.inflight.Writing(key); w.write != nil {
		begun = w.write.Begun
	} else if call := s.inflight.Call(key); call != nil {
		begun = call.Begun
	} else if ctx.Err() != nil {
		w.result, w.answered = b.lastResort(ctx, &old, usable), true
		return w
	}
	if usable {
		w.hasStale, w.staleAt = true, later(begun, b.freshness.staleWait(&old))
		if w.refresh = d == staleAtOnce; w.refresh || w.staleAt <= now {
			w.result, w.answered = result[V]{value: old.value}, true
			b.countLateHit()
			return w
		}
	}
	if w.write != nil {
		return w
	}
	if !w.hasStale && s.inflight.Call(key) == nil {
		if batch != nil {
			w.load, w.settled = batch.lead(s, h, key, now), batch.settled
		} else if w.led = b.startLed(ctx, s, h, key, now); w.led != nil {
			w.load = &w.led.storeLoad
		}
		if w.load != nil {
			w.call = w.load.call
			return w
		}
	}
	var started bool
	if w.call, started = s.inflight.Join(key); started {
		w.call.Begun = now
		w.load = &storeLoad[K, V]{b: b, stripe: s, hash: h, key: key, call: w.call}
		if batch == nil {
			w.load.start(ctx)
		} else {
			batch.add(w.load)
		}
	}
	return w
}

// answer returns the value of key if that needs no call of the Store: a value that was
// cached since the caller missed it, an unsaved one, or a stale one while the next
// load must wait.
func (b *Backed[K, V]) answer(s *stripe[K, V], key K, old *item[V], cached bool, d demand) (r result[V], ok bool) {
	if s.closed {
		return result[V]{err: ErrClosed}, true
	}
	if cached && !b.freshness.expired(old) {
		return old.result(), true
	}
	if r, ok = b.lastUnsaved(key); !ok && cached && !old.absent && d != newest && s.backsOff(key, b.freshness.clock.Now()) {
		r, ok = result[V]{value: old.value}, true
	}
	if ok {
		b.countLateHit()
	}
	return r, ok
}

// countLateHit counts a hit where the cache counted a miss.
func (b *Backed[K, V]) countLateHit() {
	if b.counting {
		b.lateHits.Add(1)
	}
}

// lastResort answers a caller whose ctx is done: a stale value is better than none.
func (b *Backed[K, V]) lastResort(ctx context.Context, old *item[V], usable bool) result[V] {
	if usable {
		return result[V]{value: old.value}
	}
	return result[V]{err: ctx.Err()}
}

// await waits for the result of w. It returns false if the caller must try again.
func (b *Backed[K, V]) await(ctx context.Context, w *waiter[K, V]) (r result[V], ok bool) {
	if w.answered {
		return w.result, true
	}
	var staleDue <-chan time.Time
	if w.hasStale {
		t := time.NewTimer(time.Duration(w.staleAt - b.freshness.clock.Now()))
		defer t.Stop()
		staleDue = t.C
	}
	if w.call != nil {
		if w.led == nil { // else lead has waited
			done := w.settled
			if done == nil {
				done = w.call.Done()
			}
			if r, left := b.waitOr(ctx, w, done, &staleDue); left {
				return r, true
			}
		}
		if w.write = w.call.OvertakenBy; w.write == nil {
			return w.call.Result, true
		}
	}
	if r, left := b.waitOr(ctx, w, w.write.Done(), &staleDue); left {
		return r, true
	}
	return w.write.Result, !w.write.Failed
}

// waitOr waits until done is closed. If ctx ends first, or the time comes at which w gets the
// stale value, it returns true and what w gets instead.
func (b *Backed[K, V]) waitOr(ctx context.Context, w *waiter[K, V], done <-chan struct{}, staleDue *<-chan time.Time) (r result[V], left bool) {
	if isClosed(done) { // even if time was up before: GetMany waits for one key after another
		return r, false
	}
	select {
	case <-done:
		return r, false
	case <-ctx.Done():
	case <-*staleDue:
		*staleDue = nil
		if old, ok := b.cache.Peek(w.key); ok && !old.absent {
			w.gaveUp = b.leave(w, true)
			return result[V]{value: old.value}, w.gaveUp
		}
		return b.waitOr(ctx, w, done, staleDue)
	}
	old, ok := b.cache.Peek(w.key)
	// A caller that gets the stale value lets the load continue. Otherwise callers that cannot
	// wait that long would cancel one load after another, and the value would never be renewed.
	return b.lastResort(ctx, &old, ok && !old.absent && w.hasStale), b.leave(w, w.hasStale)
}

// isClosed is much faster than a select that waits for several channels.
func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// leave removes w from the waiters of its call, which continues if detach is true. It
// returns false if the call has a result.
func (b *Backed[K, V]) leave(w *waiter[K, V], detach bool) bool {
	if w.call == nil || w.write != nil {
		return true
	}
	s := b.stripe(w.hash)
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case w.call.Finished():
		return false
	case detach:
		w.call.Detach()
	default:
		w.call.Leave()
	}
	w.left = true
	return true
}

// panicked waits for the eviction callbacks of the load that w started, and returns the
// panic of the load or of a callback.
func (w *waiter[K, V]) panicked(ctx context.Context) *inflight.Panic {
	if w.load == nil || w.left || w.call.OvertakenBy != nil {
		return nil
	}
	if w.led == nil && !isClosed(w.load.task.Settled()) {
		select {
		case <-w.load.task.Settled():
		case <-ctx.Done():
		}
	}
	return w.load.panic.Load()
}

// GetMany returns the values of keys, without the keys that have no value. It loads the
// keys that are neither cached nor being loaded already, with one LoadAll if the Store
// has that method, or else with up to 16 Loads at a time. If LoadAll returns an error, GetMany
// tries each half of the keys again, and so finds those that the Store refuses. If a load fails,
// it returns the values that it got and the first error. Otherwise it works like Get.
func (b *Backed[K, V]) GetMany(ctx context.Context, keys []K) (map[K]V, error) {
	got := make(map[K]V, len(keys))
	if err := b.open(); err != nil {
		return got, err
	}
	var first error
	enter := func(key K, r result[V]) {
		switch {
		case r.err == nil:
			got[key] = r.value
		case first == nil && !errors.Is(r.err, ErrNotFound):
			first = r.err
		}
	}
	var missing []K
	for i, key := range keys {
		if r, ok := b.hit(ctx, b.cache.Hash(key), key); ok {
			enter(key, r)
		} else {
			missing = append(slices.Grow(missing, len(keys)-i), key)
		}
	}
	get := b.missMany
	if b.batches != nil && len(missing) > 1 {
		get = b.missBatch
	}
	results, p := get(ctx, missing)
	if p != nil {
		raise(p)
	}
	for i, key := range missing {
		enter(key, results[i])
	}
	return got, first
}

// maxLoads is the number of loads that GetMany, and the refresher, run at a time.
const maxLoads = 16

// missMany gets keys by a Load for each. After a Load that is so slow that the caller gets a
// stale value instead, its worker stops. When all workers have stopped, the Store seems to
// hang. The caller then gets the other stale values at once, and new ones are loaded in the
// background.
func (b *Backed[K, V]) missMany(ctx context.Context, keys []K) (results []result[V], p *inflight.Panic) {
	results = make([]result[V], len(keys))
	panics := make([]*inflight.Panic, len(keys))
	var next atomic.Int64
	var group sync.WaitGroup
	for _, d := range []demand{staleIfSlow, staleAtOnce} {
		for range min(len(keys)-int(next.Load()), maxLoads) {
			group.Go(func() {
				for slow := false; !slow; {
					i := int(next.Add(1)) - 1
					if i >= len(keys) {
						return
					}
					results[i], slow, panics[i] = b.miss(ctx, b.cache.Hash(keys[i]), keys[i], d)
				}
			})
		}
		group.Wait()
	}
	for _, p := range panics {
		if p != nil {
			return results, p
		}
	}
	return results, nil
}

// missBatch gets keys by one LoadAll for all that are not being loaded already. If that fails,
// the Store may refuse only some of the keys. So it loads both halves again, and continues with
// the half that fails. If both fail, it gives up.
func (b *Backed[K, V]) missBatch(ctx context.Context, keys []K) (results []result[V], p *inflight.Panic) {
	results, failed, p := b.missTogether(ctx, keys)
	for p == nil && len(failed) > 1 && ctx.Err() == nil {
		refused, half := failed, len(failed)/2
		failed = nil
		for _, part := range [][]int{refused[:half], refused[half:]} {
			some := make([]K, len(part))
			for i, at := range part {
				some[i] = keys[at]
			}
			again, still, crash := b.missTogether(ctx, some)
			for i, at := range part {
				results[at] = again[i]
			}
			if p == nil {
				p = crash
			}
			for _, i := range still {
				failed = append(failed, part[i])
			}
		}
		if len(failed) == len(refused) {
			break
		}
	}
	return results, p
}

// missTogether gets keys by one LoadAll. failed has the indexes of the keys for which this call
// returned an error.
func (b *Backed[K, V]) missTogether(ctx context.Context, keys []K) (results []result[V], failed []int, p *inflight.Panic) {
	batch := b.newBatch(ctx)
	batch.most, batch.loads = len(keys), make([]*storeLoad[K, V], 0, len(keys))
	batch.trusted = trusted(b.config.LoadTimeout, ctx)
	waiters := make([]waiter[K, V], len(keys))
	for i, key := range keys {
		waiters[i] = b.join(ctx, b.cache.Hash(key), key, staleIfSlow, batch)
		if waiters[i].hasStale { // the caller must be free to return that if the Store is slow
			batch.trusted = false
		}
	}
	batch.start()
	results = make([]result[V], len(keys))
	for i := range waiters {
		w, ok := &waiters[i], false
		if results[i], ok = b.await(ctx, w); !ok {
			results[i], _, p = b.miss(ctx, w.hash, w.key, staleIfSlow)
		} else if p == nil {
			p = w.panicked(ctx)
		}
		if err := results[i].err; err != nil && w.load != nil && !w.left && !errors.Is(err, ErrNotFound) && !errors.Is(err, ErrTimeout) {
			failed = append(failed, i)
		}
	}
	return results, failed, p
}
