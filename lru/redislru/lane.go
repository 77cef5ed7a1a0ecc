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
// So a call leaves at once and alone, unless the connections have run out. Then calls wait in one of two ways, and
// share a trip with the other waiting calls of their kind. That trip is packed when it leaves, by the sizes of the
// latest answers.
//
//   - If all connections are busy, calls wait until a trip returns, or until the timer of the next case fires.
//   - If the lane is crowded, which means that it has twice as many calls as connections, calls also wait for a
//     moment although a connection is free; see due. Otherwise 30 single calls would take all connections again,
//     and the calls after them would wait for most of a round trip.
//
// The lane gathers calls, but keeps no backlog. When a trip returns, all waiting calls leave, except that a crowded
// lane may hold back its last, partial trip. If the lane sent one trip for each free connection, an overload would keep
// every call here until just before its timeout, and nearly all calls would fail. A backlog in the client does less
// harm, because the client has two pools. A trip takes a connection of the pool for pipelines if one is idle, and
// otherwise queues for the main pool. So even in an overload, some new trips pass the queue and succeed.
// TestSharingCostsNoGoodputOnASaturatedLink shows that.
type lane struct {
	lanes       *lanes // its mutex guards the lane
	route       route
	connections int

	waiting  list.List // of *call, in the order of arrival; empty unless trips are under way
	underWay int       // the trips that have not returned
	aboard   int       // the calls of these trips

	// free estimates the idle connections. The difference connections - underWay would be too low, because 100 trips
	// may wait for the main pool while the pipeline connections are idle. So each trip that returns adds one.
	free int

	// Trips have consecutive numbers. sent and returned are the highest number that has left, and that is back.
	sent, returned int

	crowdedAt time.Time // when the lane was last crowded
	emptiedAt time.Time // when a trip last took all waiting calls

	timer   *time.Timer
	timerAt time.Time // zero unless the timer is set
}

const (
	// These two set the time between the trips of a crowded lane; see due.
	immediateTrips = 4
	gatherPerTrip  = 250 * time.Microsecond

	// A lane counts as crowded for this long. When a large trip returns, its callers need a moment to call again.
	staysCrowded = 10 * time.Millisecond

	// A trip is full with this many keys or bytes, and a larger call has a trip of its own. In an overload each
	// connection carries a full trip, and the network must deliver them all within the timeout. For 30 connections
	// and 250 ms, that takes 16 Mbit/s. Larger trips would also make small values wait behind large ones.
	maxTripKeys  = maxAnnounced
	maxTripBytes = 16 << 10
)

// route is where a trip goes. Each route has its own lane, so a node that hangs delays only its own keys. key is
// set only for a cluster behind one address, where the client cannot tell which node has that key.
type route struct {
	node *redis.Client
	key  string
}

// connections returns how many pipelines the client can send at once. When its pool for pipelines is exhausted,
// go-redis takes connections from the main pool, in which the blocking read of the invalidations has one.
func (r route) connections() int {
	o := r.node.Options()
	forPipelines := max(0, cmp.Or(o.PipelinePoolSize, redis.DefaultPipelinePoolSize))
	return max(1, forPipelines+o.PoolSize-1)
}

// lanes has a lane for each route that is in use, and some idle lanes; see unused.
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
	if l.underWay == 0 { // the short path for a lone caller
		t := trip{c}
		go l.run(t, l.record(t))
		return
	}
	c.lane = l
	c.place = l.waiting.PushBack(c)
	if l.aboard+l.waiting.Len() >= 2*l.connections {
		l.crowdedAt = time.Now()
	}
	if l.free > 0 {
		l.dispatch()
	}
}

// open returns the lane of a route, which it makes if necessary. The caller holds the lock.
func (ls *lanes) open(to route) *lane {
	l := ls.byRoute[to]
	if l == nil {
		if ls.byRoute == nil {
			ls.byRoute = map[route]*lane{}
		}
		maps.DeleteFunc(ls.byRoute, func(_ route, l *lane) bool { return l.unused() })
		l = &lane{lanes: ls, route: to, connections: to.connections()}
		l.free = l.connections
		ls.byRoute[to] = l
	}
	return l
}

// unused reports whether the lane may be forgotten, because nodes and caches come and go. The idle lane of a node
// stays for at least a minute, or a lone caller of a Cluster would make a new lane for most calls. The lane of a key
// does not stay, because a program may have thousands of caches, and open looks at all lanes. The caller holds the lock.
func (l *lane) unused() bool {
	return l.underWay == 0 && (l.route.key != "" || time.Since(l.emptiedAt) > time.Minute)
}

// dispatch starts all trips that may leave. The caller holds the lock.
func (l *lane) dispatch() {
	for l.mayDepart() {
		go l.run(l.depart())
	}
}

// mayDepart reports whether a trip may leave now. If it is only too early for that, mayDepart sets the timer. The
// caller holds the lock.
func (l *lane) mayDepart() bool {
	if l.waiting.Len() == 0 {
		return false
	}
	now := time.Now()
	due := l.due()
	if now.Sub(l.crowdedAt) > staysCrowded || !due.After(now) || l.hasFullTrip() {
		return true
	}
	l.dispatchAt(due)
	return false
}

// due returns when the next trip of a crowded lane leaves. That is at once while fewer than immediateTrips are under
// way. Otherwise the trips are gatherPerTrip apart for each trip under way, but at most an eighth of the timeout. With 8
// trips under way, the next trip gathers the calls of 2 ms. The caller holds the lock.
func (l *lane) due() time.Time {
	if l.underWay < immediateTrips {
		return time.Time{}
	}
	trips := l.sent - l.returned // a trip that a later trip has overtaken may hang, and must not slow down the others
	first := l.waiting.Front().Value.(*call)
	return l.emptiedAt.Add(min(time.Duration(trips)*gatherPerTrip, first.timeout/8))
}

// depart returns the next trip and its number. The caller holds the lock, and must run the trip.
func (l *lane) depart() (t trip, number int) {
	t = l.pack()
	t.seal()
	return t, l.record(t)
}

// record counts a trip as under way, and returns its number. The caller holds the lock.
func (l *lane) record(t trip) (number int) {
	l.underWay++
	l.free = max(0, l.free-1)
	l.aboard += len(t)
	l.sent++
	if l.waiting.Len() == 0 {
		l.emptiedAt = time.Now()
	}
	return l.sent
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
func (l *lane) run(t trip, number int) {
	for t != nil {
		t.travel(l.route.node)
		back := t
		t, number = l.arrive(back, number) // before the callers wake, or their next calls would find this connection busy
		back.end()
	}
}

// arrive records that a trip has returned. It returns a further trip for the caller to run, or nil.
func (l *lane) arrive(back trip, number int) (next trip, nextNumber int) {
	l.lanes.mu.Lock()
	defer l.lanes.mu.Unlock()
	l.underWay--
	l.free = min(l.connections, l.free+1)
	l.aboard -= len(back)
	l.returned = max(l.returned, number)
	if l.mayDepart() {
		next, nextNumber = l.depart()
		l.dispatch()
	}
	return next, nextNumber
}
