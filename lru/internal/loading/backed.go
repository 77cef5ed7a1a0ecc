package loading

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/distkit/distkit/lru/internal/cache"
	"github.com/distkit/distkit/lru/internal/writeback"
)

// Store has the methods of an lru.Store. Those that it lacks are nil.
type Store[K comparable, V any] struct {
	Load        func(context.Context, K) (V, error)
	LoadWithTTL func(context.Context, K) (V, time.Duration, error) // instead of Load
	LoadAll     func(context.Context, []K) (map[K]V, error)
	Save        func(context.Context, K, V) error
	SaveAll     func(context.Context, map[K]V) error
	Delete      func(context.Context, K) error
}

// Writes says how a Backed writes; see lru.Backing.
type Writes struct {
	Around, Behind             bool
	FlushInterval, SaveTimeout time.Duration
	DirtyLimit                 int
}

// Backed is a cache in front of a Store.
type Backed[K comparable, V any] struct {
	Loader[K, item[V]]
	Images cache.Images[K, V, item[V]]

	store     Store[K, V]
	writes    Writes
	freshness freshness[K, V]
	unsaved   *writeback.Buffer[K, V] // with WriteBehind, or nil
	refresher refresher[K]
	aborted   atomic.Bool // Close gave up: no call of the Store begins any more

	lastLoad     atomic.Int64 // duration of the last one that succeeded, if freshness needs it
	saveErrors   atomic.Uint64
	refreshes    atomic.Uint64
	staleAnswers atomic.Uint64
	falseHits    atomic.Uint64 // hits of the cache that found an expired value
	lateHits     atomic.Uint64 // misses of the cache that were answered without the Store
}

// NewBacked returns an empty cache. All arguments are valid.
func NewBacked[K comparable, V any](of cache.Config[K, V], config Config[K], s Store[K, V], w Writes, f Freshness) *Backed[K, V] {
	b := &Backed[K, V]{store: s, writes: w}
	items := cache.Config[K, item[V]]{Options: of.Options, Hasher: of.Hasher, RunCallbacks: b.limitCallbacks}
	if of.Sliding {
		items.Sliding, items.Jitter = true, of.Jitter
	}
	if weigh := of.Weigher; weigh != nil {
		items.Weigher = func(key K, r item[V]) uint32 { return weigh(key, r.value) }
	}
	if onEvict := of.OnEvict; onEvict != nil {
		items.OnEvict = func(key K, r item[V], why cache.Reason) {
			if !r.absent {
				onEvict(key, r.value, why)
			}
		}
	}
	c := new(cache.Sharded[K, item[V]])
	c.Init(items)
	b.Init(c, config)
	b.freshness = freshness[K, V]{of.Lifetimes, f, c.Clock()}
	b.Images = cache.ImagesOf(c, of, b.export, b.restore)
	if w.Behind {
		b.unsaved = b.newBuffer()
		b.Images.Outdated = b.unsaved.Keys
	}
	return b
}

// Cache returns the cache of b, for its size and capacity.
func (b *Backed[K, V]) Cache() *cache.Sharded[K, item[V]] { return b.cache }

// export returns the value of r for an image, unless there is none, or it is expired or unsaved.
func (b *Backed[K, V]) export(key K, r item[V], life cache.Lifetime, now int64) (V, cache.Lifetime, bool) {
	life.Own = r.own
	if r.expires != never {
		life.Deadline = r.expires
	}
	_, unsaved := b.lastUnsaved(key)
	return r.value, life, !r.absent && now < r.expires && !unsaved
}

// restore returns the item for a value of an image. Its age is unknown, so a refresh is due.
func (b *Backed[K, V]) restore(value V, life cache.Lifetime, now int64) (item[V], cache.Lifetime) {
	r := item[V]{value: value, nextLoad: now, expires: never, own: life.Own}
	if life.Deadline != never && !b.freshness.Sliding {
		r.expires, life.Deadline = life.Deadline, cache.Later(life.Deadline, b.freshness.StaleIfError)
	}
	return r, cache.Lifetime{Deadline: life.Deadline}
}

func (b *Backed[K, V]) TTL(key K) (time.Duration, bool) {
	r, ok := b.cache.Peek(key)
	if !ok || !b.freshness.usable(&r) {
		return 0, false
	}
	if r.expires != never {
		return time.Duration(r.expires - b.freshness.clock.Now()), true
	}
	return b.cache.TTL(cache.Time{}, key)
}

func (b *Backed[K, V]) Renew(key K, ttl time.Duration) bool {
	return b.cache.RenewFunc(cache.Time{}, key, func(old item[V]) (item[V], cache.EntryMeta, bool) {
		if !b.freshness.usable(&old) {
			return old, cache.EntryMeta{}, false
		}
		r := item[V]{value: old.value}
		life := b.freshness.begin(key, &r, time.Duration(old.took)*time.Microsecond, ttl)
		return r, cache.EntryMeta{Life: life, Own: ttl != 0}, true
	})
}

func (b *Backed[K, V]) Stats() cache.Stats {
	s := b.Loader.Stats()
	falseHits, lateHits := b.falseHits.Load(), b.lateHits.Load()
	s.Hits += lateHits - falseHits
	s.Misses += falseHits - lateHits
	s.SaveErrors, s.Refreshes, s.StaleAnswers = b.saveErrors.Load(), b.refreshes.Load(), b.staleAnswers.Load()
	if b.unsaved != nil {
		u := b.unsaved.Stats()
		s.Dirty, s.SaveErrors = uint64(u.Dirty), s.SaveErrors+u.Failed
	}
	return s
}

func (b *Backed[K, V]) Invalidate(key K) bool {
	return b.outdate(key, (*cache.Locked[K, item[V]]).Delete)
}
func (b *Backed[K, V]) Expire(key K) bool { return b.outdate(key, b.expire) }
func (b *Backed[K, V]) ExpireAll()        { b.cache.InvalidateEach(b.expire) }

// outdate discards the load of key, changes its entry, and reports whether it had a valid value.
func (b *Backed[K, V]) outdate(key K, change func(*cache.Locked[K, item[V]])) bool {
	s := b.cache.Lock(b.cache.Hash(key), key)
	r, had := s.Peek()
	had = had && b.freshness.usable(&r)
	s.Inflight().Invalidate(key)
	change(s)
	s.Commit().Report()
	return had
}

func (b *Backed[K, V]) expire(s *cache.Locked[K, item[V]]) {
	if r, ok := s.Peek(); ok {
		kept := b.freshness.expire(&r)
		s.Renew(r, cache.EntryMeta{Life: kept})
	}
}

func (b *Backed[K, V]) InvalidateFunc(match func(key K) bool) (dropped int) {
	invalidate := func(key K) {
		if match(key) && b.Invalidate(key) {
			dropped++
		}
	}
	// Loads come first: if one of them caches its value meanwhile, the second loop finds it.
	for _, key := range b.cache.InflightKeys() {
		invalidate(key)
	}
	for key := range b.cache.All(false) {
		invalidate(key)
	}
	return dropped
}

func (b *Backed[K, V]) Flush(ctx context.Context) error {
	if b.closed.Load() {
		return ErrClosed
	}
	if b.unsaved == nil {
		return nil
	}
	switch n, err := b.unsaved.Flush(ctx); {
	case n > 0:
		return unsavedError(n, err)
	case err != nil:
		return ErrClosed
	}
	return nil
}

func unsavedError(keys int, cause error) error {
	return fmt.Errorf("lru: unsaved keys: %d: %w", keys, cause)
}

// finalReport is the time for which Close waits for OnError after its context has ended.
const finalReport = time.Second

func (b *Backed[K, V]) Close(ctx context.Context) error {
	b.closed.Store(true)
	var unsaved, busy error
	if b.unsaved != nil {
		if left := b.unsaved.Close(ctx, errAborted); len(left) > 0 {
			if t := b.start(finalReport, left); t != nil {
				t.Wait(nil)
			}
			unsaved = unsavedError(len(left), left[0].Err)
		}
	}
	if n := b.tasks.Wait(ctx); n > 0 {
		busy = fmt.Errorf("lru: calls of the Store in progress: %d: %w", n, ctx.Err())
		b.aborted.Store(true)
		b.tasks.Abort(errAborted)
	}
	return errors.Join(unsaved, busy)
}
