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
	maxDepth  = 64      // maximum gate nesting depth
	maxSize   = 1 << 16 // maximum number of node occurrences, counting repeats
	maxWeight = 1 << 20
)

// Expr defines which sets of nodes are quorums. A set satisfies a node expression if it contains
// the node, and a gate if it satisfies enough of the gate's operands. Any superset of a quorum is a
// quorum.
//
// Build an Expr with [Node], [All], [Any], [Choose], [Majority], [Weighted] and [Grid], or with
// [Parse]. The builders defer errors, which are reported by [Expr.Err], [Parse], [Expr.Compile] and
// [NewSystem]. No set satisfies an invalid expression or the zero Expr.
//
// An Expr is immutable and safe for concurrent use.
type Expr struct{ root *gate }

// gate is an element of an expression tree. A leaf has no operands and names a node. Any other gate
// is a threshold, which is satisfied if the weights of its satisfied operands sum to at least need.
// Gates are immutable and may be shared between expressions.
type gate struct {
	name     string
	need     int
	operands []*gate
	weights  []int // nil if all weights are 1
	size     int   // number of node occurrences, counting repeats
	depth    int   // nesting depth; 0 for a leaf
	err      error // if set, the expression is invalid and the other fields are zero
}

// Node returns an expression that requires the named node. The name may be any nonempty string.
func Node(name string) Expr {
	if name == "" {
		return invalid(errors.New("expr: node name is empty"))
	}
	return Expr{leaf(name)}
}

// All returns an expression that requires all of its operands.
func All(e ...Expr) Expr { return Choose(len(e), e...) }

// Any returns an expression that requires at least one of its operands.
func Any(e ...Expr) Expr {
	if len(e) == 0 {
		return invalid(errors.New("expr: gate has no operands"))
	}
	return Choose(1, e...)
}

// Majority returns an expression that requires more than half of its operands: ⌊n/2⌋+1.
func Majority(e ...Expr) Expr { return Choose(len(e)/2+1, e...) }

// Choose returns an expression that requires at least k of its operands, 1 ≤ k ≤ len(e). An operand
// passed twice counts twice. To give nodes multiple votes, use [Weighted].
func Choose(k int, e ...Expr) Expr {
	operands := make([]*gate, len(e))
	for i, x := range e {
		operands[i] = x.root
	}
	return Expr{threshold(k, operands)}
}

// Weighted returns an expression that requires nodes with a total weight of at least limit. Weights
// must be between 1 and 2^20, and limit between 1 and their sum.
func Weighted(limit int, weights map[string]int) Expr {
	names := slices.Sorted(maps.Keys(weights))
	operands := make([]*gate, len(names))
	w := make([]int, len(names))
	sum := 0
	plain := true // whether all weights are 1
	for i, name := range names {
		w[i] = weights[name]
		if name == "" {
			return invalid(errors.New("expr: node name is empty"))
		}
		if w[i] < 1 || w[i] > maxWeight {
			return invalid(fmt.Errorf("expr: weight of %.100q is %d, want 1 to %d", name, w[i], maxWeight))
		}
		operands[i] = leaf(name)
		sum += w[i]
		plain = plain && w[i] == 1
	}
	if limit < 1 || limit > sum {
		return invalid(fmt.Errorf("expr: threshold is %d, want 1 to the sum of the weights, %d", limit, sum))
	}
	if plain || len(operands) == 1 {
		return Expr{threshold(min(limit, len(operands)), operands)}
	}
	return Expr{checkSize(&gate{need: limit, operands: operands, weights: w})}
}

// Grid returns an expression that requires any one complete row. Its [Expr.Dual] requires one node
// from every row. Use one for reads and the other for writes.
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

// Err returns the reason e is invalid, or nil if it is valid.
func (e Expr) Err() error {
	if e.root == nil {
		return errEmpty
	}
	return e.root.err
}

// Nodes returns the distinct node names in order of first appearance, or nil if e is invalid.
func (e Expr) Nodes() []string {
	if e.Err() != nil {
		return nil
	}
	var names []string
	seen := make(map[string]bool)
	var walk func(g *gate)
	walk = func(g *gate) {
		if len(g.operands) == 0 && !seen[g.name] {
			seen[g.name] = true
			names = append(names, g.name)
		}
		for _, operand := range g.operands {
			walk(operand)
		}
	}
	walk(e.root)
	return names
}

// Dual returns the expression satisfied by the sets that intersect every quorum of e. Each "k of m"
// gate becomes "m-k+1 of m", and the dual of the dual is e. Read and write quorums always intersect
// if and only if every write quorum satisfies the dual of the read expression.
func (e Expr) Dual() Expr {
	if e.Err() != nil {
		return e
	}
	return Expr{dual(e.root)}
}

func dual(g *gate) *gate {
	if len(g.operands) == 0 {
		return g
	}
	operands := make([]*gate, len(g.operands))
	for i, operand := range g.operands {
		operands[i] = dual(operand)
	}
	need := g.total() - g.need + 1
	if g.weights == nil {
		return threshold(need, operands)
	}
	return checkSize(&gate{need: need, operands: operands, weights: g.weights})
}

// Satisfied reports whether nodes contains a quorum, ignoring unknown names. It is linear in the
// size of e.
func (e Expr) Satisfied(nodes ...string) bool {
	return e.Err() == nil && e.root.eval(func(name string) bool { return slices.Contains(nodes, name) })
}

// Decide returns [Won] if yes contains a quorum, [Lost] if the votes in no make a quorum
// impossible, and [Pending] otherwise. Nodes in neither list have not voted yet. On hot paths, call
// [Expr.Compile] once and use [Rule.Decide].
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

// Outcome is the current state of a vote. Won and Lost are final.
type Outcome uint8

// The possible results of Decide.
const (
	Pending Outcome = iota // more votes are needed
	Won                    // a quorum voted yes
	Lost                   // a quorum is no longer possible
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
