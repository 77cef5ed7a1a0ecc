package ratelimit

import (
	"container/list"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/distkit/distkit/internal/nocopy"
	"github.com/distkit/distkit/ratelimit/internal/rule"
)

// ErrQueueFull is wrapped by the error of Queue.Wait if the queue is full. The caller did nothing
// wrong, so an HTTP server should answer 503 with Retry-After, and not 429.
var ErrQueueFull = errors.New("ratelimit: queue is full")

// Queue lets callers proceed one by one, in the order in which they arrived, at intervals
// of Period/Events. This is the leaky bucket as a queue. Use it in front of a service that
// cannot handle bursts. (For the leaky bucket as a meter, which lets bursts pass, use a
// [Limiter].)
//
// If a waiting caller gives up, those behind it move up. Reservations of a Limiter cannot do that,
// because they are for fixed times. If the timer fires late, the next caller still leaves at its
// own time, so a second may have one event more than the rate. The queue never makes up for more
// than one missed departure.
//
// A Queue is safe for concurrent use and must not be copied. It has no goroutine, and one timer
// while callers wait. Make it with NewQueue. Wait panics for a zero Queue.
type Queue struct {
	// NoEncoding has no effect.
	NoEncoding nocopy.Hidden `json:"-" xml:"-" yaml:"-" toml:"-" msgpack:"-" bson:"-"`

	rule     *rule.Rule
	clock    clock
	capacity int

	mu      sync.Mutex
	next    int64       // virtual time of the next departure
	waiting list.List   // a channel for each caller, which depart closes when its turn has come
	timer   *time.Timer // calls depart; nil until a caller has waited
}

// NewQueue returns an empty queue. In each Period of rate, Events callers leave it at equal
// intervals. At most capacity callers wait; capacity may be 0. The burst of rate is
// ignored. The error wraps [ErrInvalidLimit] if rate is not positive, or if it is above one
// event a nanosecond. Options: WithClock.
func NewQueue(rate Limit, capacity int, opts ...Option) (*Queue, error) {
	c, err := newConfig("NewQueue", optClock, opts)
	if err != nil {
		return nil, err
	}
	if err := rate.check(); err != nil {
		return nil, err
	}
	if capacity < 0 {
		return nil, fmt.Errorf("ratelimit: capacity is %d, want at least 0", capacity)
	}
	if rate.Events > int64(rate.Period) {
		return nil, fmt.Errorf("%w: events is %d, want at most one a nanosecond, which is %d", ErrInvalidLimit, rate.Events, rate.Period)
	}
	r, err := buckets.rule(Limit{rate.Events, rate.Period, 1})
	if err != nil {
		return nil, err
	}
	return &Queue{rule: &r, clock: newClock(c.clock), capacity: capacity}, nil
}

// Wait waits for the caller's turn. If capacity callers wait already, it returns an error that
// wraps [ErrQueueFull] at once. If ctx ends first, it returns the error of ctx.
func (q *Queue) Wait(ctx context.Context) error {
	if q.rule == nil {
		panic("ratelimit: a zero Queue has no rate; make one with NewQueue")
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	w, err := q.join()
	if w == nil {
		return err
	}
	select {
	case <-w.Value.(chan struct{}):
		return nil
	case <-ctx.Done():
		return q.leave(ctx, w)
	}
}

// join adds the caller to the queue. It returns nil if the caller may leave at once or may not
// wait.
func (q *Queue) join() (*list.Element, error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if c := q.rule.Clock(q.clock.now()); q.waiting.Len() == 0 && c >= q.next {
		q.next = c + q.rule.Cost(1)
		return nil, nil
	}
	if q.waiting.Len() >= q.capacity {
		return nil, fmt.Errorf("%w: %d callers wait, want fewer than %d", ErrQueueFull, q.waiting.Len(), q.capacity)
	}
	w := q.waiting.PushBack(make(chan struct{}))
	if q.waiting.Len() == 1 {
		q.schedule()
	}
	return w, nil
}

// schedule sets the timer for the next departure.
func (q *Queue) schedule() {
	delay := time.Duration(q.rule.When(q.next) - q.clock.now())
	if q.timer == nil {
		q.timer = time.AfterFunc(delay, q.depart)
		return
	}
	q.timer.Reset(delay)
}

// depart lets the first caller leave if its time has come.
func (q *Queue) depart() {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.waiting.Len() == 0 {
		return
	}
	// The timer may be early if the queue has another clock than the timer, or if it was set
	// for a caller that has given up.
	if c := q.rule.Clock(q.clock.now()); c >= q.next {
		close(q.waiting.Remove(q.waiting.Front()).(chan struct{}))
		q.next = max(q.next+q.rule.Cost(1), c)
	}
	if q.waiting.Len() > 0 {
		q.schedule()
	}
}

// leave removes a waiter whose context is done, unless its turn has come.
func (q *Queue) leave(ctx context.Context, w *list.Element) error {
	q.mu.Lock()
	defer q.mu.Unlock()
	waiting := q.waiting.Len()
	q.waiting.Remove(w)
	if q.waiting.Len() == waiting { // depart has removed it
		return nil
	}
	if waiting == 1 {
		q.timer.Stop()
	}
	return ctx.Err()
}

// Len returns the number of callers that wait.
func (q *Queue) Len() int {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.waiting.Len()
}
