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
// Settling takes a round trip for each meter. Asking again takes round trips too, so two pauses suffice for
// up to three meters, however far away the store is.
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
	remaining int64     // of the quota; if that changes, requests have been settled or admitted
	asked     time.Time // when the slots were last asked
	open      time.Time // when they last had other requests
}

// peeks has the recent peeks by the hash of the key. It forgets each after one to two times openFor.
type peeks struct {
	mu             sync.Mutex
	recent, former map[uint64]peek
	began          time.Time // of recent
}

// update calls f with the peek of a key, which is zero if there is none, and stores what f makes of it.
func (ps *peeks) update(hash uint64, now time.Time, f func(*peek)) {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	if ps.recent == nil || now.Sub(ps.began).Abs() >= openFor {
		ps.former = ps.recent
		ps.recent = map[uint64]peek{}
		ps.began = now
	}
	p, ok := ps.recent[hash]
	if !ok {
		p = ps.former[hash]
	}
	f(&p)
	ps.recent[hash] = p
}

// counter is the optional method of an Acquirer that tells the slots in use.
type counter interface {
	InUse(ctx context.Context, key string) (int, error)
}

// shorten gives the refusal v of a quota a RetryAfter of a few seconds if the key has other requests open.
// slots is the answer that the request had from the slots, or zero if it was refused before them.
func (s *Stack) shorten(ctx context.Context, key string, v *Verdict, slots ratelimit.Result) {
	hash := maphash.String(seed, key)
	now := time.Now()
	var due, open bool
	s.peeks.update(hash, now, func(p *peek) {
		if slots.Allowed || p.remaining != v.Result.Remaining {
			*p = peek{remaining: v.Result.Remaining}
		}
		due = now.Sub(p.asked) >= peekEvery
		if due {
			p.asked = now
		}
		open = now.Sub(p.open) < openFor
	})
	if due && s.othersAreOpen(ctx, key, slots) {
		open = true
		s.peeks.update(hash, now, func(p *peek) { p.open = now })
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
