package expr

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"
)

// A side is either reads or writes. Sides index two-element arrays and the first two rows of the
// linear program.
const (
	readSide  = 0
	writeSide = 1
)

// master is the master problem in column generation: a linear program over the quorums found so
// far. Its variables are each quorum's probability and, for each read fraction, the maximum node
// load L. Its rows are, in order:
//
//   - for each side, "the quorum probabilities sum to 1"
//   - for each read fraction and node, "node load - L ≤ 0"
//   - for each read fraction, "L ≤ limit", once switchObjective has added these rows
type master struct {
	s *System
	goal
	frac         []float64  // read fractions, in ascending order
	weight       []float64  // weight of each read fraction; the weights sum to 1
	pick         [2]*picker // indexed by side
	lp           simplex
	quorums      []quorumColumn // quorums added so far
	loadColumns  []int          // column of L for each read fraction
	loadUnit     float64        // unit of load in the program, chosen to be near the optimal load
	scale        []float64      // scale factor per load row, which keeps slow nodes' coefficients at most 1
	minimizeCost bool           // whether the current objective is latency or network cost, not load
	costUnit     float64        // unit of cost in the program; see switchObjective
	bound        float64        // best lower bound on the objective so far
}

// quorumColumn is a quorum and its column in the program.
type quorumColumn struct {
	column, side int
	set          []int // node indexes, sorted
	latency      time.Duration
}

// setFractions validates the goal's read fractions and initializes m.frac and m.weight.
func (m *master) setFractions() error {
	sum := 0.0
	for _, f := range slices.Sorted(maps.Keys(m.goal.fractions)) {
		w := m.goal.fractions[f]
		if !(f >= 0 && f <= 1) {
			return fmt.Errorf("expr: read fraction is %g, want 0 to 1", f)
		}
		if !(w >= 0) || math.IsInf(w, 1) {
			return fmt.Errorf("expr: weight of read fraction %g is %g, want 0 or more", f, w)
		}
		if w > 0 {
			m.frac = append(m.frac, f)
			m.weight = append(m.weight, w)
			sum += w
		}
	}
	if !(sum > 0) || math.IsInf(sum, 1) {
		return fmt.Errorf("expr: read fraction weights sum to %g, want > 0", sum)
	}
	for i := range m.weight {
		m.weight[i] /= sum
	}
	return nil
}

// solve runs the optimization. It minimizes load first. For other objectives, it then starts from
// that solution and minimizes cost under the load limit. If there is no limit, it skips the linear
// program and picks the cheapest quorums directly.
func (m *master) solve() error {
	if m.objective != MinLoad && m.limit == 0 {
		m.solveWithoutLimit()
		return nil
	}
	if err := m.setUp(); err != nil {
		return err
	}
	m.generateColumns()
	if m.objective == MinLoad {
		return nil
	}
	if err := m.checkLimit(); err != nil {
		return err
	}
	if err := m.switchObjective(); err != nil {
		return err
	}
	m.generateColumns()
	return nil
}

// checkLimit returns an error if the minimum-load solution exceeds the load limit. If the excess is
// only a rounding error, it raises the limit so that the solution stays feasible. The error prints
// the load with enough digits to be accepted as a limit.
func (m *master) checkLimit() error {
	highest := m.limit
	for _, f := range m.frac {
		load := m.strategy().Load(f)
		highest = max(highest, load)
		if load > m.limit*(1+maxGap) {
			if len(m.frac) > 1 {
				return fmt.Errorf("expr: load limit is %g, but the strategy with the lowest mean load has %.10g at a read fraction of %g", m.limit, load, f)
			}
			return fmt.Errorf("expr: load limit is %g, want at least %.10g, the lowest possible load", m.limit, load)
		}
	}
	m.limit = highest
	return nil
}

// switchObjective changes the objective from load to latency or network cost, and adds the rows
// that enforce the load limit. Quorum costs are scaled so that the current minimum-load strategy
// costs 1.
func (m *master) switchObjective() error {
	m.minimizeCost = true
	m.bound = 0
	m.costUnit = 1
	initialCost := 0.0
	for _, q := range m.quorums {
		if i := slices.Index(m.lp.basis, q.column); i >= 0 {
			initialCost += m.lp.x[i] * m.cost(q.side, q.set, q.latency)
		}
	}
	if initialCost > 0 {
		m.costUnit = initialCost
	}

	basis := m.lp.basis
	for _, loadColumn := range m.loadColumns {
		row := len(m.lp.b)
		m.lp.b = append(m.lp.b, m.limit/m.loadUnit)
		c := &m.lp.cols[loadColumn]
		c.cost = 0
		c.row = append(c.row, row)
		c.val = append(c.val, 1)
		basis = append(basis, m.lp.add(column{row: []int{row}, val: []float64{1}}))
	}
	for _, q := range m.quorums {
		m.lp.cols[q.column].cost = m.cost(q.side, q.set, q.latency)
	}
	if !m.lp.start(basis) {
		return errUneven
	}
	return nil
}

// solveWithoutLimit minimizes latency or network cost when there is no load limit. The optimal
// strategy then always uses the cheapest quorum on each side.
func (m *master) solveWithoutLimit() {
	m.loadUnit = 1
	m.minimizeCost = true
	m.costUnit = 1
	for side := range 2 {
		cost, set := m.cheapest(side, make([]float64, len(m.s.nodes)))
		m.bound += cost
		m.lp.basis = append(m.lp.basis, m.add(side, set))
		m.lp.x = append(m.lp.x, 1)
	}
}

// row returns the index of a node's load row for the read fraction m.frac[f].
func (m *master) row(f, node int) int { return 2 + f*len(m.s.nodes) + node }

// errUneven means that node capacities differ too much for a numerically stable solution.
var errUneven = errors.New("expr: capacities are too uneven; they must differ by less than a factor of 10^12")

// setUp builds the initial program and a feasible basis, using one read quorum and one write
// quorum.
func (m *master) setUp() error {
	n := len(m.s.nodes)
	m.lp.b = make([]float64, 2+n*len(m.frac))
	m.lp.b[readSide], m.lp.b[writeSide] = 1, 1
	sets, err := m.leastWork()
	if err != nil {
		return err
	}
	m.scale = make([]float64, n*len(m.frac))
	for f := range m.frac {
		for x := range n {
			m.scale[f*n+x] = 1 / max(1, m.work(readSide, f, x), m.work(writeSide, f, x))
		}
	}
	basis := make([]int, len(m.lp.b))
	for side, set := range sets {
		basis[side] = m.add(side, set)
	}
	for f := range m.frac {
		m.addLoadColumn(f, basis)
	}
	if !m.lp.start(basis) {
		return errUneven
	}
	return nil
}

// leastWork returns the quorum with the least total work on each side. It also sets m.loadUnit to
// their combined work, which makes the program independent of the unit of capacity. With n nodes,
// the optimal load is between 1/n and 1 in this unit.
func (m *master) leastWork() (sets [2][]int, err error) {
	m.loadUnit = 1
	var minTotal, maxSingle float64 // combined work of the two quorums; largest work for a single node
	for side := range 2 {
		price := make([]float64, len(m.s.nodes))
		for x := range price {
			for f, w := range m.weight {
				price[x] += w * m.work(side, f, x)
				maxSingle = max(maxSingle, m.work(side, f, x))
			}
		}
		var work float64
		work, sets[side] = m.pick[side].cheapest(price)
		minTotal += work
	}
	if !(minTotal > 0) || math.IsInf(minTotal, 1) || maxSingle/minTotal > 1e12 {
		return sets, errUneven
	}
	m.loadUnit = minTotal
	return sets, nil
}

// addLoadColumn adds the maximum load L for the read fraction m.frac[f], and a slack variable for
// each node. To make the basis feasible, L is basic in the busiest node's row and the slack
// variables are basic in the others.
func (m *master) addLoadColumn(f int, basis []int) {
	n := len(m.s.nodes)
	busiest := 0 // row of the node with maxLoad
	maxLoad := -1.0
	loadColumn := column{cost: m.weight[f]}
	for x := range n {
		row := m.row(f, x)
		loadColumn.row = append(loadColumn.row, row)
		loadColumn.val = append(loadColumn.val, -m.scale[f*n+x])
		basis[row] = m.lp.add(column{row: []int{row}, val: []float64{1}})
		load := 0.0
		for _, q := range m.quorums {
			if slices.Contains(q.set, x) {
				load += m.work(q.side, f, x)
			}
		}
		if load > maxLoad {
			busiest, maxLoad = row, load
		}
	}
	basis[busiest] = m.lp.add(loadColumn)
	m.loadColumns = append(m.loadColumns, basis[busiest])
}

// work returns the load that a node would have at the read fraction m.frac[f] if it served every
// operation on the given side. The result is in units of m.loadUnit.
func (m *master) work(side, f, node int) float64 {
	read, write := m.s.capacityOf(node)
	if side == readSide {
		return m.frac[f] / read / m.loadUnit
	}
	return (1 - m.frac[f]) / write / m.loadUnit
}

// share returns the fraction of operations on the given side, as a weighted mean over the read
// fractions.
func (m *master) share(side int) (sum float64) {
	for f, w := range m.weight {
		if side == readSide {
			sum += w * m.frac[f]
		} else {
			sum += w * (1 - m.frac[f])
		}
	}
	return sum
}

// cost returns a quorum's coefficient in the objective, which is 0 while minimizing load.
func (m *master) cost(side int, set []int, latency time.Duration) float64 {
	switch {
	case !m.minimizeCost:
		return 0
	case m.objective == MinNetwork:
		return m.share(side) * float64(len(set)) / m.costUnit
	}
	return m.share(side) * latency.Seconds() / m.costUnit
}

// add adds a quorum to the program and returns its column index. It sorts and retains set.
func (m *master) add(side int, set []int) int {
	slices.Sort(set)
	q := quorumColumn{side: side, set: set, latency: m.s.latencyOf(side, set)}
	c := column{cost: m.cost(side, set, q.latency), row: []int{side}, val: []float64{1}}
	for f := range m.frac {
		for _, x := range set {
			if w := m.work(side, f, x); w > 0 && m.scale != nil {
				c.row = append(c.row, m.row(f, x))
				c.val = append(c.val, w*m.scale[f*len(m.s.nodes)+x])
			}
		}
	}
	q.column = m.lp.add(c)
	m.quorums = append(m.quorums, q)
	return q.column
}
