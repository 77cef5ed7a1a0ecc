package gossip

import (
	"fmt"
	"math"
	"time"
)

// Option configures a [Table] in [New].
type Option func(*config)

type config struct {
	interval  time.Duration
	threshold float64       // the φ at which a node is suspected
	min, max  time.Duration // the bounds of the time from suspicion to down
	timed     bool          // set by WithSuspicion; otherwise min and max follow the interval
	observers int           // how many members must suspect a node
	maxNodes  int
	forget    time.Duration // the time from a departure until the node is forgotten
	autoLeave time.Duration // the time from down until a member leaves, or 0 for never
	cluster   string
	others    *[]string // further clusters whose messages are accepted, or nil
}

const (
	maxName     = 255
	maxZone     = 255
	maxAddress  = 255
	maxMeta     = 512
	maxInterval = 24 * time.Hour
	defaultPhi  = 8
)

func defaults() config {
	c := config{interval: time.Second, threshold: defaultPhi, observers: 2, maxNodes: 4096, forget: 72 * time.Hour}
	c.followInterval()
	return c
}

// followInterval derives the duration of a suspicion from the interval, unless
// WithSuspicion has set it.
func (c *config) followInterval() {
	if !c.timed {
		c.min, c.max = 2*c.interval, 10*c.interval
	}
}

// WithReplaceableMembers suits a service whose processes hold nothing that must survive them,
// such as a cache. A crash is known in about five seconds, and a member that stays down leaves
// by itself. A process that pauses for four seconds may count as down until it continues.
//
// It stands for WithInterval(250*time.Millisecond), WithPhi(6), WithObservers(1),
// WithAutoLeave(30*time.Second) and WithForget(time.Hour). Options after it override these.
func WithReplaceableMembers() Option {
	return func(c *config) {
		c.interval = 250 * time.Millisecond
		c.threshold = 6
		c.observers = 1
		c.autoLeave = 30 * time.Second
		c.forget = time.Hour
	}
}

// WithAutoLeave makes a member leave when it has been down for d > 0. Its next heartbeat makes
// it a member again, so a partition heals. Each table does this on its own, so give all nodes
// the option. With 0, the default, a member stays until [Table.Leave], as a store needs it.
//
// With d > 0, a node that is running also joins again after any Leave but its own, which may come
// from a predecessor with the same name. Use [Table.Remove] to take such a node out.
func WithAutoLeave(d time.Duration) Option { return func(c *config) { c.autoLeave = d } }

// replaceable reports whether heartbeats decide who is a member. Then a departure only saves the
// time to find that a node is down, and no harm lasts if it is forgotten.
func (c *config) replaceable() bool { return c.autoLeave > 0 }

// WithInterval sets the interval at which the caller ticks and exchanges messages, 1 ms to
// a day. The failure detector assumes that the mean gap between heartbeats is at least as
// long. The default is 1 s.
func WithInterval(d time.Duration) Option { return func(c *config) { c.interval = d } }

// WithPhi sets the value of φ at which a silent node is suspected, above 0. A living node
// reaches φ with a probability of 10^-φ, if the gaps between heartbeats are distributed
// exponentially. The default is 8, which is a silence of 18.4 mean gaps. A value of 2 is a
// silence of 4.6 mean gaps. Below that, healthy nodes are often suspected.
func WithPhi(threshold float64) Option { return func(c *config) { c.threshold = threshold } }

// WithSuspicion sets the time for which a node must be suspected before it counts as down,
// 0 ≤ min ≤ max. The time is max if exactly as many observers agree as [WithObservers]
// requires. It is min if two more agree, or all members. The defaults are two and ten
// intervals.
func WithSuspicion(min, max time.Duration) Option {
	return func(c *config) {
		c.min, c.max = min, max
		c.timed = true
	}
}

// WithObservers sets the number of members that must suspect a node before it counts as
// down, 1 to 16. The default is 2, so that a single member that lies, or is cut off itself,
// cannot declare others down. If fewer members can observe, because the cluster is small or
// others are down, all of them must agree. Members that are suspected themselves need not
// agree, as long as two others do. In a cluster of two, each node declares the other down on
// its own, even if only the link between them is cut.
func WithObservers(k int) Option { return func(c *config) { c.observers = k } }

// WithMaxNodes limits the number of nodes in the table, 1 to 65536. Members and nodes that
// were removed permanently count. More nodes are refused. The default is 4096.
func WithMaxNodes(n int) Option { return func(c *config) { c.maxNodes = n } }

// WithForget sets the time after which a node that left is forgotten, at least one
// interval. The default is three days. Choose more than the longest time for which a node
// may be away and return: it must still learn who left. If there is no room for a new node,
// the node that left first is forgotten at once.
//
// Of a forgotten node a table keeps only the membership record, so that an old message does
// not bring the node back. It keeps the records of the nodes that left last, 16 times as many
// as [WithMaxNodes] allows, and stores those for which an encoding has room.
// With [WithAutoLeave], it keeps each record only for d once more, because a dead node that comes
// back leaves again by itself. Nodes that were removed permanently ([Table.Remove]) are never
// forgotten.
func WithForget(d time.Duration) Option { return func(c *config) { c.forget = d } }

// check returns an error for an invalid setting, and completes those that depend on the interval.
func (c *config) check() error {
	switch {
	case c.interval < time.Millisecond || c.interval > maxInterval:
		return fmt.Errorf("gossip: interval is %v, want 1ms to %v", c.interval, maxInterval)
	case !(c.threshold > 0) || math.IsInf(c.threshold, 1):
		return fmt.Errorf("gossip: phi threshold is %g, want > 0", c.threshold)
	case c.min < 0 || c.max < c.min:
		return fmt.Errorf("gossip: suspicion is %v to %v, want 0 <= min <= max", c.min, c.max)
	case c.observers < 1 || c.observers > 16:
		return fmt.Errorf("gossip: number of observers is %d, want 1 to 16", c.observers)
	case c.autoLeave < 0:
		return fmt.Errorf("gossip: members that are down leave after %v, want at least 0", c.autoLeave)
	case c.forget < c.interval:
		return fmt.Errorf("gossip: nodes that left are forgotten after %v, want at least the interval, %v", c.forget, c.interval)
	case c.maxNodes < 1 || c.maxNodes > 1<<16:
		return fmt.Errorf("gossip: maximum number of nodes is %d, want 1 to %d", c.maxNodes, 1<<16)
	}
	c.followInterval()
	return c.checkCluster()
}
