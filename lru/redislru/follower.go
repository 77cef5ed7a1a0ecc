package redislru

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/distkit/distkit/lru/internal/clock"
)

// follower applies the log to the values of this process, and keeps one invariant:
//
//	Every value reflects all invalidations that Redis received before trustedUntil - bound.
//
// Two things advance trustedUntil. A check that was sent at time t and leaves no entry unapplied
// proves the invariant for t. So does expiring all values at time t, which a read does first if
// trustedUntil has passed. Hence the bound depends on no connection, timer or goroutine.
type follower struct {
	server    *server
	bound     time.Duration
	expire    func(key string)
	expireAll func()
	onError   func(error)

	clock        clock.Clock
	trustedUntil atomic.Int64  // written under mu
	trusted      atomic.Uint64 // a reading of the clock that is before trustedUntil
	checkNow     chan struct{}
	checked      chan struct{} // a check has succeeded
	checking     chan struct{} // locks out other checks, whose answers could overtake each other

	mu          sync.Mutex
	applied     position
	history     string // identifies the server that answered the last check
	resetAt     int64  // when a read last expired all values
	provenUntil int64  // like trustedUntil, but by checks alone
	sharesFrom  int64  // see epoch
	subscribed  bool   // the last check succeeded
	lostAt      int64  // when subscribed became false

	received, resets uint64
	unsubscribed     time.Duration // before lostAt
}

// retryEvery is the time between two attempts after Redis has failed.
const retryEvery = 100 * time.Millisecond

func newFollower(s *server, c *config, expire func(string), expireAll func()) *follower {
	f := &follower{
		server: s, bound: c.maxStaleness, expire: expire, expireAll: expireAll, onError: c.onError, clock: clock.New(false),
		checkNow: make(chan struct{}, 1), checked: make(chan struct{}, 1), checking: make(chan struct{}, 1),
	}
	f.trustedUntil.Store(int64(f.bound)) // the cache is empty at time 0
	return f
}

// enforce comes before each read. It expires all values if they may be older than the bound allows.
func (f *follower) enforce() {
	if !f.clock.InUse(f.trusted.Load()) {
		f.checkTrust()
	}
}

func (f *follower) checkTrust() {
	reading := f.clock.Reading()
	if f.clock.Latest() < f.trustedUntil.Load() {
		if f.trusted.Load() != reading { // always equal if the processor has no counter
			f.trusted.Store(reading)
		}
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if now := f.clock.Now(); now >= f.trustedUntil.Load() {
		f.resetAt = now
		f.reset()
		f.trustedUntil.Store(now + int64(f.bound))
	}
}

func (f *follower) reset() {
	f.resets++
	f.expireAll()
}

// epoch returns the epoch of the values that the second level may serve, or false if this process
// may have missed the beginning of a newer one.
//
// It also returns false for one bound after an outage. In that time the writers repeat their
// invalidations, without which the second level has values from before the outage.
func (f *follower) epoch() (uint64, bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	now := f.clock.Now()
	return f.applied.epoch, f.subscribed && f.sharesFrom <= now && now < f.provenUntil
}

// apply applies the entries that continue the log without a gap, and reports whether all did. The
// caller holds mu.
func (f *follower) apply(entries []entry) bool {
	for _, e := range entries {
		switch {
		case e.epoch != f.applied.epoch || e.number > f.applied.number+1 || e.number > f.applied.number && !e.hasKey:
			return false
		case e.number > f.applied.number:
			f.expire(e.key)
			f.applied = e.position
			f.received++
		}
	}
	return true
}

func (f *follower) position() (applied position, history string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.applied, f.history
}

// listen applies entries as they arrive. It only makes invalidations fast: it proves nothing, and
// leaves everything unusual to a check.
func (f *follower) listen() {
	const wait = 250 * time.Millisecond // Close waits for a read that blocks
	for life := f.server.life; life.Err() == nil; {
		after, _ := f.position()
		entries, err := f.server.awaitLog(after, wait)
		f.mu.Lock()
		ok := err == nil && f.apply(entries)
		f.mu.Unlock()
		if !ok {
			select {
			case <-f.checked: // an earlier check
			default:
			}
			if err == nil {
				notify(f.checkNow)
			} else if life.Err() == nil {
				f.onError(err)
			}
			sleep(life, maxDuration, f.checked)
		}
	}
}

func (f *follower) keepChecking() {
	for wait := time.Duration(0); sleep(f.server.life, wait, f.checkNow); {
		switch caughtUp, err := f.check(); {
		case err != nil:
			wait = min(retryEvery, f.bound/4)
			if f.server.life.Err() == nil {
				f.onError(err)
			}
		case caughtUp:
			wait = f.bound / 4
		default:
			wait = 0
		}
	}
}

// check asks the master for the end of the log, and applies what is missing.
func (f *follower) check() (caughtUp bool, err error) { return f.sync(f.server.life, false) }

// restart begins a new epoch.
func (f *follower) restart(ctx context.Context) error {
	_, err := f.sync(ctx, true)
	return err
}

func (f *follower) sync(ctx context.Context, newEpoch bool) (caughtUp bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, f.server.timeout)
	defer cancel()
	select {
	case f.checking <- struct{}{}:
		defer func() { <-f.checking }()
	case <-ctx.Done():
		return false, fmt.Errorf("%w: %w", ErrUnavailable, ctx.Err())
	}
	asked := f.clock.Now()
	after, history := f.position()
	if newEpoch {
		history = noHistory
	}
	t, err := f.server.readLog(ctx, after, history)

	f.mu.Lock()
	defer f.mu.Unlock()
	now := f.clock.Now()
	if f.subscribed && (err != nil || now >= f.provenUntil) {
		f.subscribed, f.lostAt = false, min(asked, f.provenUntil)
	}
	if err != nil {
		return false, err
	}
	f.history = t.history
	if t.head.epoch != after.epoch || t.head.number < after.number || !f.apply(t.entries) {
		first := f.applied == position{}
		f.applied = t.head
		if first {
			f.expireAll()
		} else {
			f.received++
			f.reset()
		}
	}
	notify(f.checked)
	// After resetAt, values count as newer than what an earlier check lets the second level serve.
	if f.applied.number < t.head.number || asked < f.resetAt {
		return false, nil
	}
	if f.provenUntil > 0 && now >= f.provenUntil {
		f.sharesFrom = now + int64(f.bound)
	}
	if !f.subscribed {
		f.subscribed, f.unsubscribed = true, f.unsubscribed+time.Duration(now-f.lostAt)
	}
	f.provenUntil = asked + int64(f.bound)
	f.trustedUntil.Store(f.provenUntil)
	return true, nil
}

func (f *follower) stats() (received, resets uint64, unsubscribed time.Duration) {
	f.mu.Lock()
	defer f.mu.Unlock()
	unsubscribed = f.unsubscribed
	if !f.subscribed {
		unsubscribed += time.Duration(f.clock.Now() - f.lostAt)
	}
	return f.received, f.resets, unsubscribed
}
