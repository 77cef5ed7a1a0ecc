package gate

import (
	"context"
	"hash/maphash"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/distkit/distkit/internal/sleep"
	"github.com/distkit/distkit/ratelimit"
)

// slotPauses has the times for which a request waits before it asks again for a slot. A client is done
// with the last byte of an answer, and may be back before the costs are settled and the slot is freed.
var slotPauses = [...]time.Duration{15 * time.Millisecond, 35 * time.Millisecond}

// isFull reports whether v says that the key has slots, and that all of them are in use.
func (v *Verdict) isFull() bool {
	return v.Stage == SlotStage && v.Decided() && !v.Result.Allowed && v.Result.Limit > 0
}

// awaitSlot asks again for the slot that v has refused, unless as many requests of the key wait as it has
// slots.
func (s *Stack) awaitSlot(t *Ticket, q Request, v Verdict) (_ Verdict, passes bool) {
	place, waiting := s.waiting.Acquire(maphash.String(seed, q.Key), int(min(v.Result.Limit, 1<<30)))
	defer place.Release()
	if int64(waiting) >= v.Result.Limit {
		return v, false
	}
	for _, pause := range slotPauses {
		// A caller with a short deadline must still get the refusal.
		if deadline, ok := t.Deadline(); ok && time.Until(deadline) < 2*pause {
			break
		}
		if !sleep.For(t, pause) {
			break
		}
		v, passes = s.ask(t, SlotStage, q)
		if !v.isFull() {
			break
		}
	}
	return v, passes
}

// A quota that refuses a request may be full of the estimates of open requests, which will soon be
// refunded. Only the slots know whether there are any.
const (
	// peekEvery limits how often a flood of refused requests asks the slots.
	peekEvery = time.Second
	// openFor is the time for which a key counts as having open requests. It is longer than peekEvery by
	// the second for which a limiter may repeat a refusal without asking its store.
	openFor = 2 * time.Second
)

// peek is what the slots have said about a key that a quota refuses.
type peek struct {
	mu        sync.Mutex
	hash      uint64
	remaining int64     // of the quota; if that changes, requests have been settled or admitted
	asked     time.Time // when the slots were last asked
	open      time.Time // when they last had other requests
}

// counter is the optional method of an Acquirer that tells the slots in use.
type counter interface {
	InUse(ctx context.Context, key string) (int, error)
}

// shorten gives the refusal v of a quota a RetryAfter of a few seconds if the key has other requests open.
// slots is the answer that the request had from the slots, or zero if it was refused before them.
func (s *Stack) shorten(ctx context.Context, key string, v *Verdict, slots ratelimit.Result) {
	hash := maphash.String(seed, key)
	p := &s.peeks[hash%uint64(len(s.peeks))]
	now := time.Now()

	p.mu.Lock()
	if slots.Allowed || p.hash != hash || p.remaining != v.Result.Remaining {
		p.hash = hash
		p.remaining = v.Result.Remaining
		p.asked = time.Time{}
		p.open = time.Time{}
	}
	due := now.Sub(p.asked) >= peekEvery
	if due {
		p.asked = now
	}
	open := now.Sub(p.open) < openFor
	p.mu.Unlock()

	if due && s.othersAreOpen(ctx, key, slots) {
		open = true
		p.mu.Lock()
		if p.hash == hash {
			p.open = now
		}
		p.mu.Unlock()
	}
	if open {
		v.Result.RetryAfter = min(v.Result.RetryAfter, openFor+rand.N(3*time.Second))
	}
}

// othersAreOpen is for a refused request that holds no slot any more. slots is as in shorten.
func (s *Stack) othersAreOpen(ctx context.Context, key string, slots ratelimit.Result) bool {
	if slots.Allowed && slots.Remaining < slots.Limit-1 {
		return true
	}
	if slots.Allowed && slots.Limit == 1 {
		return false
	}

	// Requests that got their slots after this one may have reached the quota before it.
	if c, ok := s.config.Slots.(counter); ok {
		n, err := c.InUse(ctx, key)
		return err == nil && n > 0
	}
	release, r, err := s.config.Slots.Acquire(ctx, key)
	release()
	return err == nil && r.Limit > 0 && (!r.Allowed || r.Remaining < r.Limit-1)
}
