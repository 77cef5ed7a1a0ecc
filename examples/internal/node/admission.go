package node

import (
	"context"
	"errors"
	"net/http"
	"time"
)

// Load shedding. A node that works on too many requests concurrently slows all of them down, until
// calls between nodes time out and requests fail halfway. The node therefore limits concurrency and
// rejects excess requests before starting them.
const (
	maxRequests  = 64                     // requests being processed concurrently
	maxOpen      = 16 * maxRequests       // requests being received, processed or responded to
	maxQueueWait = 250 * time.Millisecond // how long a request may wait for a slot
)

// slots limits the number of concurrent requests. Forwarded requests use a separate pool. Since
// they are never forwarded again, nodes cannot deadlock waiting for each other's slots.
//
// A request holds a direct or forwarded slot only while the node processes it, so slow clients that
// are still sending or receiving cannot starve the others. Those clients do use memory, which the
// open pool bounds.
type slots struct{ direct, forwarded, open semaphore }

func newSlots() slots {
	return slots{
		direct:    make(semaphore, maxRequests),
		forwarded: make(semaphore, maxRequests),
		open:      make(semaphore, maxOpen),
	}
}

// forRequest returns the pool that limits the processing of r.
func (s slots) forRequest(r *request) semaphore {
	if r.forwarded() {
		return s.forwarded
	}
	return s.direct
}

// limitOpen wraps next so that at most maxOpen requests are in flight.
func (s slots) limitOpen(next http.Handler) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if err := s.open.acquire(r.Context()); err != nil {
			http.Error(w, err.Error(), statusOf(w, err))
			return
		}
		defer s.open.release()
		next.ServeHTTP(w, r)
	}
}

var errOverloaded = errors.New("this node is overloaded, retry later")

// semaphore is a counting semaphore. Each buffered element is a slot in use.
type semaphore chan struct{}

// acquire takes a slot. It returns errOverloaded if none becomes free within maxQueueWait or if ctx
// is done first.
func (s semaphore) acquire(ctx context.Context) error {
	// Try without the timer first. If this goroutine is delayed until the timer is due, select can
	// choose it over a free slot.
	select {
	case s <- struct{}{}:
		return nil
	default:
	}

	select {
	case s <- struct{}{}:
		return nil
	case <-ctx.Done():
	case <-time.After(maxQueueWait):
	}
	return errOverloaded
}

func (s semaphore) release() { <-s }
