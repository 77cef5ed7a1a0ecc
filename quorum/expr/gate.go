package expr

import (
	"errors"
	"fmt"
)

// invalid returns an Expr whose Err method reports err.
func invalid(err error) Expr { return Expr{&gate{err: err}} }

func leaf(name string) *gate { return &gate{name: name, size: 1} }

// threshold returns a gate that requires at least need satisfied operands, or an error gate if the
// arguments are invalid. It applies cheap simplifications: a gate with one operand becomes that
// operand, and an All nested in an All, or an Any in an Any, is flattened.
func threshold(need int, operands []*gate) *gate {
	if len(operands) == 0 {
		return &gate{err: errors.New("expr: gate has no operands")}
	}
	if need < 1 || need > len(operands) {
		return &gate{err: fmt.Errorf("expr: cannot choose %d of %d operands, want 1 to %d", need, len(operands), len(operands))}
	}
	for _, operand := range operands {
		if operand == nil {
			return &gate{err: errEmpty}
		}
		if operand.err != nil {
			return operand
		}
	}
	switch {
	case len(operands) == 1:
		return operands[0]
	case need == len(operands):
		operands = flatten(operands, (*gate).isAll)
		need = len(operands)
	case need == 1:
		operands = flatten(operands, (*gate).isAny)
	}
	if len(operands) == 1 {
		return operands[0]
	}
	return checkSize(&gate{need: need, operands: operands})
}

// flatten inlines the operands of nested gates for which same returns true, and removes duplicate
// nodes. It stops early once the result exceeds maxSize, since checkSize will reject it.
func flatten(operands []*gate, same func(*gate) bool) []*gate {
	var out []*gate
	seen := make(map[string]bool)
	add := func(operand *gate) {
		if operand.name != "" && seen[operand.name] {
			return
		}
		seen[operand.name] = true
		out = append(out, operand)
	}
	for _, operand := range operands {
		if len(out) > maxSize {
			break
		}
		if !same(operand) {
			add(operand)
			continue
		}
		for _, nested := range operand.operands {
			add(nested)
		}
	}
	return out
}

// checkSize computes g.size and g.depth, and returns g, or an error gate if either exceeds its
// limit. The size limit is needed because gates can be shared, so a few lines of code can build an
// expression with 2^60 node occurrences.
func checkSize(g *gate) *gate {
	for _, operand := range g.operands {
		g.size += operand.size
		g.depth = max(g.depth, operand.depth+1)
		if g.size > maxSize || g.depth > maxDepth {
			return &gate{err: fmt.Errorf("%w: want at most %d levels of nesting and %d node occurrences", ErrTooComplex, maxDepth, maxSize)}
		}
	}
	return g
}

func (g *gate) isAll() bool {
	return len(g.operands) > 0 && g.weights == nil && g.need == len(g.operands)
}
func (g *gate) isAny() bool { return len(g.operands) > 0 && g.weights == nil && g.need == 1 }

func (g *gate) weight(i int) int {
	if g.weights == nil {
		return 1
	}
	return g.weights[i]
}

// total returns the sum of the operand weights.
func (g *gate) total() int {
	if g.weights == nil {
		return len(g.operands)
	}
	sum := 0
	for _, w := range g.weights {
		sum += w
	}
	return sum
}

// eval reports whether g is satisfied by a set of nodes, given as a membership function.
func (g *gate) eval(in func(name string) bool) bool {
	if len(g.operands) == 0 {
		return in(g.name)
	}
	got := 0
	for i, operand := range g.operands {
		if operand.eval(in) {
			got += g.weight(i)
			if got >= g.need {
				return true
			}
		}
	}
	return false
}
