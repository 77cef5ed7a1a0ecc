package expr

import (
	"errors"
	"fmt"
	"maps"
	"slices"
)

// ErrTooComplex means that an expression exceeds a limit: 64 nested gates, 65,536
// occurrences of node names, 2^20 vertices in its decision diagram, or 64 different nodes
// for counting votes.
var ErrTooComplex = errors.New("expr: expression is too complex")

var errEmpty = errors.New("expr: expression is empty")

const (
	maxDepth  = 64      // levels of nested gates
	maxSize   = 1 << 16 // number of places that name a node
	maxWeight = 1 << 20
)

// Expr defines which sets of nodes are quorums. A node is satisfied if the set contains it,
// and a gate is satisfied if enough of its members are. A quorum with additional nodes is
// still a quorum.
//
// Build an Expr with [Node], [All], [Any], [Choose], [Majority], [Weighted] and [Grid], or
// with [Parse]. The builders return no error. An invalid expression keeps its error, and
// [Expr.Err], [Parse], [Expr.Compile] and [NewSystem] return it. No set satisfies an
// invalid expression or the zero Expr.
//
// An Expr is immutable and safe for concurrent use.
type Expr struct{ root *gate }

// gate is a node (kids is empty) or a threshold: the weights of its satisfied members must
// add up to at least need. Expressions share gates, which never change.
type gate struct {
	name    string
	need    int
	kids    []*gate
	weights []int // nil if every member counts 1
	size    int   // number of places that name a node
	depth   int   // levels of gates down to the deepest node
	err     error // why the expression is invalid; the other fields are then unset
}

// Node returns an expression that is satisfied by every set that contains the node with
// this name. The name may be any text that is not empty.
func Node(name string) Expr {
	if name == "" {
		return bad(errors.New("expr: name of a node is empty"))
	}
	return Expr{leaf(name)}
}

// All returns an expression that is satisfied if all members are, such as a whole row, a
// leader and a follower, or a majority of the old and a majority of the new nodes.
func All(e ...Expr) Expr { return Choose(len(e), e...) }

// Any returns an expression that is satisfied if at least one member is.
func Any(e ...Expr) Expr {
	if len(e) == 0 {
		return bad(errors.New("expr: gate has no members"))
	}
	return Choose(1, e...)
}

// Majority returns an expression that is satisfied if more than half of the members are:
// ⌊n/2⌋+1.
func Majority(e ...Expr) Expr { return Choose(len(e)/2+1, e...) }

// Choose returns an expression that is satisfied if at least k of its members are. k is
// from 1 to the number of members. Each argument counts once, so a member that is given
// twice counts twice. To give nodes several votes, use [Weighted].
func Choose(k int, e ...Expr) Expr {
	kids := make([]*gate, len(e))
	for i, x := range e {
		kids[i] = x.root
	}
	return Expr{threshold(k, kids)}
}

// Weighted returns an expression that is satisfied if the weights of its nodes add up to at
// least the limit. A weight is from 1 to 2^20, and the limit from 1 to the sum of the
// weights.
func Weighted(limit int, weights map[string]int) Expr {
	names := slices.Sorted(maps.Keys(weights))
	kids := make([]*gate, len(names))
	w := make([]int, len(names))
	sum := 0
	plain := true // all weights are 1
	for i, name := range names {
		w[i] = weights[name]
		if name == "" {
			return bad(errors.New("expr: name of a node is empty"))
		}
		if w[i] < 1 || w[i] > maxWeight {
			return bad(fmt.Errorf("expr: weight of %q is %d, want 1 to %d", name, w[i], maxWeight))
		}
		kids[i] = leaf(name)
		sum += w[i]
		plain = plain && w[i] == 1
	}
	if limit < 1 || limit > sum {
		return bad(fmt.Errorf("expr: threshold is %d, want 1 to the sum of the weights, %d", limit, sum))
	}
	if plain || len(kids) == 1 {
		return Expr{threshold(min(limit, len(kids)), kids)}
	}
	return Expr{seal(&gate{need: limit, kids: kids, weights: w})}
}

// Grid returns an expression that is satisfied by a whole row. Its [Expr.Dual] is satisfied
// by one node of every row. Use one for the reads and the other for the writes of a system.
func Grid(rows ...[]string) Expr {
	all := make([]Expr, len(rows))
	for i, row := range rows {
		nodes := make([]Expr, len(row))
		for j, name := range row {
			nodes[j] = Node(name)
		}
		all[i] = All(nodes...)
	}
	return Any(all...)
}

// Err returns the error of an invalid expression, and nil for a valid one.
func (e Expr) Err() error {
	if e.root == nil {
		return errEmpty
	}
	return e.root.err
}

// Nodes returns the names in the expression without repetitions, in the order of their
// first appearance. It returns nil for an invalid expression.
func (e Expr) Nodes() []string {
	if e.Err() != nil {
		return nil
	}
	var names []string
	seen := make(map[string]bool)
	var walk func(g *gate)
	walk = func(g *gate) {
		if len(g.kids) == 0 && !seen[g.name] {
			seen[g.name] = true
			names = append(names, g.name)
		}
		for _, kid := range g.kids {
			walk(kid)
		}
	}
	walk(e.root)
	return names
}

// Dual returns the expression whose quorums are the sets that have a node in common with
// every quorum of e. In every gate, "k of m" becomes "m-k+1 of m". Every read quorum has a
// node in common with every write quorum if and only if each write quorum satisfies the
// dual of the reads. The dual of the dual is e.
func (e Expr) Dual() Expr {
	if e.Err() != nil {
		return e
	}
	return Expr{dual(e.root)}
}

func dual(g *gate) *gate {
	if len(g.kids) == 0 {
		return g
	}
	kids := make([]*gate, len(g.kids))
	for i, kid := range g.kids {
		kids[i] = dual(kid)
	}
	need := g.total() - g.need + 1
	if g.weights == nil {
		return threshold(need, kids)
	}
	return seal(&gate{need: need, kids: kids, weights: g.weights})
}

// Satisfied reports whether the nodes contain a quorum. It ignores names that the
// expression does not have. It takes O(size) time.
func (e Expr) Satisfied(nodes ...string) bool {
	return e.Err() == nil && e.root.eval(func(name string) bool { return slices.Contains(nodes, name) })
}

// Decide returns the outcome of a vote so far: [Won] if the nodes in yes contain a quorum,
// [Lost] if the nodes that are not in no do not contain one, and [Pending] otherwise. A
// node that is in neither list has not voted yet. On a hot path, call [Expr.Compile] once
// and then [Rule.Decide].
func (e Expr) Decide(yes, no []string) Outcome {
	switch {
	case e.Err() != nil:
		return Lost
	case e.Satisfied(yes...):
		return Won
	case !e.root.eval(func(name string) bool { return !slices.Contains(no, name) }):
		return Lost
	}
	return Pending
}

// Outcome is the result of a count of votes so far. Once it is Won or Lost, no further vote
// changes it.
type Outcome uint8

// These are the results of Decide.
const (
	Pending Outcome = iota // the missing votes decide
	Won                    // a quorum said yes
	Lost                   // no quorum can say yes any more
)

// String returns "pending", "won" or "lost".
func (o Outcome) String() string {
	switch o {
	case Pending:
		return "pending"
	case Won:
		return "won"
	case Lost:
		return "lost"
	}
	return fmt.Sprintf("Outcome(%d)", uint8(o))
}
