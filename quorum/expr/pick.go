package expr

import (
	"cmp"
	"fmt"
	"math"
	"slices"
)

// picker finds an expression's cheapest quorum, given a price for each node. It evaluates the gate
// tree directly if no node appears twice and the thresholds are small. Otherwise, it finds a
// shortest path through the expression's BDD.
type picker struct {
	root  *gate
	index map[string]int // node name to its index in the price slice
	d     *diagram       // nil when using the gate tree
	f     int32          // root of the quorums' BDD in d
}

// newPicker returns a picker for e. Prices and results use indexes into names.
func newPicker(e Expr, names []string) (*picker, error) {
	p := &picker{root: e.root, index: make(map[string]int, len(names))}
	for i, name := range names {
		p.index[name] = i
	}
	if e.root.size == len(e.Nodes()) && e.root.hasSmallThresholds() {
		return p, nil
	}
	p.d = newDiagram(names)
	p.f = p.d.build(e.root)
	if p.d.overflow {
		return nil, fmt.Errorf("%w: decision diagram has more than %d nodes", ErrTooComplex, maxDiagram)
	}
	return p, nil
}

// makeResilient restricts the picker to sets that still contain a quorum after any f of their nodes
// fail. It rewrites the BDD recursively. A set that includes a node must tolerate f failures among
// its other nodes if that node stays up, and f-1 if it fails.
func (p *picker) makeResilient(f int, e Expr, names []string) error {
	if p.d == nil {
		p.d = newDiagram(names)
		p.f = p.d.build(p.root)
	}
	memo := make(map[[2]int32]int32)
	var resilient func(v, left int32) int32
	resilient = func(v, left int32) int32 {
		if v <= 1 || left == 0 {
			return v
		}
		key := [2]int32{v, left}
		if r, ok := memo[key]; ok || p.d.overflow {
			return r
		}
		at := p.d.vertices[v]
		in := p.d.ite(resilient(at.yes, left), resilient(at.no, left-1), 0)
		r := p.d.reduce(vertex{at.level, resilient(at.no, left), in})
		memo[key] = r
		return r
	}
	p.f = resilient(p.f, int32(min(f, len(names))))
	if p.d.overflow {
		return fmt.Errorf("%w: decision diagram has more than %d nodes", ErrTooComplex, maxDiagram)
	}
	if p.f == 0 {
		return fmt.Errorf("expr: no quorum of %v remains a quorum if %d of its nodes fail", e, f)
	}
	return nil
}

// hasSmallThresholds reports whether every weighted gate in g has a threshold small enough for
// dynamic programming, which needs a table entry per unit of weight.
func (g *gate) hasSmallThresholds() bool {
	if g.weights != nil && g.need > maxSize/16 {
		return false
	}
	for _, operand := range g.operands {
		if !operand.hasSmallThresholds() {
			return false
		}
	}
	return true
}

// cheapest returns the total price and node indexes of the cheapest quorum. Prices must not be
// negative.
func (p *picker) cheapest(price []float64) (cost float64, set []int) {
	if p.d == nil {
		return p.cheapestInTree(p.root, price)
	}

	// costs[i] is the price of the cheapest path from vertex i to true. One forward pass suffices,
	// because children have lower indexes than their parents.
	costs := make([]float64, len(p.d.vertices))
	costs[0] = math.Inf(1)
	for i := 2; i < len(costs); i++ {
		v := p.d.vertices[i]
		costs[i] = min(costs[v.no], costs[v.yes]+price[v.level])
	}
	for f := p.f; f > 1; {
		if v := p.d.vertices[f]; costs[v.no] <= costs[v.yes]+price[v.level] {
			f = v.no
		} else {
			set = append(set, int(v.level))
			f = v.yes
		}
	}
	return costs[p.f], set
}

// cheapestInTree returns the cheapest set that satisfies g. No node may appear twice in g.
func (p *picker) cheapestInTree(g *gate, price []float64) (cost float64, set []int) {
	if len(g.operands) == 0 {
		i := p.index[g.name]
		return price[i], []int{i}
	}
	type choice struct {
		cost float64
		set  []int
	}
	operands := make([]choice, len(g.operands))
	for i, operand := range g.operands {
		operands[i].cost, operands[i].set = p.cheapestInTree(operand, price)
	}
	var take []int
	if g.weights != nil {
		costs := make([]float64, len(operands))
		for i, operand := range operands {
			costs[i] = operand.cost
		}
		take = knapsack(g, costs)
	} else {
		order := make([]int, len(operands))
		for i := range order {
			order[i] = i
		}
		slices.SortStableFunc(order, func(a, b int) int { return cmp.Compare(operands[a].cost, operands[b].cost) })
		take = order[:g.need]
	}
	for _, i := range take {
		cost += operands[i].cost
		set = append(set, operands[i].set...)
	}
	return cost, set
}

// knapsack returns the indexes of the cheapest operands that together reach a weighted gate's
// threshold. It uses dynamic programming over the weight that is still needed.
func knapsack(g *gate, costs []float64) (take []int) {
	n := len(costs)
	best := make([][]float64, n+1) // best[i][need] is the lowest cost to reach need with operands[i:]
	best[n] = make([]float64, g.need+1)
	for need := 1; need <= g.need; need++ {
		best[n][need] = math.Inf(1)
	}
	for i := n - 1; i >= 0; i-- {
		best[i] = make([]float64, g.need+1)
		for need := 1; need <= g.need; need++ {
			best[i][need] = min(best[i+1][need], costs[i]+best[i+1][max(need-g.weights[i], 0)])
		}
	}

	if math.IsInf(best[0][g.need], 1) {
		// Every solution has an infinite cost, so return any of them.
		for i := range costs {
			take = append(take, i)
		}
		return take
	}
	for i, need := 0, g.need; need > 0; i++ {
		if left := max(need-g.weights[i], 0); best[i+1][need] > costs[i]+best[i+1][left] {
			take = append(take, i)
			need = left
		}
	}
	return take
}
