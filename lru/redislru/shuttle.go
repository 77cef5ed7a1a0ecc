package redislru

import (
	"context"
	"sync"
	"time"

	"github.com/distkit/distkit/lru/internal/stack"
	"github.com/redis/go-redis/v9"
)

// shuttle lets concurrent calls of one kind, such as reads, share their round trips. Otherwise each call
// would occupy a connection, and 30 connections would carry only 1,500 calls a second to a Redis that is
// 20 ms away. It keeps one invariant:
//
//	A call joins only a trip that is not sent yet, so Redis runs its commands after the call has begun.
//
// A call is sent at once while fewer than shuttle.free trips are under way to its node. Further calls gather in an
// open trip, which leaves when another trip returns, when it is full, or after gatherPerTrip for each trip
// under way. So a call never waits for a whole round trip to a distant Redis, and under load the trips grow
// faster than their number. Nodes have separate trips, so a node that hangs delays only its own keys.
type shuttle struct {
	hub *hub
	// send makes one trip, and writes the answers into the requests. node is nil behind a wrapper.
	send func(ctx context.Context, node *redis.Client, calls [][]*request)
	// oneKey is true if all requests of a call have the same key.
	oneKey bool
	// free is freeTrips, unless no caller waits for this kind of call. Then fewer and fuller trips cost less.
	free int

	mu    sync.Mutex
	lanes map[route]*lane // only those with a trip
}

const (
	freeTrips     = 4
	gatherPerTrip = 250 * time.Microsecond

	// A trip is full with this many keys or bytes, or small values would wait behind large ones. A call
	// that is larger has a trip of its own.
	maxTripKeys  = maxAnnounced
	maxTripBytes = 64 << 10
)

// request is what a call wants for one key. After a failed call, its trip may still write to it.
type request struct {
	key     string // the name in Redis, which determines the node
	size    int    // about how many bytes travel besides key, in both directions
	args    []any  // what the command or script needs besides key
	deletes string // for an append: the name of the value to delete first, if any

	trip *trip // the trip that the call has joined for this key, if any

	reply   []byte
	missing bool   // for a read or a lease: Redis had no such key
	history string // for a read: the history of the node, or "" if the answer proves nothing
	err     error
}

func setErrors(requests []*request, err error) {
	for _, r := range requests {
		r.err = err
	}
}

// route is where a trip goes: to a node, or to the unknown node that has a key.
type route struct {
	node *redis.Client
	key  string
}

// lane has the trips of one route.
type lane struct {
	underWay int
	open     *trip // the trip that calls may join, or nil
}

func (h *hub) newShuttle(send func(context.Context, *redis.Client, [][]*request)) *shuttle {
	return &shuttle{hub: h, send: send, free: freeTrips, lanes: map[route]*lane{}}
}

// do sends one or more requests, and waits for them up to the timeout, which includes the wait for a trip.
// It returns their first error, wrapped in ErrUnavailable. The caller reads the requests only if that is nil.
func (s *shuttle) do(ctx context.Context, timeout time.Duration, requests []*request) error {
	c := call{ctx, time.Now().Add(timeout), requests}
	joined, err := s.joinAll(c, make([]*trip, 0, 1))
	if err != nil {
		return s.hub.unavailable(ctx, err)
	}

	for _, t := range joined {
		if err := c.await(t); err != nil {
			return s.hub.unavailable(ctx, err)
		}
	}
	for _, r := range requests {
		if r.err != nil {
			return s.hub.unavailable(ctx, r.err)
		}
	}
	return nil
}

// joinAll finds a trip for the requests of each node, and appends these trips to joined.
func (s *shuttle) joinAll(whole call, joined []*trip) ([]*trip, error) {
	h := s.hub
	switch {
	case whole.ctx.Err() != nil:
		return nil, whole.ctx.Err()
	case h.cluster != nil:
		byNode, err := h.splitByNode(whole)
		for node, some := range byNode {
			joined = append(joined, s.join(route{node: node}, call{whole.ctx, whole.timesOut, some}))
		}
		return joined, err
	case !h.sharded.Load():
		return append(joined, s.join(route{node: h.plain}, whole)), nil
	case s.oneKey:
		return append(joined, s.join(route{h.plain, whole.requests[0].key}, whole)), nil
	}
	// A wrapper or a proxy hides which node has a key. In a shared trip, one that hangs would delay all keys.
	return append(joined, s.sendAlone(route{node: h.plain}, whole)), nil
}

// sendAlone sends a call in a trip that no other call joins or waits for.
func (s *shuttle) sendAlone(to route, c call) *trip {
	t := newTrip(to)
	t.add(c)
	go func() {
		stack.Grow()
		s.travel(t)
	}()
	return t
}

// join adds a call to the open trip of a route, and returns that trip.
func (s *shuttle) join(to route, c call) *trip {
	keys, bytes := len(c.requests), 0
	for _, r := range c.requests {
		bytes += len(r.key) + r.size
	}
	if keys >= maxTripKeys || bytes >= maxTripBytes {
		return s.sendAlone(to, c)
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	l := s.lanes[to]
	if l == nil {
		l = new(lane)
		s.lanes[to] = l
	}
	if l.open != nil && (l.open.keys+keys > maxTripKeys || l.open.bytes+bytes > maxTripBytes) {
		go s.run(l, l.depart())
	}
	if l.open == nil {
		l.open = newTrip(to)
	}

	t := l.open
	t.add(c)
	t.keys += keys
	t.bytes += bytes
	if l.underWay < s.free || t.keys == maxTripKeys {
		go s.run(l, l.depart())
	} else {
		s.limitWait(l, c)
	}
	return t
}

// limitWait makes the open trip leave in time for a call that has joined it. The caller holds mu.
func (s *shuttle) limitWait(l *lane, c call) {
	t := l.open
	now := time.Now()
	wait := min(time.Duration(l.underWay)*gatherPerTrip, c.deadline().Sub(now)/8) // most of a short timeout is left for Redis
	switch {
	case t.timer == nil:
		t.timer = time.AfterFunc(wait, func() { s.run(l, s.departIfOpen(l, t)) })
	case now.Add(wait).Before(t.leaves):
		t.timer.Reset(wait)
	default:
		return
	}
	t.leaves = now.Add(wait)
}

// departIfOpen is depart for a timer, which may fire just after t has left. Then it returns nil.
func (s *shuttle) departIfOpen(l *lane, t *trip) *trip {
	s.mu.Lock()
	defer s.mu.Unlock()
	if l.open != t {
		return nil
	}
	return l.depart()
}

// depart closes the open trip to further calls, and returns it. The caller holds shuttle.mu, and must run the trip.
func (l *lane) depart() *trip {
	t := l.open
	l.open = nil
	l.underWay++
	if t.timer != nil {
		t.timer.Stop()
	}
	return t
}

// run makes a trip that has departed, and then each trip that is open when the previous one returns.
func (s *shuttle) run(l *lane, t *trip) {
	stack.Grow()
	for t != nil {
		s.travel(t)
		t = s.arrive(l, t.route)
	}
}

// arrive records that a trip has returned. If another trip is open, that one departs and is the result.
func (s *shuttle) arrive(l *lane, from route) *trip {
	s.mu.Lock()
	defer s.mu.Unlock()
	l.underWay--
	if l.open != nil {
		return l.depart()
	}
	if l.underWay == 0 {
		delete(s.lanes, from)
	}
	return nil
}
