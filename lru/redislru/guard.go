package redislru

import (
	"sync/atomic"

	"github.com/distkit/distkit/lru/internal/clock"
)

// guard is the part of a follower that cache reads use. It has no field that leads to the client;
// see shell.go.
type guard struct {
	clock          clock.Clock
	trustedUntil   atomic.Int64  // written under follower.mu
	trustedReading atomic.Uint64 // a clock.Reading token known to precede trustedUntil
	onUntrusted    func()        // follower.resetIfUntrusted
}

// enforceStaleness expires all values if they might violate the staleness bound. It must be called
// before every cache read.
func (g *guard) enforceStaleness() {
	if !g.clock.InUse(g.trustedReading.Load()) {
		g.enforceSlow()
	}
}

// enforceSlow is the slow path of enforceStaleness.
func (g *guard) enforceSlow() {
	reading := g.clock.Reading()
	if g.clock.Latest() >= g.trustedUntil.Load() {
		g.onUntrusted()
	} else if g.trustedReading.Load() != reading { // always equal if the clock has no CPU counter
		g.trustedReading.Store(reading)
	}
}
