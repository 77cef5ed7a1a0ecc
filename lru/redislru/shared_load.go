package redislru

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"time"
)

// The pause between two looks at the lease of another process doubles between these limits.
const (
	minLeasePause = time.Millisecond
	maxLeasePause = 50 * time.Millisecond
)

// sharedLoad is one load of some keys through the second level. It takes the values that Redis has,
// loads the keys on which it gets the lease, and then polls for the keys that other processes are
// loading. It holds no lease while it waits.
//
// For each key it waits for one holder only. If that one leaves no value, because the row is absent,
// the load has failed or a write has revoked the lease, the next holder probably leaves none either,
// and all processes would load the key one after another.
type sharedLoad[K comparable, V any] struct {
	*source[K, V]
	found map[K]V

	token   string       // identifies the leases of this load; empty until it asks for one
	holders map[K]string // for each awaited key, the state with the lease that the load waits for
	giveUp  time.Time    // when the load stops waiting for any holder
}

// plan sorts the keys that one round has not answered.
type plan[K comparable] struct {
	leased   []K // to load and to share
	unleased []K // to load without sharing
	awaited  []K // to look at again in the next round
}

func (l *sharedLoad[K, V]) run(ctx context.Context, keys []K) error {
	l.giveUp = time.Now().Add(l.config.lease)
	for pause := minLeasePause; ; pause = min(2*pause, maxLeasePause) {
		// Until Redis has an invalidation of this process, it has the value from before the write.
		epoch, ok := l.follower.epoch()
		if !ok || !l.outbox.empty() {
			return l.loadFromStore(ctx, keys, l.found)
		}

		p, err := l.lookUp(ctx, keys, epoch)
		if err != nil {
			if ctx.Err() != nil {
				return ctx.Err()
			}
			l.config.onError(err)
		}
		if err := l.loadAndShare(ctx, p); err != nil || len(p.awaited) == 0 {
			return err
		}

		keys = p.awaited
		if !sleep(ctx, min(pause, time.Until(l.giveUp)), nil) {
			return ctx.Err()
		}
	}
}

// lookUp takes the values of keys from Redis, asks for a lease on the keys without one, and returns
// what is left to do. The plan is valid after an error too.
func (l *sharedLoad[K, V]) lookUp(ctx context.Context, keys []K, epoch uint64) (p plan[K], err error) {
	records, err := l.server.read(ctx, formatKeys(keys), epoch)
	if err != nil {
		return plan[K]{unleased: keys}, err
	}
	missing, records := l.placeAll(&p, keys, records)

	// The answer to a request for leases may be a value that cannot be used. A second request replaces it.
	for attempt := 0; attempt < 2 && len(missing) > 0; attempt++ {
		if l.token == "" {
			l.token = rand.Text()
		}
		err = l.server.lease(ctx, records, epoch, l.token, l.config.lease)
		if err != nil {
			l.dropLeases(ctx, missing, records)
			break
		}
		missing, records = l.placeAll(&p, missing, records)
		if !slices.ContainsFunc(records, func(r *record) bool { return r.unusable }) {
			break
		}
	}
	p.unleased = append(p.unleased, missing...)
	return p, err
}

// dropLeases frees keys after their request for leases has failed, because Redis may grant them all the same.
func (l *sharedLoad[K, V]) dropLeases(ctx context.Context, keys []K, records []*record) {
	s, token := l.source, l.token
	requests := l.fillRequests(keys, loadFailed)
	s.server.spawn(func() {
		// The batch that ends the leases must not overtake the batch that takes them, or they would block their
		// keys until they expire. Ending them both before and after would make a failed miss cost more round trips
		// than a successful miss, and an overload would then outlast its cause.
		awaitLeasing(records)
		s.fillOrReport(ctx, requests, token)
	})
}

// placeAll calls place for each key, and returns the keys and records for which it has failed.
func (l *sharedLoad[K, V]) placeAll(p *plan[K], keys []K, records []*record) (missing []K, rest []*record) {
	for i, r := range records {
		if !l.place(p, keys[i], r) {
			missing = append(missing, keys[i])
			rest = append(rest, r)
		}
	}
	return missing, rest
}

// place answers key from its record, or adds it to the plan. It returns false if the record has neither
// a usable answer nor a lease.
func (l *sharedLoad[K, V]) place(p *plan[K], key K, r *record) bool {
	r.unusable = false
	switch {
	case bytes.HasPrefix(r.state, []byte(stateValue)):
		r.unusable = !l.decode(key, r.state[len(stateValue):])
		if r.unusable {
			return false
		}
		l.hits.Add(1)
	case string(r.state) == stateAbsent:
		l.hits.Add(1)
	case !bytes.HasPrefix(r.state, []byte(stateLease)):
		return false
	case string(r.state) == stateLease+l.token:
		p.leased = append(p.leased, key)
	case l.waitsFor(key, string(r.state)):
		p.awaited = append(p.awaited, key)
	default:
		p.unleased = append(p.unleased, key)
	}
	return true
}

// waitsFor reports whether the load should wait for a lease of another load.
func (l *sharedLoad[K, V]) waitsFor(key K, lease string) bool {
	if !time.Now().Before(l.giveUp) {
		return false
	}
	if first, ok := l.holders[key]; ok {
		return lease == first
	}
	if l.holders == nil {
		l.holders = map[K]string{}
	}
	l.holders[key] = lease
	return true
}

// decode puts the value of key into found, and reports whether it could.
func (l *sharedLoad[K, V]) decode(key K, data []byte) bool {
	value, err := l.codec.decode(data)
	if err == nil {
		l.found[key] = value
	} else if !errors.Is(err, errUnmarked) {
		l.codecFailed("decoding", key, err)
	}
	return err == nil
}

func (l *sharedLoad[K, V]) codecFailed(doing string, key K, err error) {
	l.codecErrors.Add(1)
	l.config.onError(fmt.Errorf("%w: %s the value of key %q: %w", ErrCodec, doing, formatKey(key), err))
}

// Values for the parameter complete of endLeases.
const (
	loadFailed    = false
	loadSucceeded = true
)

// loadAndShare loads the keys of the plan that are not awaited, and ends their leases.
func (l *sharedLoad[K, V]) loadAndShare(ctx context.Context, p plan[K]) error {
	keys := slices.Concat(p.leased, p.unleased)
	if len(keys) == 0 {
		return nil
	}
	l.misses.Add(uint64(len(keys)))

	outcome := loadFailed
	defer func() { l.endLeases(ctx, p.leased, outcome) }() // also after a panic
	err := l.loadFromStore(ctx, keys, l.found)
	if err == nil {
		outcome = loadSucceeded
	}
	return err
}

// endLeases stores the values that were found, and frees the other keys for the next load. If the load
// is complete, the store has no value for those keys. No caller needs to wait for any of this.
func (l *sharedLoad[K, V]) endLeases(ctx context.Context, keys []K, complete bool) {
	if len(keys) == 0 {
		return
	}
	s, token := l.source, l.token
	requests := l.fillRequests(keys, complete)
	if complete {
		for _, r := range requests {
			s.server.valueSize.note(r.size)
		}
	}
	s.server.spawn(func() { s.fillOrReport(ctx, requests, token) })
}

// fillRequests returns for each key the request that replaces its lease by stateOf.
func (l *sharedLoad[K, V]) fillRequests(keys []K, complete bool) []*request {
	requests := make([]*request, len(keys))
	for i, key := range keys {
		state, ttl := l.stateOf(key, complete)
		requests[i] = l.server.fillRequest(formatKey(key), state, ttl)
	}
	return requests
}

// fillOrReport sends the requests that end leases, and reports a failure to the error handler.
func (s *source[K, V]) fillOrReport(ctx context.Context, requests []*request, token string) {
	if err := s.server.fill(ctx, requests, token, s.config.lease); err != nil && s.server.life.Err() == nil {
		s.config.onError(err)
	}
}

// stateOf returns what replaces the lease of key. An empty state stores nothing.
func (l *sharedLoad[K, V]) stateOf(key K, complete bool) (state string, ttl time.Duration) {
	value, ok := l.found[key]
	if !ok {
		if complete && l.config.negativeTTL > 0 {
			return stateAbsent, l.config.negativeTTL
		}
		return "", 0
	}
	data, err := l.codec.encode(value)
	if err != nil {
		l.codecFailed("encoding", key, err)
		return "", 0
	}
	return stateValue + string(data), l.config.secondTTL
}
