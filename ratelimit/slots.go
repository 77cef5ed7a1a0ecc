package ratelimit

import (
	"context"
	"errors"
	"fmt"
	"hash/maphash"
	"time"

	"github.com/distkit/distkit/ratelimit/internal/inuse"
)

// An Acquirer limits concurrent work per key. It is implemented by [Slots] and redislimit.Slots,
// and accepted by the WithSlots options in httplimit and grpclimit.
type Acquirer interface {
	// Acquire takes a slot for key if one is free, without waiting. Call release when the work is
	// done. release is never nil, is idempotent, and does nothing if no slot was acquired.
	//
	// In the result, Limit is the key's slot count and Remaining is the number of free slots.
	// Because release times are unknown, a rejection has a RetryAfter of one second, or
	// [InfDuration] if the slot count is zero. Errors have the same meaning as for [Decider].
	Acquire(ctx context.Context, key string) (release func(), r Result, err error)
}

// Slots limits the number of concurrent requests, streams or jobs per key. Unlike a rate limit, it
// accounts for how long the work takes.
//
//	streams, err := ratelimit.NewSlots(func(key string) int { return 4 })
//	...
//	release, r, err := streams.Acquire(ctx, account)
//	defer release()
//	if err != nil || !r.Allowed {
//		// reject the request
//	}
//
// A slot is held until it is released, so set a deadline on work that can hang. Keys that hold no
// slots use no memory. Keys with the same 64-bit hash share their slots, but an attacker cannot
// craft such a collision.
//
// A Slots is safe for concurrent use and must not be copied. Create one with [NewSlots]; Acquire
// panics on the zero value.
type Slots struct {
	size   func(key string) int // the function passed to NewSlots; nil in a zero Slots
	seed   maphash.Seed
	counts *inuse.Counts
}

// NewSlots returns a limiter that calls size on every Acquire to get the key's slot count. A count
// of 0 rejects everything, and lowering the count does not revoke slots already held. size is
// called concurrently, on the caller's goroutine with no lock held. No options apply.
func NewSlots(size func(key string) int, opts ...Option) (*Slots, error) {
	if _, err := newConfig("NewSlots", 0, opts); err != nil {
		return nil, err
	}
	if size == nil {
		return nil, errors.New("ratelimit: function passed to NewSlots must not be nil")
	}
	return &Slots{size: size, seed: maphash.MakeSeed(), counts: new(inuse.Counts)}, nil
}

// Acquire takes a slot for key if one is free; see [Acquirer]. It fails only if the slot count is
// negative, with an error wrapping [ErrInvalidLimit]. ctx is ignored. Acquire does not allocate
// unless release escapes to the heap.
func (s *Slots) Acquire(ctx context.Context, key string) (release func(), r Result, err error) {
	release = s.acquire(key, &r, &err).Release
	return
}

// acquire implements Acquire, and is separate so that Acquire can be inlined. It sets *r or *err.
func (s *Slots) acquire(key string, r *Result, err *error) inuse.Slot {
	if s.size == nil {
		panic("ratelimit: Acquire called on a zero Slots; use NewSlots")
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
