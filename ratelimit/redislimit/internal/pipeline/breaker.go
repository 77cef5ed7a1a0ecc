package pipeline

import (
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/distkit/distkit/internal/errlog"
)

const (
	TripAfter    = 3 // consecutive failed round trips that open the breaker
	MinBackoff   = 100 * time.Millisecond
	MaxBackoff   = 2 * time.Second
	staleNodeAge = 10 * time.Second // a node with no calls for this long may have left the cluster
)

// breaker is the circuit breaker for one node. After TripAfter consecutive failed round trips, it
// opens and rejects all calls for a backoff period, then allows one probe. Each failed probe
// doubles the backoff, up to MaxBackoff. Jitter shortens each wait by up to 50%, so that servers do
// not retry in lockstep.
type breaker struct {
	clock          func() int64 // current time in nanoseconds
	failures       atomic.Int32 // consecutive failed round trips
	nextProbe      atomic.Int64 // earliest time of the next probe, or 0 if the breaker is closed
	lastFailedCall atomic.Int64 // when a call last failed or was rejected by the breaker

	mu      sync.Mutex
	backoff time.Duration // latest backoff before jitter, or 0 if the breaker is closed
	cause   error         // error from the last failed round trip
}

// allow reports whether a round trip may start, and whether it is a probe. When an open breaker's
// backoff expires, only one caller wins the probe. The rest are rejected until that probe ends, or
// for at most MaxBackoff.
func (b *breaker) allow() (probe, ok bool) {
	until := b.nextProbe.Load()
	if until == 0 {
		return false, true
	}
	now := b.clock()
	if now < until {
		return false, false
	}
	return true, b.nextProbe.CompareAndSwap(until, now+int64(MaxBackoff))
}

// blocked reports whether the breaker is open and no probe is due. Unlike allow, it does not claim
// the probe.
func (b *breaker) blocked() bool {
	until := b.nextProbe.Load()
	return until != 0 && b.clock() < until
}

// openError records that the open breaker rejected a call, and returns the error for that call.
func (b *breaker) openError() error {
	b.lastFailedCall.Store(b.clock())
	b.mu.Lock()
	defer b.mu.Unlock()
	return fmt.Errorf("%w: circuit breaker is open after: %w", ErrUnavailable, errlog.OwnCommand(b.cause))
}

// succeed records a successful round trip and closes the breaker. For a healthy node, it writes no
// shared memory.
func (b *breaker) succeed() {
	if b.failures.Load() != 0 {
		b.failures.Store(0)
	}
	if b.nextProbe.Load() != 0 {
		b.mu.Lock()
		defer b.mu.Unlock()
		b.nextProbe.Store(0)
		b.backoff = 0
	}
}

// fail records a failed round trip. probe is the value that allow returned for it.
func (b *breaker) fail(cause error, probe bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.cause = cause
	b.lastFailedCall.Store(b.clock())
	if b.failures.Add(1) < TripAfter {
		return
	}
	if b.isOpen() && !probe { // the round trip began before the breaker opened
		return
	}
	b.backoff = min(max(2*b.backoff, MinBackoff), MaxBackoff)
	pause := b.backoff/2 + rand.N(b.backoff/2)
	b.nextProbe.Store(b.clock() + int64(pause))
}

// isOpen reports whether the breaker is rejecting all calls except probes.
func (b *breaker) isOpen() bool { return b.nextProbe.Load() != 0 }

// failing reports whether the last round trip failed and the node has had calls within
// staleNodeAge.
func (b *breaker) failing() bool {
	return b.failures.Load() > 0 && time.Duration(b.clock()-b.lastFailedCall.Load()) < staleNodeAge
}
