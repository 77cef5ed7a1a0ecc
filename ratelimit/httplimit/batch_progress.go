package httplimit

import (
	"sync"
	"time"
)

const (
	// firstResponseTimeout is how long a call retries a host that has never responded. The address may be
	// wrong, or the server may still be starting.
	firstResponseTimeout = 30 * time.Second

	// graceDivisor divides maxStall to give the time that every call may retry, even on a stalled host.
	graceDivisor = 10
	// pollDivisor divides maxStall to give the longest hostStatus.pollInterval.
	pollDivisor = 100

	// hopelessFailures is how many similar failures in a row suggest that a request will never succeed.
	// With 70% random rejections, that happens by chance to less than one call in a million.
	hopelessFailures = 40
	// suspectOvertakes is how often a call must be overtaken before its own request is suspected.
	suspectOvertakes = 2
)

// hostProgress tracks whether a host is accepting requests, and decides when a batch client gives up
// on a call or on the whole host. A stall is the time since the host last accepted an attempt.
type hostProgress struct {
	maxStall time.Duration
	start    time.Time // when the first call began

	mu             sync.Mutex
	responded      bool      // the host has sent a response, so its address is right
	acceptances    int64     // number of accepted attempts
	acceptedAt     time.Time // when the last accepted attempt ended, or else start
	acceptedSentAt time.Time // when that attempt was sent
	stalledAt      time.Time // when an attempt last failed during a stall of over maxStall
	blocked        bool      // during this stall, a call has failed that is not suspect
}

func newHostProgress(maxStall time.Duration, now time.Time, responded bool) *hostProgress {
	return &hostProgress{maxStall: maxStall, start: now, acceptedAt: now, responded: responded}
}

func (p *hostProgress) hasResponded() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.responded
}

// hostStatus tells a call how to proceed after a failed attempt.
type hostStatus struct {
	giveUp       bool
	responded    bool
	stall        time.Duration
	pollInterval time.Duration
}

// recordAcceptance records that the host accepted an attempt that was sent at the given time.
func (p *hostProgress) recordAcceptance(sentAt time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.responded = true
	p.acceptances++
	p.acceptedAt = time.Now()
	p.acceptedSentAt = sentAt
	p.blocked = false
}

// recordFailure records a failed attempt of call. minWait is the delay that its response requested.
func (p *hostProgress) recordFailure(call *callHistory, a *attempt, minWait time.Duration) hostStatus {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := time.Now()
	call.recordFailure(now, minWait, p.acceptedSentAt)
	if a.resp != nil {
		p.responded = true
	}
	if !call.isSuspect() {
		p.blocked = true
	}
	stall := now.Sub(p.acceptedAt)
	if stall > p.maxStall {
		p.stalledAt = now
	}

	return hostStatus{
		giveUp:       p.stalledDuring(call) || p.isUnreachable(call, now) || p.isHopeless(call, stall),
		responded:    p.responded,
		stall:        stall,
		pollInterval: p.pollInterval(now),
	}
}

// stalledDuring reports whether a stall exceeded maxStall after call's grace period.
func (p *hostProgress) stalledDuring(call *callHistory) bool {
	return p.stalledAt.Sub(call.start) > p.maxStall/graceDivisor
}

// isUnreachable reports whether call has retried long enough for a host that has never responded. It
// allows one retry even after a long first attempt, which may have timed out on a cold start.
func (p *hostProgress) isUnreachable(call *callHistory, now time.Time) bool {
	return !p.responded && call.failures > 1 && now.Sub(call.start) > firstResponseTimeout
}

// isHopeless reports whether call fails because of its own request. A suspect request may just be too
// expensive to win against the others, so it first gets the limit to itself for as long as it competed.
func (p *hostProgress) isHopeless(call *callHistory, stall time.Duration) bool {
	competed := p.acceptedAt.Sub(call.start)
	return call.similarFailures >= hopelessFailures && !p.blocked && stall > competed
}

// pollInterval returns the host's mean time between acceptances, which keeps calls from polling a slow
// limit much faster than it refills. A host that has never responded has shown no limit.
func (p *hostProgress) pollInterval(now time.Time) time.Duration {
	if !p.responded {
		return 0
	}
	mean := now.Sub(p.start) / time.Duration(p.acceptances+1)
	return min(mean, p.maxStall/pollDivisor)
}

// isDead reports whether the host kept failing for half of maxStall after calls began to give up.
func (p *hostProgress) isDead() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	givingUpSince := p.acceptedAt.Add(p.maxStall)
	return p.stalledAt.After(givingUpSince.Add(p.maxStall / 2))
}

// callHistory summarizes one call's failed attempts.
type callHistory struct {
	start    time.Time
	failures int
	failedAt time.Time // time of the last failure

	// A call is overtaken if the host accepts an attempt that was sent after the call failed, and the
	// call then fails again.
	overtakes int

	// Failures are similar if they request the same delay. A real limit's delay counts down instead.
	similarFailures int
	minWait         time.Duration // delay requested by the last failure
}

// recordFailure adds a failure. acceptedSentAt is when the host's last accepted attempt was sent.
func (c *callHistory) recordFailure(now time.Time, minWait time.Duration, acceptedSentAt time.Time) {
	if c.failures > 0 && acceptedSentAt.After(c.failedAt) {
		c.overtakes++
	}
	if minWait != c.minWait {
		c.similarFailures = 0
	}
	c.similarFailures++
	c.minWait = minWait
	c.failures++
	c.failedAt = now
}

// isSuspect reports whether the call's failures may be caused by its request rather than by the host.
func (c *callHistory) isSuspect() bool { return c.overtakes >= suspectOvertakes }
