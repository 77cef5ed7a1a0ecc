package redislru

import (
	"cmp"
	"container/list"
	"maps"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"
)

// lane decides when the calls for one route leave, and which of them share a trip.
//
// A trip for each call has two costs. 30 connections carry only 1,500 calls a second to a Redis that is 20 ms
// away. And with a near Redis, the system calls of a trip take more time than its commands. But sharing has costs
// too. Waiting for other calls takes a whole time slice if the processors are busy. And only its answer shows the
// size of a read, so the first 100 reads of a burst might bring 10 MB, and all time out together.
//
// So a call leaves at once and alone, except in the following situations. The calls that have waited then share a
// trip with the others of their kind, which is packed as late as possible, by the sizes of the latest answers.
//
//   - All connections are busy. The call would wait anyway, so it waits here until a trip returns.
//   - The lane is crowded, which means that the connections have run out, and calls have kept coming since. Trips
//     then leave tripInterval apart for each trip under way. Otherwise 30 calls would take all connections again,
//     and the next calls would wait for most of a round trip.
//   - The lane makes more than 4,000 trips a second. Trips then leave tripInterval apart.
type lane struct {
	lanes       *lanes // its mutex guards the lane
	route       route
	connections int

	underWay int
	waiting  list.List // of *call, in the order of arrival; empty unless trips are under way
	crowded  bool
	emptied  time.Time // when a trip last took all waiting calls
	paced    time.Time // the theoretical arrival time of a GCRA with tripInterval, and a burst of connections

	timer   *time.Timer
	timerAt time.Time // zero unless the timer is set
}

const (
	tripInterval = 250 * time.Microsecond

	// While fewer trips are under way, a call waits only for a connection. Otherwise a few callers would wait for
	// each other for most of a round trip.
	freeTrips = 4

	// A trip is full with this many keys or bytes, or small values would wait behind large ones. A call
	// that is larger has a trip of its own.
	maxTripKeys  = maxAnnounced
	maxTripBytes = 64 << 10
)

// route is where a trip goes: to a node, or to the unknown node that has a key. Each route has its own lane, so
// a node that hangs delays only its own keys.
type route struct {
	node *redis.Client
	key  string
}

// connections returns how many pipelines the client can send at once. If its pool for pipelines is in use,
// go-redis takes connections from the main pool. One of those waits for invalidations.
func (r route) connections() int {
	o := r.node.Options()
	forPipelines := max(0, cmp.Or(o.PipelinePoolSize, redis.DefaultPipelinePoolSize))
	return max(1, forPipelines+o.PoolSize-1)
}

// lanes has a lane for each route that is in use.
type lanes struct {
	mu      sync.Mutex
	byRoute map[route]*lane
}

// join sends a call, or lets it wait in the lane of its route.
func (ls *lanes) join(to route, c *call) {
	c.begin()
	ls.mu.Lock()
	defer ls.mu.Unlock()
	l := ls.open(to)
	first := l.waiting.Len() == 0
	c.lane = l
	c.place = l.waiting.PushBack(c)
	l.dispatch()
	if first && c.place == nil { // calls have become so rare that this one neither waited nor found others
		l.crowded = false
	}
}

// open returns the lane of a route, which it makes if necessary. The caller holds the lock.
func (ls *lanes) open(to route) *lane {
	l := ls.byRoute[to]
	if l == nil {
		if ls.byRoute == nil {
			ls.byRoute = map[route]*lane{}
		}
		maps.DeleteFunc(ls.byRoute, func(_ route, l *lane) bool { return l.isIdle() }) // nodes and caches come and go
		l = &lane{lanes: ls, route: to, connections: to.connections()}
		ls.byRoute[to] = l
	}
	return l
}

// isIdle reports whether l has no trip, and has saved up its whole burst. The caller holds the lock.
func (l *lane) isIdle() bool { return l.underWay == 0 && time.Until(l.paced) <= 0 }

// dispatch starts all trips that may leave. The caller holds the lock.
func (l *lane) dispatch() {
	for t := l.depart(); t != nil; t = l.depart() {
		go l.run(t)
	}
}

// depart returns the next trip, or nil if none may leave. The caller holds the lock, and must run the trip.
func (l *lane) depart() trip {
	if l.waiting.Len() == 0 {
		return nil
	}
	if l.underWay >= l.connections {
		l.crowded = true
		return nil
	}
	now := time.Now()
	if due := l.due(); due.After(now) && l.underWay >= freeTrips && !l.hasFullTrip() {
		l.dispatchAt(due)
		return nil
	}

	t := l.pack()
	l.underWay++
	l.paced = now.Add(min(max(0, l.paced.Sub(now))+tripInterval, l.burst()))
	if l.waiting.Len() == 0 {
		l.emptied = now
	}
	return t
}

func (l *lane) burst() time.Duration { return time.Duration(l.connections) * tripInterval }

// due returns when the first waiting call should leave. The caller holds the lock.
func (l *lane) due() time.Time {
	if l.crowded {
		first := l.waiting.Front().Value.(*call)
		return l.emptied.Add(min(time.Duration(l.underWay)*tripInterval, first.timeout/8))
	}
	return l.paced.Add(tripInterval - l.burst())
}

// dispatchAt calls dispatch at a time, unless the timer is set for an earlier one. The caller holds the lock.
func (l *lane) dispatchAt(due time.Time) {
	if !l.timerAt.IsZero() && !due.Before(l.timerAt) {
		return
	}
	l.timerAt = due
	if l.timer != nil {
		l.timer.Reset(time.Until(due))
		return
	}
	l.timer = time.AfterFunc(time.Until(due), func() {
		l.lanes.mu.Lock()
		defer l.lanes.mu.Unlock()
		l.timerAt = time.Time{}
		l.dispatch()
	})
}

// cargo is the size of some calls.
type cargo struct{ keys, bytes int }

// add adds a call, and reports whether all calls still fit into one trip.
func (s *cargo) add(c *call) (fits bool) {
	s.keys += len(c.requests)
	s.bytes += c.bytes()
	return s.keys <= maxTripKeys && s.bytes <= maxTripBytes
}

// hasFullTrip reports whether the waiting calls exceed a trip, so that they gain nothing by waiting. The caller
// holds the lock.
func (l *lane) hasFullTrip() bool {
	var size cargo
	for e := l.waiting.Front(); e != nil; e = e.Next() {
		if !size.add(e.Value.(*call)) {
			return true
		}
	}
	return false
}

// pack removes the first waiting call, and as many further calls of its kind as fit. The caller holds the lock.
func (l *lane) pack() trip {
	t := make(trip, 0, min(maxTripKeys, l.waiting.Len()))
	var size cargo
	for e := l.waiting.Front(); e != nil; {
		c := e.Value.(*call)
		e = e.Next()
		if len(t) > 0 && c.kind != t[0].kind {
			continue
		}
		if !size.add(c) && len(t) > 0 {
			break
		}
		l.remove(c)
		t = append(t, c)
	}
	return t
}

// remove takes a call out of the waiting calls. The caller holds the lock.
func (l *lane) remove(c *call) {
	l.waiting.Remove(c.place)
	c.place = nil
}

// run makes a trip, and then each trip that may leave when the previous one returns.
func (l *lane) run(t trip) {
	for t != nil {
		t.travel(l.route.node)
		next := l.arrive() // before the callers wake, or their next calls would find this connection busy
		t.end()
		t = next
	}
}

// arrive records that a trip has returned. It returns a further trip for the caller to run, or nil.
func (l *lane) arrive() trip {
	l.lanes.mu.Lock()
	defer l.lanes.mu.Unlock()
	l.underWay--
	next := l.depart()
	l.dispatch()
	return next
}
