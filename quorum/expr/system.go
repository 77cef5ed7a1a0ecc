package expr

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/distkit/distkit/internal/nocopy"
	"github.com/distkit/distkit/internal/options"
)

// ErrDisjoint means that a read quorum and a write quorum do not intersect. The returned error's
// message includes a counterexample.
var ErrDisjoint = errors.New("expr: read and write quorums do not always intersect")

// System is a read-write quorum system. Every read quorum intersects every write quorum, so reads
// see the last completed write. Pass it to quorum.WithSystem to use it for requests.
//
// A System is immutable and safe for concurrent use. The zero System has no quorums.
type System struct {
	NoEncoding nocopy.Hidden // makes encoders return an error instead of {}

	reads, writes Expr
	nodes         []string
	config
}

type config struct {
	capacity func(node string) (read, write float64)
	latency  func(node string) time.Duration
}

// SystemOption sets node properties in [NewSystem]. They affect only [System.Optimize].
type SystemOption func(*config)

// WithCapacity sets each node's read and write throughput, in operations per unit of time. Both
// must be positive and default to 1.
func WithCapacity(f func(node string) (read, write float64)) SystemOption {
	return func(c *config) { c.capacity = f }
}

// WithLatency sets each node's latency, which must not be negative. The default is one second.
func WithLatency(f func(node string) time.Duration) SystemOption {
	return func(c *config) { c.latency = f }
}

// NewSystem proves that every read quorum intersects every write quorum, and returns the resulting
// System. If any such pair is disjoint, the error wraps [ErrDisjoint] and includes a
// counterexample. The expressions may use different nodes. The proof takes polynomial time for
// typical expressions, and fails with [ErrTooComplex] otherwise.
func NewSystem(reads, writes Expr, opts ...SystemOption) (*System, error) {
	if err := reads.Err(); err != nil {
		return nil, fmt.Errorf("reads: %w", err)
	}
	if err := writes.Err(); err != nil {
		return nil, fmt.Errorf("writes: %w", err)
	}
	s := &System{reads: reads, writes: writes, nodes: reads.Nodes()}
	for _, name := range writes.Nodes() {
		if !slices.Contains(s.nodes, name) {
			s.nodes = append(s.nodes, name)
		}
	}
	if err := options.Each("expr", "NewSystem", &s.config, opts); err != nil {
		return nil, err
	}
	for i, name := range s.nodes {
		read, write := s.capacityOf(i)
		if !(read > 0 && write > 0) || math.IsInf(read, 1) || math.IsInf(write, 1) {
			return nil, fmt.Errorf("expr: capacity of %q is %g for reads and %g for writes, want > 0", name, read, write)
		}
		if d := s.nodeLatency(i); d < 0 {
			return nil, fmt.Errorf("expr: latency of %q is %v, want 0 or more", name, d)
		}
	}
	read, write, err := findDisjoint(s)
	if err != nil {
		return nil, err
	}
	if write != nil {
		return nil, fmt.Errorf("%w: read quorum %s and write quorum %s", ErrDisjoint, product(read), product(write))
	}
	return s, nil
}

// Reads returns the read quorum expression.
func (s *System) Reads() Expr {
	if s == nil {
		return Expr{}
	}
	return s.reads
}

// Writes returns the write quorum expression.
func (s *System) Writes() Expr {
	if s == nil {
		return Expr{}
	}
	return s.writes
}

// Nodes returns the node names in order of first appearance, starting with the read expression.
func (s *System) Nodes() []string {
	if s == nil {
		return nil
	}
	return slices.Clone(s.nodes)
}

// findDisjoint returns a minimal read quorum and a minimal write quorum that have no node in
// common, or nil if every pair intersects. It searches for a write quorum that does not satisfy the
// dual of the read expression.
func findDisjoint(s *System) (read, write []string, err error) {
	d := newDiagram(s.nodes)
	writes := d.build(s.writes.root)
	meets := d.build(dual(s.reads.root))
	f := d.ite(meets, 0, writes) // write quorums that are disjoint from some read quorum
	if d.overflow {
		return nil, nil, fmt.Errorf("%w: could not prove that the quorums intersect within %d steps", ErrTooComplex, maxDiagram)
	}
	if f == 0 {
		return nil, nil, nil
	}

	// Extract one such quorum by following a path to true, preferring the yes branches.
	for f != 1 {
		v := d.vertices[f]
		if v.yes == 0 {
			f = v.no
			continue
		}
		write = append(write, s.nodes[v.level])
		f = v.yes
	}
	write = minimalSubset(s.writes, write)
	for _, name := range s.nodes {
		if !slices.Contains(write, name) {
			read = append(read, name)
		}
	}
	return minimalSubset(s.reads, read), write, nil
}

// minimalSubset returns a minimal quorum of e within set, trying to remove the last nodes first.
func minimalSubset(e Expr, set []string) []string {
	set = slices.Clone(set)
	for i := range slices.Backward(set) {
		if less := slices.Delete(slices.Clone(set), i, i+1); e.Satisfied(less...) {
			set = less
		}
	}
	return set
}

// product formats a set of nodes in Parse syntax, such as a*b*c.
func product(set []string) string {
	names := make([]string, len(set))
	for i, name := range set {
		names[i] = quote(name)
	}
	slices.Sort(names)
	return strings.Join(names, "*")
}
