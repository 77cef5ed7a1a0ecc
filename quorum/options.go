package quorum

import (
	"errors"
	"fmt"
	"time"

	"github.com/distkit/distkit/internal/options"
	"github.com/distkit/distkit/quorum/expr"
	"github.com/distkit/distkit/quorum/internal/tracker"
)

// Option configures a [Coordinator] in [New] and [Coordinator.With].
type Option func(*config)

// config is the configuration of a coordinator or a view. Options only set its fields, and
// check finds invalid values.
type config struct {
	n, r, w    int
	readLevel  *Level
	writeLevel *Level
	system     *expr.System
	zones      func(node string) string
	health     func(node string) bool
	fallbacks  int     // the maximum number of fallbacks for one operation
	pr, pw     int     // the owners that must answer a read and a write themselves
	hedge      *hedger // nil without WithHedge
	repair     RepairMode
	background int           // the maximum number of background calls
	straggler  time.Duration // the timeout of each call of a write or a repair
	observer   func(Event)

	given options.Given // which options the last call of New or With has passed
}

const (
	optReadLevel options.Set = 1 << iota
	optWriteLevel
	optSystem
	optBackground

	viewOptions = optReadLevel | optWriteLevel | optSystem
)

var optionNames = options.Names{"WithReadLevel", "WithWriteLevel", "WithSystem", "WithMaxBackground"}

const (
	defaultBackground = 1024
	defaultStraggler  = 10 * time.Second

	// A call is overdue after these times at the earliest. A fallback weakens consistency, so a
	// call that a fallback would replace gets more time than one that another owner would.
	nextOwnerAfter = 100 * time.Millisecond
	fallbackAfter  = 250 * time.Millisecond
)

// WithReadLevel makes reads wait for l instead of r replicas.
func WithReadLevel(l Level) Option {
	return func(c *config) {
		c.readLevel = &l
		c.given.Note(optReadLevel)
	}
}

// WithWriteLevel makes writes wait for l instead of w replicas.
func WithWriteLevel(l Level) Option {
	return func(c *config) {
		c.writeLevel = &l
		c.given.Note(optWriteLevel)
	}
}

// WithSystem makes reads and writes wait for quorums of s. It replaces r, w and the levels
// that a view would inherit, and cannot be combined with a level in the same list of
// options. n must be the number of its nodes, and a view made by [Coordinator.With] takes n
// from the system. The first n names of a call must be exactly its nodes, in any order.
func WithSystem(s *expr.System) Option {
	return func(c *config) {
		c.system = s
		c.given.Note(optSystem)
	}
}

// WithZones sets the function that returns the zone of a node, which zone levels need. An
// operation fails if the function returns "" for one of its nodes.
func WithZones(f func(node string) string) Option {
	return func(c *config) {
		c.zones = f
		c.needFunc(f != nil, "WithZones")
	}
}

// WithHealth sets the function that reports whether a node is up. Owners that are down are
// not called, and an operation that cannot succeed without them fails at once. The function
// is called for every replica of every operation. By default all nodes are up.
func WithHealth(f func(node string) bool) Option {
	return func(c *config) {
		c.health = f
		c.needFunc(f != nil, "WithHealth")
	}
}

// WithSloppy makes the quorum sloppy: up to the given number of names after the first n are
// fallback replicas, which take the place of owners that are down or fail. Target.Owner is
// the owner for whom the node keeps a hint, or answers from its hints. A fallback acts for
// one owner, and if it fails, the next one follows. The default is 0. [Coordinator.Strict]
// explains how fallbacks affect consistency.
//
// A fallback is also called for an owner whose answer is needed and overdue, and in a write
// for one that is silent or reaches the straggler timeout. A fallback without a hint cannot
// report that a key does not exist ([Op.Absent]).
//
// If a write would fail because its last fallback has gone to an owner that is only slow, that
// fallback is called again for an owner that has failed. It still counts as one copy.
func WithSloppy(fallbacks int) Option { return func(c *config) { c.fallbacks = fallbacks } }

// WithPrimaries requires that at least pr answers to a read and pw acknowledgments of a
// write come from the owners themselves, 0 ≤ pr, pw ≤ n. The default is 0 for both.
func WithPrimaries(pr, pw int) Option { return func(c *config) { c.pr, c.pw = pr, pw } }

// WithRepair makes reads write the merged value back to replicas that answered with another
// one. The default is [RepairNone].
func WithRepair(m RepairMode) Option { return func(c *config) { c.repair = m } }

// WithMaxBackground limits the replica calls that writes and repairs leave running when
// they return. The limit holds for a coordinator and all its views together, so a view
// cannot change it. The default is 1024. With 0, nothing runs in the background.
//
// Each such call takes a slot. One replica may hold no more slots than it leaves free,
// which is half of them at most, but always one. If a call gets no slot, an asynchronous
// repair is dropped. A write waits for the call, and cancels it when the replica turns
// silent or the caller's context ends. While a silent replica has its share, [Write] skips
// it ([ErrSilent]) unless the level needs it, and a fallback or a hint takes its place. It
// is used again when it answers, or after the straggler timeout at the latest.
func WithMaxBackground(calls int) Option {
	return func(c *config) {
		c.background = calls
		c.given.Note(optBackground)
	}
}

// WithStragglerTimeout sets the longest duration of a replica call of a write or a repair.
// The end of the caller's context does not shorten it, and a fallback that takes over gets
// as long again. The default is 10 s.
func WithStragglerTimeout(d time.Duration) Option { return func(c *config) { c.straggler = d } }

// WithObserver sets a function that is called once for every finished replica call, on the
// goroutine of the call and before its result counts. f also gets the panics of Missed,
// Done and Discard on these goroutines. Without an observer they go to slog, and so do
// panics of f itself.
func WithObserver(f func(Event)) Option {
	return func(c *config) {
		c.observer = f
		c.needFunc(f != nil, "WithObserver")
	}
}

// RepairMode determines whether a read updates the replicas that returned a value different
// from the merged one. All modes except RepairNone need Merge, Same and Repair in the [Op].
type RepairMode uint8

const (
	// RepairNone does not update them.
	RepairNone RepairMode = iota
	// RepairAsync writes the merged value to them after the read has returned.
	RepairAsync
	// RepairBlocking writes the merged value back until a write quorum holds it, and only
	// then returns it, so that no later read returns an older value. It costs nothing if
	// the replies that agree are already a write quorum. If the write level meets the read
	// level and there are no fallbacks, registers are linearizable (Attiya, Bar-Noy, Dolev
	// 1995).
	RepairBlocking
)

// needFunc records an error if an option was given a nil function.
func (c *config) needFunc(given bool, option string) {
	if !given {
		c.given.Fail("%s(nil), want a function", option)
	}
}

func (c *config) check() error {
	if c.n < 1 || c.n > tracker.MaxOwners {
		return fmt.Errorf("quorum: n is %d, want 1 to %d", c.n, tracker.MaxOwners)
	}
	if c.system == nil {
		if c.r < 1 || c.r > c.n {
			return fmt.Errorf("quorum: r is %d, want 1 to n = %d", c.r, c.n)
		}
		if c.w < 1 || c.w > c.n {
			return fmt.Errorf("quorum: w is %d, want 1 to n = %d", c.w, c.n)
		}
	}
	for _, l := range []*Level{c.readLevel, c.writeLevel} {
		if l != nil {
			if err := l.check(c.n, c.zones != nil); err != nil {
				return err
			}
		}
	}
	if err := c.hedge.check(); err != nil {
		return err
	}
	switch {
	case c.fallbacks < 0:
		return fmt.Errorf("quorum: number of fallbacks is %d, want 0 or more", c.fallbacks)
	case c.pr < 0 || c.pr > c.n || c.pw < 0 || c.pw > c.n:
		return fmt.Errorf("quorum: numbers of primaries are %d and %d, want 0 to n = %d", c.pr, c.pw, c.n)
	case c.repair > RepairBlocking:
		return fmt.Errorf("quorum: repair mode is %d, want RepairNone, RepairAsync or RepairBlocking", c.repair)
	case c.background < 0:
		return fmt.Errorf("quorum: maximum of background calls is %d, want 0 or more", c.background)
	case c.straggler <= 0:
		return fmt.Errorf("quorum: straggler timeout is %v, want > 0", c.straggler)
	}
	return nil
}

// checkSystem checks the system, if there is one, and drops the levels that it replaces.
func (c *config) checkSystem() error {
	switch {
	case c.given.Has(optSystem) && (c.system == nil || len(c.system.Nodes()) == 0):
		return errors.New("quorum: system is nil or zero, want one that expr.NewSystem made")
	case c.system == nil:
		return nil
	case c.given.Has(optReadLevel | optWriteLevel):
		return errors.New("quorum: both a level and a system are given, want only one of them")
	}
	if nodes := len(c.system.Nodes()); nodes != c.n {
		return fmt.Errorf("quorum: n is %d and the system has %d nodes, want the same", c.n, nodes)
	}
	c.readLevel, c.writeLevel = nil, nil
	return nil
}
