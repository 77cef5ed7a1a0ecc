package expr

import (
	"fmt"
	"math/bits"
	"slices"

	"github.com/distkit/distkit/internal/nocopy"
)

// Rule is an expression compiled for counting votes in bitmasks, where bit i represents voter i.
// Package quorum uses it, and so can your own protocols. The zero Rule always returns [Lost].
//
// A Rule is immutable and safe for concurrent use.
type Rule struct {
	NoEncoding nocopy.Hidden // makes encoders return an error instead of {}

	voters uint64  // bitmask of all voters in the rule
	need   int     // number of groups that must be satisfied
	only   Group   // fast path for a rule with a single group
	groups []Group // used if neither only nor tree is set
	tree   *branch // used for expressions that groups cannot represent
}

// Group is a set of voters. At least Need of them must vote yes.
type Group struct {
	Mask uint64
	Need int
}

// NewRule returns a rule that is won when at least need groups reach their own thresholds. These
// two levels can express counts, zones, joint majorities, grids and hierarchies. A group that needs
// more votes than it has voters is never satisfied, and a rule that needs more groups than it has
// always returns [Lost]. NewRule returns an error if any threshold is less than 1.
func NewRule(need int, groups ...Group) (Rule, error) {
	r := Rule{need: need, groups: slices.Clone(groups)}
	if need < 1 {
		return Rule{}, fmt.Errorf("expr: rule needs %d groups, want at least 1", need)
	}
	for i, g := range groups {
		if g.Need < 1 {
			return Rule{}, fmt.Errorf("expr: group %d needs %d votes, want at least 1", i, g.Need)
		}
		r.voters |= g.Mask
	}
	if need == 1 && len(groups) == 1 {
		r.only = groups[0]
		r.groups = nil
	}
	return r, nil
}

// Compile returns e as a Rule in which bit i represents nodes[i]. nodes must have at most 64
// entries, contain no duplicates and include every node in e. Bits for other nodes are ignored.
func (e Expr) Compile(nodes []string) (Rule, error) {
	if err := e.Err(); err != nil {
		return Rule{}, err
	}
	if len(nodes) > maxNodes {
		return Rule{}, fmt.Errorf("expr: cannot compile for %d nodes, want at most %d", len(nodes), maxNodes)
	}
	index := make(map[string]int, len(nodes))
	for i, name := range nodes {
		if _, ok := index[name]; ok {
			return Rule{}, fmt.Errorf("expr: node %q is listed twice", name)
		}
		index[name] = i
	}
	var voters uint64
	for _, name := range e.Nodes() {
		i, ok := index[name]
		if !ok {
			return Rule{}, fmt.Errorf("expr: node %q is in the expression but not in the node list", name)
		}
		voters |= 1 << i
	}

	// Use groups, which are faster, for up to two levels of unweighted thresholds.
	if g, ok := group(e.root, index); ok {
		return NewRule(1, g)
	}
	if e.root.weights == nil {
		groups := make([]Group, 0, len(e.root.operands))
		for _, operand := range e.root.operands {
			g, ok := group(operand, index)
			if !ok {
				break
			}
			groups = append(groups, g)
		}
		if len(groups) == len(e.root.operands) {
			return NewRule(e.root.need, groups...)
		}
	}
	tree := compile(e.root, index)
	return Rule{voters: voters, tree: &tree}, nil
}

// group converts g to a Group. It returns false unless g is a node or an unweighted threshold over
// distinct nodes.
func group(g *gate, index map[string]int) (Group, bool) {
	if len(g.operands) == 0 {
		return Group{1 << index[g.name], 1}, true
	}
	var mask uint64
	for _, operand := range g.operands {
		bit := uint64(1) << index[operand.name]
		if len(operand.operands) > 0 || mask&bit != 0 {
			return Group{}, false
		}
		mask |= bit
	}
	return Group{mask, g.need}, g.weights == nil
}

// Decide returns [Won] if yes contains a quorum, [Lost] if the votes in no make a quorum
// impossible, and [Pending] otherwise. It does not allocate.
func (r Rule) Decide(yes, no uint64) Outcome {
	switch {
	case r.satisfied(yes):
		return Won
	case !r.satisfied(r.voters &^ no):
		return Lost
	}
	return Pending
}

// satisfied reports whether the voters in set form a quorum.
func (r *Rule) satisfied(set uint64) bool {
	if r.only.Need > 0 {
		return bits.OnesCount64(set&r.only.Mask) >= r.only.Need
	}
	if r.tree != nil {
		return r.tree.satisfied(set)
	}
	got := 0
	for _, g := range r.groups {
		if bits.OnesCount64(set&g.Mask) >= g.Need {
			got++
		}
	}
	return r.need > 0 && got >= r.need
}

// branch is a gate compiled for bitmasks. It is satisfied when its total reaches need, where each
// yes vote in mask adds 1 and each satisfied operand adds its weight.
type branch struct {
	mask     uint64
	need     int
	weight   int // contribution to the parent's total when satisfied
	operands []branch
}

func compile(g *gate, index map[string]int) branch {
	if len(g.operands) == 0 {
		return branch{mask: 1 << index[g.name], need: 1}
	}
	b := branch{need: g.need}
	for i, operand := range g.operands {
		child := compile(operand, index)
		child.weight = g.weight(i)
		if len(operand.operands) == 0 && child.weight == 1 && b.mask&child.mask == 0 {
			b.mask |= child.mask
			continue
		}
		b.operands = append(b.operands, child)
	}
	return b
}

func (b *branch) satisfied(set uint64) bool {
	got := bits.OnesCount64(set & b.mask)
	for i := 0; i < len(b.operands) && got < b.need; i++ {
		if b.operands[i].satisfied(set) {
			got += b.operands[i].weight
		}
	}
	return got >= b.need
}
