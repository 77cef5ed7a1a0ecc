package redislru

import (
	"context"
	"crypto/rand"
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"github.com/distkit/distkit/lru"
)

// source is the Store of the cache in this process. Its writes are those of the user's store,
// followed by an invalidation. Its loads go through the second level, if there is one.
type source[K Key, V any] struct {
	store    lru.Store[K, V]
	server   *server
	config   *config
	follower *follower
	outbox   *outbox

	hits, misses, codecErrors atomic.Uint64
}

// asStore returns s, with LoadAll only if that saves round trips.
func (s *source[K, V]) asStore() lru.Store[K, V] {
	if _, batches := s.store.(batchLoader[K, V]); batches || s.config.secondTTL > 0 {
		return s
	}
	return struct{ lru.Store[K, V] }{s}
}

func (s *source[K, V]) Save(ctx context.Context, key K, value V) error {
	defer s.invalidate(ctx, key)
	return s.store.Save(ctx, key, value)
}

func (s *source[K, V]) Delete(ctx context.Context, key K) error {
	defer s.invalidate(ctx, key)
	return s.store.Delete(ctx, key)
}

// invalidate runs however a write has ended, because the store may have changed even so.
func (s *source[K, V]) invalidate(ctx context.Context, key K) {
	if err := s.outbox.send(context.WithoutCancel(ctx), []string{formatKey(key)}); err != nil {
		s.config.onError(fmt.Errorf("redislru: the invalidation of key %q is not sent yet: %w", formatKey(key), err))
	}
}

func (s *source[K, V]) Load(ctx context.Context, key K) (V, error) {
	if s.config.secondTTL == 0 {
		return s.store.Load(ctx, key)
	}
	found, err := s.LoadAll(ctx, []K{key})
	value, ok := found[key]
	if !ok && err == nil {
		err = lru.ErrNotFound
	}
	return value, err
}

// LoadAll takes values from the second level, loads the keys on which it gets the lease, and then
// polls for those that other processes are loading. It holds no lease while it waits.
func (s *source[K, V]) LoadAll(ctx context.Context, keys []K) (map[K]V, error) {
	found := make(map[K]V, len(keys))
	token, giveUp := rand.Text(), time.Now().Add(s.config.lease)
	for pause := time.Millisecond; ; pause = min(2*pause, 50*time.Millisecond) {
		// Until Redis has an invalidation of this process, it has the value from before the write.
		epoch, ok := s.follower.epoch()
		if s.config.secondTTL == 0 || !ok || !s.outbox.empty() {
			return found, s.loadFromStore(ctx, keys, found)
		}
		late := time.Now().After(giveUp)
		states, err := s.server.lookUp(ctx, formatKeys(keys), epoch, token, s.config.lease)
		if ctx.Err() != nil {
			s.endLeases(ctx, keys, token, nil, false)
			return nil, ctx.Err()
		} else if err != nil {
			s.config.onError(err)
			s.misses.Add(uint64(len(keys)))
			s.endLeases(ctx, keys, token, nil, false)
			return found, s.loadFromStore(ctx, keys, found)
		}
		var missing, awaited []K
		for i, state := range states {
			switch {
			case s.decode(ctx, keys[i], state, found):
				s.hits.Add(1)
			case strings.HasPrefix(state, stateLease) && state != stateLease+token && !late:
				awaited = append(awaited, keys[i])
			default:
				missing = append(missing, keys[i])
			}
		}
		if err := s.loadAndShare(ctx, missing, token, found); err != nil || len(awaited) == 0 {
			return found, err
		}
		keys = awaited
		if !sleep(ctx, min(pause, time.Until(giveUp)), nil) {
			return nil, ctx.Err()
		}
	}
}

// decode reports whether a state answers the load of key, and puts its value into found.
func (s *source[K, V]) decode(ctx context.Context, key K, state string, found map[K]V) bool {
	data, ok := strings.CutPrefix(state, stateValue)
	if !ok {
		return state == stateAbsent
	}
	var value V
	if err := s.config.unmarshal([]byte(data), &value); err != nil {
		s.codecFailed("decoding", key, err)
		// This makes room for the value of the next load.
		s.background(ctx, func(ctx context.Context) error { return s.server.deleteValues(ctx, []string{formatKey(key)}) })
		return false
	}
	found[key] = value
	return true
}

func (s *source[K, V]) codecFailed(doing string, key K, err error) {
	s.codecErrors.Add(1)
	s.config.onError(fmt.Errorf("%w: %s the value of key %q: %w", ErrCodec, doing, formatKey(key), err))
}

func (s *source[K, V]) loadAndShare(ctx context.Context, keys []K, token string, found map[K]V) (err error) {
	if len(keys) == 0 {
		return nil
	}
	s.misses.Add(uint64(len(keys)))
	complete := false
	defer func() { s.endLeases(ctx, keys, token, found, complete) }() // also after a panic
	err = s.loadFromStore(ctx, keys, found)
	complete = err == nil
	return err
}

// endLeases stores the values that were found, and frees the other keys for the next load. If found
// is complete, the store has no value for those.
func (s *source[K, V]) endLeases(ctx context.Context, keys []K, token string, found map[K]V, complete bool) {
	results := make([]any, 0, 2*len(keys))
	for _, key := range keys {
		state, ttl := "", s.config.secondTTL
		if value, ok := found[key]; ok {
			if data, err := s.config.marshal(value); err != nil {
				s.codecFailed("encoding", key, err)
			} else {
				state = stateValue + string(data)
			}
		} else if complete && s.config.negativeTTL > 0 {
			state, ttl = stateAbsent, s.config.negativeTTL
		}
		results = append(results, state, ttl.Milliseconds())
	}
	texts := formatKeys(keys)
	s.background(ctx, func(ctx context.Context) error { return s.server.fill(ctx, texts, token, results) })
}

// background makes a call of Redis for which no caller needs to wait.
func (s *source[K, V]) background(ctx context.Context, call func(context.Context) error) {
	s.server.spawn(func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), s.config.lease)
		defer cancel()
		if err := call(ctx); err != nil {
			s.config.onError(fmt.Errorf("%w: %w", ErrUnavailable, err))
		}
	})
}
