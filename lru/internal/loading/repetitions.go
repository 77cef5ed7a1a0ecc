package loading

import (
	"context"
	"errors"

	"github.com/distkit/distkit/lru/internal/cache"
	"github.com/distkit/distkit/lru/internal/task"
)

// mayCommit reports whether a Save or Delete that has failed with err may change the Store all the same.
func mayCommit(err error) bool {
	return err != nil && !errors.Is(err, ErrNotFound) && !errors.Is(err, ErrReadOnly)
}

// planRepetitions tells the schedule how a write of key has ended.
func (b *Backed[K, V]) planRepetitions(key K, err error) {
	switch {
	case err == nil:
		b.repetitions.Succeeded(key)
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, context.Canceled):
		b.repetitions.TimedOut(key)
	case mayCommit(err):
		b.repetitions.Failed(key)
	}
}

// repeat invalidates keys again, some time after their writes have failed. It only expires the values,
// because the Store is failing, and StaleIfError may soon need them.
func (b *Backed[K, V]) repeat(keys []K) {
	if b.admit() {
		defer b.tasks.Done()
		b.expireKeys(keys)
	}
}

// closeRepetitions stops the timers. Their keys expire now, because Peek and a snapshot still see the
// values of a closed cache.
func (b *Backed[K, V]) closeRepetitions() {
	if b.store.Repetitions != nil {
		return
	}
	if keys := b.repetitions.Close(); len(keys) > 0 {
		b.expireKeys(keys)
	}
}

// expireKeys is Expire for keys that no caller waits for. The eviction callbacks run in the background,
// so that a callback which hangs delays neither another key nor Close beyond its context.
func (b *Backed[K, V]) expireKeys(keys []K) {
	var evictions []eviction[K, V]
	for _, key := range keys {
		locked := b.cache.Lock(b.cache.Hash(key), key)
		locked.Inflight().Invalidate(key)
		b.expire(locked)
		if evicted := locked.Commit(); !evicted.Empty() {
			evictions = append(evictions, eviction[K, V]{key, evicted})
		}
	}
	if len(evictions) > 0 {
		b.tasks.Add()
		go b.reportEach(evictions)
	}
}

// eviction has the callbacks that the change of one key has caused.
type eviction[K comparable, V any] struct {
	key     K
	evicted cache.Evictions[K, item[V]]
}

// reportEach runs eviction callbacks, passes their panics to OnError, and ends an operation of b.tasks.
func (b *Backed[K, V]) reportEach(evictions []eviction[K, V]) {
	defer b.tasks.Done()
	for _, e := range evictions {
		// A deferred call runs even if an earlier callback has called runtime.Goexit.
		defer task.Catch(e.evicted.Report, func(p *task.Panic) {
			b.report(task.KeyError[K]{Key: e.key, Err: b.failed(p, errCallbackPanic)})
		})
	}
}
