package vclock

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/distkit/distkit/internal/invariants"
	"github.com/distkit/distkit/internal/nocopy"
)

// Causal delivers broadcast messages in causal order, so that nobody gets an answer before the
// question. A Causal is one member of a group. The transport between the members may delay,
// reorder and repeat messages, but must deliver each one in the end. Concurrent messages are
// delivered in any order, which may differ between members.
//
// To send, a member calls Send for a stamp, broadcasts the message with the stamp, and treats its
// own message as delivered. It passes messages that arrive to Receive, which returns those that
// may be delivered now. That may be none, the message itself, or the message and others that
// waited for it.
//
// A stamp counts the messages of each member that came before, so a message waits for those that
// are missing. Members that join, leave or lose their memory need [Causal.CatchUp].
//
// A Causal is safe for concurrent use. If you must apply messages in order, call Receive from one
// goroutine or under your own lock. Make it with NewCausal. A zero Causal is empty and can
// neither send nor receive. See Birman, Schiper and Stephenson, "Lightweight causal and atomic
// group multicast", 1991.
type Causal[M any] struct {
	// NoEncoding has no effect.
	NoEncoding nocopy.Hidden `json:"-" xml:"-" yaml:"-" toml:"-" msgpack:"-" bson:"-"`

	checks invariants.Sampler

	id         string
	maxPending int

	mu      sync.Mutex
	clock   Clock                // by member: the number of its messages that were delivered
	waiting map[Dot][]message[M] // waiting messages, by a missing message that they wait for
	held    map[Dot]bool         // dots of the messages in waiting
	counts  map[string]uint64    // clock as a map, for quick look-ups while messages wait; otherwise nil
}

// message is a message that waits. Its dot is (from, stamp.Get(from)).
type message[M any] struct {
	dot   Dot
	stamp Clock
	next  int // offset of the first entry in stamp that may count a missing message
	m     M   // the caller's message
}

// NewCausal returns a Causal for the member with this id. The id must have 1 to 1024 bytes, and
// nobody else may use it; see [NewActor]. At most maxPending messages, at least 1, may wait for
// missing ones.
func NewCausal[M any](id string, maxPending int) (*Causal[M], error) {
	switch {
	case id == "":
		return nil, errors.New("vclock: id is empty, want a name")
	case len(id) > maxID:
		return nil, fmt.Errorf("vclock: id %s has %d bytes, want at most %d", brief(id), len(id), maxID)
	case maxPending < 1:
		return nil, fmt.Errorf("vclock: number of messages that may wait is %d, want at least 1", maxPending)
	}
	return &Causal[M]{id: id, maxPending: maxPending, waiting: make(map[Dot][]message[M]), held: make(map[Dot]bool)}, nil
}

// Send returns the stamp of a new message of this member.
func (c *Causal[M]) Send() Clock {
	c.mustBeMade()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.count(c.id)
	return c.clock
}

// Receive processes a message m that has arrived from the given member with its stamp, and
// returns the messages that may be delivered now, in causal order. Receive ignores messages that
// were already delivered or are already waiting.
//
// If m has to wait and maxPending messages are already waiting, Receive returns [ErrFull], and
// the transport must deliver m again. A message that need not wait is always accepted. So a
// missing message delays only messages whose senders had seen it. Receive also returns an error
// for a stamp that does not count its own message, or that counts messages which this member has
// never sent.
//
// It takes time in proportion to the number of members, for the message and for each one that it
// releases, however many messages wait.
func (c *Causal[M]) Receive(from string, stamp Clock, m M) ([]M, error) {
	c.mustBeMade()
	c.mu.Lock()
	defer c.mu.Unlock()
	dot := Dot{from, stamp.Get(from)}
	if dot.N == 0 {
		return nil, fmt.Errorf("vclock: stamp %v does not count the message of %s", stamp, brief(from))
	}
	if sent, mine := stamp.Get(c.id), c.clock.Get(c.id); sent > mine {
		return nil, fmt.Errorf("vclock: stamp counts %d messages of %s, which has sent %d", sent, brief(c.id), mine)
	}
	if c.clock.Contains(dot) || len(c.held) > 0 && c.held[dot] {
		return nil, nil
	}
	if !c.waits(from, stamp) {
		released := c.deliver(dot, m)
		if invariants.Enabled && c.checks.Due(len(c.held)) {
			invariants.Check("vclock.Causal", c.checkInvariants())
		}
		return released, nil
	}
	if len(c.held) >= c.maxPending {
		return nil, fmt.Errorf("%w: message %d of %s would have to wait, and %d wait already", ErrFull, dot.N, brief(from), c.maxPending)
	}
	c.hold(message[M]{dot: dot, stamp: stamp, m: m})
	if invariants.Enabled && c.checks.Due(len(c.held)) {
		invariants.Check("vclock.Causal", c.checkInvariants())
	}
	return nil, nil
}

// waits reports whether a message with this stamp has to wait for others.
func (c *Causal[M]) waits(from string, stamp Clock) bool {
	a, b := stamp.enc, c.clock.enc
	for i, j := 0, 0; i < len(a); {
		start := i
		var theirs, ours uint64
		if j < len(b) {
			theirs, ours, i, j = step(a, b, i, j)
		} else {
			_, theirs, i = entryAt(a, i)
		}
		if theirs <= ours {
			continue
		}
		if id, _, _ := entryAt(a, start); id != from || theirs > ours+1 {
			return true
		}
	}
	return false
}

// missing returns a message that must be delivered before w. Counters only grow, so it continues
// where the previous call for w stopped, and all calls together read the stamp once.
func (c *Causal[M]) missing(w *message[M]) (Dot, bool) {
	for w.next < len(w.stamp.enc) {
		id, n, end := entryAt(w.stamp.enc, w.next)
		if id == w.dot.ID {
			n-- // the message itself
		}
		if n > c.counts[id] {
			return Dot{id, n}, true
		}
		w.next = end
	}
	return Dot{}, false
}

// hold keeps a message until a missing one is delivered. It returns false if none is missing.
func (c *Causal[M]) hold(w message[M]) bool {
	if c.counts == nil {
		c.counts = maps.Collect(c.clock.All())
	}
	missing, waits := c.missing(&w)
	if waits {
		c.held[w.dot] = true
		c.waiting[missing] = append(c.waiting[missing], w)
	}
	return waits
}

// count increments the number of delivered messages of a member.
func (c *Causal[M]) count(id string) {
	c.clock = c.clock.Tick(id)
	if c.counts != nil {
		c.counts[id]++
	}
}

// deliver delivers a message, and all messages that waited only for it.
func (c *Causal[M]) deliver(dot Dot, m M) []M {
	if len(c.waiting) == 0 {
		c.counts = nil
	}
	c.count(dot.ID)
	if len(c.waiting) == 0 {
		return []M{m}
	}
	out := []M{m}
	done := []Dot{dot}
	for len(done) > 0 {
		woken := c.waiting[done[0]]
		delete(c.waiting, done[0])
		done = done[1:]
		for _, w := range woken {
			if c.hold(w) {
				continue
			}
			delete(c.held, w.dot)
			c.count(w.dot.ID)
			out = append(out, w.m)
			done = append(done, w.dot)
		}
	}
	return out
}

// CatchUp makes this member continue from the state of another one. delivered is the Clock of
// that other member. The caller must also copy the application's state from there. CatchUp
// returns the waiting messages that may be delivered now.
//
// A new member calls it before anything else. A member that has lost its memory is a new member:
// give it a new id (see [NewActor]), because some of its messages may still be on their way, and a
// second message with the same number would be taken for a repetition.
//
// If the new member waits for a message that was sent before it joined, the other member had not
// received that message either. Then call CatchUp again with a state that includes it.
//
// CatchUp also helps if a member left before the others had received all of its messages, and
// nobody has them any more. Then all remaining members call it with the [Clock.Merge] of their
// clocks.
func (c *Causal[M]) CatchUp(delivered Clock) []M {
	c.mustBeMade()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.clock = c.clock.Merge(delivered)
	waiting := c.waiting
	c.waiting = make(map[Dot][]message[M])
	c.held = make(map[Dot]bool)
	c.counts = nil
	var out []M
	for _, missing := range slices.SortedFunc(maps.Keys(waiting), compareDots) {
		for _, w := range waiting[missing] {
			if !c.clock.Contains(w.dot) && !c.hold(w) {
				out = append(out, c.deliver(w.dot, w.m)...)
			}
		}
	}
	if invariants.Enabled {
		invariants.Check("vclock.Causal", c.checkInvariants())
	}
	return out
}

func compareDots(a, b Dot) int { return cmp.Or(cmp.Compare(a.ID, b.ID), cmp.Compare(a.N, b.N)) }

// Clock returns the number of delivered messages of each member.
func (c *Causal[M]) Clock() Clock {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.clock
}

// Len returns the number of waiting messages.
func (c *Causal[M]) Len() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.held)
}

func (c *Causal[M]) mustBeMade() {
	if c.id == "" {
		panic("vclock: the zero Causal has no id; make one with NewCausal")
	}
}
