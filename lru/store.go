package lru

import (
	"context"
	"errors"
	"time"

	"github.com/distkit/distkit/lru/internal/loading"
	"github.com/distkit/distkit/lru/internal/repeat"
)

// Store is the slower system behind a Backed cache, such as a database. Several goroutines
// call its methods at once, but only one at a time changes the same key. A method should
// return soon after its context ends, which is after LoadTimeout or SaveTimeout at the latest.
// If it does not return by then, the next change of the key does not wait for it.
//
// Without WriteBehind, the context of Save and Delete also ends with the context of their caller; see
// [Backed.Set].
//
// When Save or Delete returns nil, the change must be committed. Load must see every committed change,
// and no other. So no method may join a transaction that it finds in its context, and Load must not
// read a replica that lags. Otherwise the cache keeps an old value, or one that was rolled back, for
// its whole TTL. https://github.com/distkit/distkit/blob/main/docs/lru/database.md#transactions-and-replicas
// has recipes for both.
type Store[K comparable, V any] interface {
	// Load returns the value of key, or an error that wraps ErrNotFound if there is
	// none.
	Load(ctx context.Context, key K) (V, error)
	// Save stores value under key. After an error the value may or may not be stored. A
	// write-behind cache calls Save again, with the same value or a newer one.
	Save(ctx context.Context, key K, value V) error
	// Delete removes key. It may return nil or ErrNotFound if there is none.
	Delete(ctx context.Context, key K) error
}

// BatchStore is a Store that loads and saves many keys at once. A Backed cache
// uses each of these methods if its Store has it, even without the other.
type BatchStore[K comparable, V any] interface {
	Store[K, V]
	// SaveAll saves all of m. After an error each key may be saved or not. SaveAll
	// may keep m.
	SaveAll(ctx context.Context, m map[K]V) error
	// LoadAll returns the values of keys. Absent keys are left out.
	LoadAll(ctx context.Context, keys []K) (map[K]V, error)
}

// ExpiringStore is a Store that chooses the TTLs of its values, for instance those of
// tokens, or of HTTP responses with Cache-Control. A Backed cache calls LoadWithTTL instead
// of Load and LoadAll if its Store has it.
type ExpiringStore[K comparable, V any] interface {
	Store[K, V]
	// LoadWithTTL returns the value of key like Load, and its TTL, which begins now. 0
	// means the TTL of WithExpiry or WithTTL. A value with a negative TTL is
	// returned to the callers, but not cached.
	LoadWithTTL(ctx context.Context, key K) (V, time.Duration, error)
}

// methodsOf returns the methods of s that a Backed uses.
func methodsOf[K comparable, V any](s Store[K, V]) loading.Store[K, V] {
	m := loading.Store[K, V]{Load: s.Load, Save: s.Save, Delete: s.Delete}
	if batches, ok := s.(interface {
		LoadAll(context.Context, []K) (map[K]V, error)
	}); ok {
		m.LoadAll = batches.LoadAll
	}
	if batches, ok := s.(interface {
		SaveAll(context.Context, map[K]V) error
	}); ok {
		m.SaveAll = batches.SaveAll
	}
	if expiring, ok := s.(ExpiringStore[K, V]); ok {
		m.LoadWithTTL = expiring.LoadWithTTL
		m.LoadAll = nil // LoadAll returns no TTLs
	}
	if shared, ok := s.(repeat.Store[K]); ok {
		m.Repetitions = shared.Repetitions()
	}
	return m
}

// ReadOnly returns a Store that loads values with a function and refuses writes with
// [ErrReadOnly]. It is for a [Backed] in front of something that the program only reads. If a
// key has no value, load returns an error that wraps [ErrNotFound].
func ReadOnly[K comparable, V any](load func(ctx context.Context, key K) (V, error)) Store[K, V] {
	return readOnly[K, V](load)
}

type readOnly[K comparable, V any] func(context.Context, K) (V, error)

func (load readOnly[K, V]) Load(ctx context.Context, key K) (V, error) {
	if load == nil {
		var none V
		return none, errors.New("lru: ReadOnly(nil), want a function")
	}
	return load(ctx, key)
}

func (readOnly[K, V]) Save(context.Context, K, V) error { return ErrReadOnly }
func (readOnly[K, V]) Delete(context.Context, K) error  { return ErrReadOnly }
