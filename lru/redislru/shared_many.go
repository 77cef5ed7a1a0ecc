package redislru

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"github.com/distkit/distkit/internal/errlog"
	"github.com/distkit/distkit/lru/internal/tier"
	"github.com/distkit/distkit/lru/redislru/internal/batch"
	"github.com/distkit/distkit/lru/redislru/internal/lastknown"
	"github.com/distkit/distkit/lru/redislru/internal/transport"
)

// Overview: Shared.GetMany
//
// GetMany splits its misses into groups. Each group is one load in the local cache and one call to the batcher, so
// it follows a Get's rules for invalidations and timeouts. A reply's size is unknown in advance, and 100 large
// values would time out together where 16 at a time would not. These rules limit that risk:
//
//  1. Each node starts with a random sample of the call's own keys, maxLoads over all nodes. Earlier calls
//     say little about the sizes of these values. (TestSharedGetManyOnSlowLink) The sample shares a round trip,
//     unless the previous call found large values or had a failure. (TestSharedGetManyDuringHang)
//
//  2. Later groups are as large as a batch may be, given the call's mean reply size so far, and maxLoads of them
//     can be in flight. (TestSharedGetManyRoundTrips) A sample can miss rare large values, so if the previous call
//     had any, its mean is a lower bound. (TestSharedGetManyWithRareLargeValues)
//
//  3. If a group gets no reply, its keys and the node's remaining ones are read singly, so that one key cannot
//     fail others. (TestSharedGetManyWithOversizedValue)
//
//  4. If that node has replied before, the link is probably congested, so those reads wait for the abandoned
//     replies to arrive. (TestSharedGetManyWaitsForAbandonedReplies)
//
//  5. Nodes get equal shares of maxLoads, so that a hung one cannot take them all.
//     (TestSharedGetManyWithHungMaster)
//
//  6. Concurrent calls on one client divide the keys that rule 2 allows in flight, down to maxLoads keys each.
//     (TestSharedGetManyWithConcurrentCalls)

// maxDrainTimeouts limits the wait in rule 4, as a multiple of the timeout, because the node may be down.
const maxDrainTimeouts = 8

// rareSizeRatio defines rule 2's rare large values, as a multiple of the mean size. If fewer than one in this many
// values is large, a sample misses them all with a probability above 1%.
const rareSizeRatio = 4

// manyRead schedules the reads of one GetMany. Only the caller's goroutine changes it.
type manyRead struct {
	store  *sharedStore
	misses tier.Misses
	names  []string // the Redis key of each miss, or "" if the key is invalid

	queues   []*nodeQueue
	slots    int // the sum of the queues' slots
	finished chan *missGroup

	replies replySizes
	failed  bool // some read failed or was slow
}

// replySizes summarizes the keys that got a reply. A key's size is that of its name and value.
type replySizes struct{ count, total, largest int }

func (s *replySizes) add(other replySizes) {
	s.count += other.count
	s.total += other.total
	s.largest = max(s.largest, other.largest)
}

func (s *replySizes) mean() int { return s.total / max(1, s.count) }

// nodeQueue holds the misses for one node.
type nodeQueue struct {
	node      string // see server.nodeOf
	unbatched bool   // the keys are invalid, or their node is unknown
	pending   []int
	slots     int // how much of maxLoads is in use; see take

	replied bool // some key got a reply
	sampled bool // replied, and the whole sample has finished
	paused  bool // no group starts until those in flight have finished
	singly  bool // each group has one key

	slowKeys    int  // keys in groups that served stale copies for lack of a reply
	preferStale bool // slowKeys has reached the node's share, so it is probably hung
}

// missGroup is a set of misses that are read together.
type missGroup struct {
	queue   *nodeQueue
	indexes []int
	slots   int

	sampled, preferStale bool // the queue's fields when the group started

	outcome tier.Outcome
	trip    atomic.Pointer[roundTrip] // nil if nothing was sent, or if the group stopped waiting for it
}

// roundTrip summarizes the reads that a group sent.
type roundTrip struct {
	replies  replySizes
	failed   bool            // some key got no reply
	inFlight <-chan struct{} // if the reads were abandoned, this is closed when they end
}

// readMany resolves misses, whose Redis keys are names.
func (s *sharedStore) readMany(ctx context.Context, misses tier.Misses, names []string) {
	m := &manyRead{store: s, misses: misses, names: names, finished: make(chan *missGroup, maxLoads)}
	m.splitByNode(ctx)
	if len(names) > maxLoads {
		calls := &s.link.server.hub.largeGetManys
		calls.Add(1)
		defer calls.Add(-1)
	}
	for m.startGroups(ctx); m.slots > 0; m.startGroups(ctx) {
		m.finish(<-m.finished)
	}
	if failed := m.failed || ctx.Err() != nil; failed || m.replies.count > 0 {
		s.sampleSingly.Store(failed || batch.KeysThatFit(m.replies.mean()) == 1)
	}
	if m.replies.count > maxLoads {
		minMean := 0
		if m.replies.largest > rareSizeRatio*m.replies.mean() {
			minMean = m.replies.mean()
		}
		s.minMeanSize.Store(int64(minMean))
	}
}

// splitByNode fills m.queues, each in random order.
func (m *manyRead) splitByNode(ctx context.Context) {
	server := m.store.link.server
	sharded := server.hub.client.Sharded()
	unbatched := &nodeQueue{unbatched: true, singly: true}
	m.queues = append(m.queues, unbatched)
	byNode := map[string]*nodeQueue{}
	for _, i := range rand.Perm(len(m.names)) {
		q := unbatched
		if node := server.nodeOf(ctx, m.names[i]); m.names[i] != "" && (node != "" || !sharded) {
			if q = byNode[node]; q == nil {
				q = &nodeQueue{node: node}
				byNode[node] = q
				m.queues = append(m.queues, q)
			}
		}
		q.pending = append(q.pending, i)
	}
}

// share returns how many slots each unfinished queue may use.
func (m *manyRead) share() int {
	if len(m.names) <= maxLoads {
		return maxLoads // every key can have a slot
	}
	unfinished := 0
	for _, q := range m.queues {
		if q.slots > 0 || len(q.pending) > 0 {
			unfinished++
		}
	}
	return max(1, maxLoads/max(1, unfinished))
}

// startGroups starts every group that can start.
func (m *manyRead) startGroups(ctx context.Context) {
	share := m.share()
	for _, q := range m.queues {
		for len(q.pending) > 0 && !q.paused && q.slots < share && m.slots < maxLoads {
			g := m.take(q, min(share-q.slots, maxLoads-m.slots))
			q.slots += g.slots
			m.slots += g.slots
			go func() {
				defer func() { m.finished <- g }()
				m.resolve(ctx, g)
			}()
		}
	}
}

// take dequeues q's next group, which uses at most free slots. A slot stands for one key of a sample, or for this
// call's part of a full batch under rule 6.
func (m *manyRead) take(q *nodeQueue, free int) *missGroup {
	limit, perSlot := 1, 1
	switch {
	case q.singly:
	case q.sampled:
		limit = batch.KeysThatFit(max(m.replies.mean(), int(m.store.minMeanSize.Load())))
		calls := m.store.link.server.hub.largeGetManys.Load()
		perSlot = max(1, limit/max(1, int(calls)))
	case !m.store.sampleSingly.Load():
		limit = maxLoads
	}
	keys := min(len(q.pending), limit, free*perSlot)
	g := &missGroup{queue: q, slots: (keys + perSlot - 1) / perSlot, sampled: q.sampled, preferStale: q.preferStale}
	g.indexes, q.pending = q.pending[:keys], q.pending[keys:]
	return g
}

// resolve runs g on its own goroutine.
func (m *manyRead) resolve(ctx context.Context, g *missGroup) {
	if g.queue.unbatched || g.preferStale {
		g.outcome.Slow = m.misses.ResolveOne(ctx, g.indexes[0], g.preferStale)
		return
	}

	// A delay or timeout after the sample usually means that the group was too large, which is no reason to serve
	// stale copies.
	speculative := g.sampled && len(g.indexes) > 1
	g.outcome = m.misses.Resolve(ctx, g.indexes, speculative, func(ctx context.Context, indexes []int) []tier.Loaded {
		names := make([]string, len(indexes))
		for k, i := range indexes {
			names[k] = m.names[i]
		}
		results, trip := m.store.readTogether(ctx, g.queue.node, names)
		g.trip.Store(trip)
		return results
	})

	// Rule 4 does not apply to keys with stale copies, which must not wait that long in an outage.
	if trip := g.trip.Load(); speculative && trip != nil && trip.inFlight != nil && !g.outcome.HasStale {
		sleep(ctx, time.Duration(min(len(g.indexes), maxDrainTimeouts))*min(m.store.link.server.timeout, maxDuration), trip.inFlight)
	}
}

// finish applies the result of g.
func (m *manyRead) finish(g *missGroup) {
	q := g.queue
	if g.outcome.Slow {
		m.failed = true
		q.slowKeys += len(g.indexes)
		if q.slowKeys >= m.share() {
			q.preferStale, q.singly = true, true
		}
	}
	if trip := g.trip.Load(); trip != nil {
		m.replies.add(trip.replies)
		q.replied = q.replied || trip.replies.count > 0
		if trip.failed {
			m.failed, q.singly = true, true
			q.paused = q.sampled && (q.paused || len(g.indexes) > 1) // rule 4
		}
	}
	if !q.sampled && !q.singly {
		q.paused = true // small replies arrive first, and would bias the mean
	}

	q.pending = append(q.pending, g.outcome.Unresolved...)
	q.slots -= g.slots
	m.slots -= g.slots
	if q.slots == 0 {
		q.paused = false
		q.sampled = q.replied
	}
}

// readTogether is like read for several Redis keys of one node. The TTLs count from the start of the call. trip
// is nil if the breaker is open.
func (s *sharedStore) readTogether(ctx context.Context, node string, names []string) (results []tier.Loaded, trip *roundTrip) {
	server := s.link.server
	results = make([]tier.Loaded, len(names))
	s.link.follower.awaitReset()
	if s.breaker != nil {
		if err := s.breaker.admit(node, names[0]); err != nil {
			for i := range results {
				results[i].Err = err
			}
			return results, nil
		}
	}

	storage := make([]request, len(names))
	requests := make([]*request, len(names))
	ops := make([]lastknown.Op, len(names))
	for i, name := range names {
		storage[i] = request{Key: name, ReplySize: &server.shared.size}
		requests[i] = &storage[i]
		ops[i] = s.lastKnown.BeginRead(name[len(server.shared.prefix):])
	}
	defer func() {
		for _, op := range ops {
			op.End()
		}
	}()
	seq := s.reads.Add(1)
	callErr := server.dispatch(ctx, server.hub.sharedReads, requests)

	trip = new(roundTrip)
	nodeErr := callErr // nil if any key was read
	for i, r := range requests {
		result := &results[i]
		switch {
		case callErr != nil && !isClosed(r.Done()):
			result.Err = callErr
			trip.inFlight = r.Done()
		case r.Err != nil:
			result.Err = fmt.Errorf("%w: %w", ErrUnavailable, errlog.OwnCommand(r.Err))
			if transport.IsErrorReply(r.Err) {
				continue
			}
		default:
			nodeErr = nil
			size := len(r.Key) + len(r.Payload.reply)
			trip.replies.add(replySizes{count: 1, total: size, largest: size})
			result.Value, result.TTL, result.Err = s.parse(r, ops[i], seq)
			continue
		}
		trip.failed = true
		result.Retry = len(names) > 1
	}
	if s.breaker != nil {
		s.breaker.record(node, names[0], nodeErr)
	}
	return results, trip
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}
