package ratelimit

import (
	"context"
	"errors"
	"fmt"
	"hash/maphash"
	"time"

	"github.com/distkit/distkit/ratelimit/internal/inuse"
)

// An Acquirer limits how much work each key has in progress. [Slots] is a local Acquirer, and
// redislimit.Slots is a remote one. WithSlots of httplimit and grpclimit takes either.
type Acquirer interface {
	// Acquire takes one slot of key if one is free, and does not wait. Call release when the work has
	// ended. release is never nil, and has no effect if no slot was taken or if it is called again.
	//
	// In the result, Limit is the number of slots of the key, and Remaining the number of free ones.
	// Nobody knows when a slot will be free, so a refusal has a RetryAfter of one second, or of
	// [InfDuration] if the key has no slots at all. Errors mean the same as those of a [Decider].
	Acquire(ctx context.Context, key string) (release func(), r Result, err error)
}

// Slots limits the requests, streams or jobs that each key has in progress. A rate cannot do that,
// because it does not know how long they take.
//
//	streams, err := ratelimit.NewSlots(func(key string) int { return 4 })
//	...
//	release, r, err := streams.Acquire(ctx, account)
//	defer release()
//
// A slot stays in use until it is released, so give work that may hang a deadline. A key without a slot
// in use takes no memory. Two keys with the same 64-bit hash share their slots, and nobody can construct
// such keys.
//
// A Slots is safe for concurrent use and must not be copied. Make it with NewSlots. Acquire panics for a
// zero Slots.
type Slots struct {
	size   func(key string) int // the function of NewSlots; nil in a zero Slots
	seed   maphash.Seed
	counts *inuse.Counts
}

// NewSlots returns a limiter that gets the number of slots of a key from the given function at every
// Acquire. With 0 nothing passes. If the number falls, the slots in use stay so until they are released.
// The function runs on the caller's goroutine, many times at once and without a lock. No option applies.
func NewSlots(size func(key string) int, opts ...Option) (*Slots, error) {
	if _, err := newConfig("NewSlots", 0, opts); err != nil {
		return nil, err
	}
	if size == nil {
		return nil, errors.New("ratelimit: function of NewSlots is nil, want one that returns the number of slots of a key")
	}
	return &Slots{size: size, seed: maphash.MakeSeed(), counts: new(inuse.Counts)}, nil
}

// Acquire takes one slot of key if one is free; see [Acquirer]. The error wraps [ErrInvalidLimit] if the
// number of slots is negative, and is otherwise nil. ctx is ignored. It allocates only release, and not
// even that if release stays in the calling function.
func (s *Slots) Acquire(ctx context.Context, key string) (release func(), r Result, err error) {
	release = s.acquire(key, &r, &err).Release
	return
}

// acquire does the work, so that Acquire is small enough to be inlined. It sets *r or *err.
func (s *Slots) acquire(key string, r *Result, err *error) inuse.Slot {
	if s.size == nil {
		panic("ratelimit: a zero Slots has no limit; make one with NewSlots")
	}
	size := s.size(key)
	switch {
	case size < 0:
		*err = fmt.Errorf("%w: number of slots is %d, want at least 0", ErrInvalidLimit, size)
		return inuse.Slot{}
	case size == 0:
		r.RetryAfter = InfDuration
		return inuse.Slot{}
	}

	slot, used := s.counts.Acquire(maphash.String(s.seed, key), size)
	r.Limit = int64(size)
	r.Allowed = used < size
	if r.Allowed {
		r.Remaining = int64(size - used - 1)
	} else {
		r.RetryAfter = time.Second
	}
	return slot
}

// InUse returns the number of slots that key has in use. The error is always nil, and ctx is ignored.
func (s *Slots) InUse(ctx context.Context, key string) (int, error) {
	if s.counts == nil {
		return 0, nil
	}
	_, used := s.counts.Acquire(maphash.String(s.seed, key), 0)
	return used, nil
}
