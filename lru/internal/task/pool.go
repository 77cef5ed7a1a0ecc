package task

import "time"

const (
	// SlowCall is the time after which a call of the Store probably hangs. The call goes on, but gives up
	// its worker, so that the keys on which the Store hangs do not hold up the others.
	SlowCall = time.Second
	// MaxCalls limits all calls of a Pool, including the slow ones.
	MaxCalls = 256
)

// Pool limits the calls of the Store that a cache makes in the background. Each call occupies a worker
// until it ends or is slow. Retries get at most half of the workers, so that keys which keep failing do
// not delay the others. A Pool only counts: its owner runs the calls, and holds a lock for all methods.
type Pool struct {
	Workers int

	calls    int // in progress
	busy     int // how many of these calls occupy a worker
	retrying int // how many of the busy workers make a retry
}

// Place is what one call occupies in a Pool.
type Place struct {
	retry bool
	freed bool // the call has given up its worker
}

// Len returns the number of calls in progress.
func (p *Pool) Len() int { return p.calls }

// HasRoom reports whether a call may begin.
func (p *Pool) HasRoom() bool { return p.busy < p.Workers && p.calls < MaxCalls }

// HasRoomForRetry reports whether a call may begin for keys that have failed before.
func (p *Pool) HasRoomForRetry() bool { return p.HasRoom() && p.retrying < p.Workers/2 }

// Begin counts a call for which p has room.
func (p *Pool) Begin(retry bool) Place {
	p.calls++
	p.busy++
	if retry {
		p.retrying++
	}
	return Place{retry: retry}
}

// Slow frees the worker of a call that has run for SlowCall. It does nothing after End.
func (p *Pool) Slow(place *Place) {
	if place.freed {
		return
	}
	place.freed = true
	p.busy--
	if place.retry {
		p.retrying--
	}
}

// End takes a call out of the pool.
func (p *Pool) End(place *Place) {
	p.Slow(place)
	p.calls--
}
