package redislimit

import (
	"context"
	"errors"
	"fmt"
	"math"
	"sync/atomic"
	"time"

	"github.com/distkit/distkit/ratelimit"
	"github.com/distkit/distkit/ratelimit/redislimit/internal/pipeline"
	"github.com/redis/go-redis/v9"
)

// Slots limits the requests, streams or jobs that each key has in progress, across all servers that
// share a Redis and a prefix. It is a [ratelimit.Acquirer] that gives the same answers as
// [ratelimit.Slots], and has the timeout, the batches and the failure policies of a [Limiter]. Acquire
// and release take one round trip each. A key whose slots are all held by this process is refused
// without one.
//
// Each slot expires after the time of [WithSlotTTL], and the process renews it three times in that span
// for as long as it is held. So the slots of a killed process are free after at most the TTL. A
// renewal takes one trip to each node for every thousand keys, on a goroutine that runs only while
// there is something to do.
//
// # A limit, and not a lock
//
// Nothing ends work that has begun. A renewal restores a slot that Redis has lost, even if others have
// taken its place. So a key can have more work in progress than slots:
//
//   - after Redis has lost slots, in a failover or a restart, until the next renewal;
//   - while a process is paused or cut off for longer than two thirds of the TTL;
//   - while Redis is down, with WithFailOpen or WithFallback.
//
// The excess lasts until that work ends, and no further slot is given out meanwhile. With WithFallback, a
// server lets a key have its share of the slots, at least one, including those that it held before. It
// tells Redis about them when that is back.
//
// Work that hangs keeps its slot for ever, so give it a deadline. If the clock of Redis is set back, the
// slots of a killed process last that much longer.
//
// A Slots is safe for concurrent use and must not be copied. Make it with NewSlots. Acquire panics for a
// zero Slots.
type Slots struct {
	size        func(key string) int // nil in a zero Slots
	store       *commander
	keeper      *keeper
	denialsHere atomic.Uint64
}

// NewSlots returns a limiter that gets the number of slots of a key from the given function at every
// Acquire; see [ratelimit.NewSlots]. It does not connect to Redis. WithAlgorithm and WithLease do not
// apply. A Slots may have the same prefix as a Limiter or a Quotas.
//
// It needs more commands than the other types. The ACL is in
// https://github.com/distkit/distkit/blob/main/docs/ratelimit/redis.md.
func NewSlots(c redis.Scripter, size func(key string) int, opts ...Option) (*Slots, error) {
	if size == nil {
		return nil, errors.New("redislimit: function of NewSlots is nil, want one that returns the number of slots of a key")
	}
	store, err := newCommander(c, "NewSlots", "{}slots", opts)
	if err != nil {
		return nil, err
	}
	return &Slots{size: size, store: store, keeper: newKeeper(store)}, nil
}

// Acquire takes one slot of key if one is free; see [ratelimit.Acquirer]. It returns the errors of
// [Limiter.Decide], and one that wraps [ratelimit.ErrInvalidLimit] if the number of slots is negative.
// ctx bounds only the call, and not the slot. If Redis takes a slot although Acquire has timed out or
// ctx has ended, that slot is freed again.
//
// release returns when Redis has freed the slot, or after the time of WithTimeout. If that fails, it is
// tried again in the background.
func (s *Slots) Acquire(ctx context.Context, key string) (release func(), r ratelimit.Result, err error) {
	if s.size == nil {
		panic("redislimit: a zero Slots has no limit; make one with NewSlots")
	}
	if err := s.store.check(ctx); err != nil {
		return releaseNothing, r, err
	}
	size := int64(s.size(key))
	name := s.store.naming.name(key)
	switch {
	case size < 0:
		return releaseNothing, r, fmt.Errorf("redislimit: %w: number of slots is %d, want at least 0", ratelimit.ErrInvalidLimit, size)
	case size == 0:
		return releaseNothing, ratelimit.Result{RetryAfter: ratelimit.InfDuration}, nil
	case !s.store.config.has(optNoCache) && s.keeper.count(name) >= size:
		s.denialsHere.Add(1)
		return releaseNothing, slotResult(size, size), nil
	}

	slot := s.keeper.newSlot(name)
	c := s.keeper.command("acquire", size, slot)
	if err := s.store.send(ctx, name, c); err != nil {
		slot.doubtful = mayHaveRun(c, err)
		return s.policy(slot, size, err)
	}
	used, ok := integer(c.reply)
	switch {
	case !ok || used < 0:
		return s.policy(slot, size, pipeline.Unavailable(badReply(c.reply, "the number of slots in use")))
	case used >= size:
		return releaseNothing, slotResult(size, used), nil
	}

	slot.stored = true
	if _, ok := s.keeper.hold(slot, math.MaxInt64); !ok {
		return releaseNothing, r, ErrClosed
	}
	return func() { s.keeper.release(slot) }, slotResult(size, used), nil
}

func releaseNothing() {}

// slotResult returns the answer for a key that had used some of its slots.
func slotResult(size, used int64) ratelimit.Result {
	if used >= size {
		return ratelimit.Result{Limit: size, RetryAfter: time.Second}
	}
	return ratelimit.Result{Allowed: true, Limit: size, Remaining: size - used - 1}
}

// policy is the rest of Acquire after the store has failed with err; see Limiter.policy.
func (s *Slots) policy(slot *slot, size int64, err error) (release func(), r ratelimit.Result, _ error) {
	if !errors.Is(err, ErrUnavailable) {
		s.keeper.abandon(slot)
		s.keeper.hurry() // the store is probably well, and the caller's next attempt needs the slot
		return releaseNothing, r, err
	}

	config := &s.store.config
	r = config.withoutStore(1, size)
	switch {
	case r.Allowed:
		_, r.Allowed = s.keeper.hold(slot, math.MaxInt64) // fails only after Close
	case config.has(optFallback):
		share := config.shareOf(size)
		if used, ok := s.keeper.hold(slot, share); ok || used >= share {
			r = slotResult(share, used)
		}
	}
	if !r.Allowed {
		s.keeper.abandon(slot)
		return releaseNothing, r, config.report(err, r.Allowed)
	}
	return func() { s.keeper.release(slot) }, r, config.report(err, r.Allowed)
}

// InUse returns the number of slots that key has in use on all servers. It takes one round trip, and
// returns the errors of [Limiter.Reset].
func (s *Slots) InUse(ctx context.Context, key string) (int, error) {
	if s.store == nil {
		return 0, nil
	}
	if err := s.store.check(ctx); err != nil {
		return 0, err
	}
	c := s.keeper.command("acquire", 0) // a key without slots is only counted
	if err := s.store.send(ctx, s.store.naming.name(key), c); err != nil {
		return 0, err
	}
	used, ok := integer(c.reply)
	if !ok || used < 0 {
		return 0, pipeline.Unavailable(badReply(c.reply, "the number of slots in use"))
	}
	return int(used), nil
}

// Stats returns what the limiter has done since NewSlots, including renewals. A zero Slots has done
// nothing.
func (s *Slots) Stats() Stats {
	if s.store == nil {
		return Stats{}
	}
	stats := s.store.stats()
	stats.DenialsHere = s.denialsHere.Load()
	return stats
}

// Close frees the slots that this process still holds, so close the client only afterwards. Acquire then
// returns [ErrClosed], and release has no effect. If Redis does not answer, Close returns that error
// after up to three times the time of WithTimeout, and the slots expire. You may call it again, and also
// for a zero Slots.
func (s *Slots) Close() error {
	if s.store == nil {
		return nil
	}
	err := s.keeper.close()
	s.store.close()
	return err
}
