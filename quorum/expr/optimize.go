package expr

import (
	"fmt"
	"maps"
	"math"

	"github.com/distkit/distkit/internal/options"
)

// Objective is the quantity that a strategy minimizes.
type Objective uint8

// These are the objectives of Optimize.
const (
	MinLoad    Objective = iota // the share of the work of the busiest node
	MinLatency                  // the mean time until a quorum has answered
	MinNetwork                  // the mean number of nodes that are called
)

// OptimizeOption configures [System.Optimize].
type OptimizeOption func(*goal)

type goal struct {
	options.Given
	objective  Objective
	limit      float64 // the maximum load, or 0 for none
	resilience int
	fractions  map[float64]float64 // the weight of each read fraction
}

// WithObjective sets the quantity to minimize. Default: MinLoad.
func WithObjective(o Objective) OptimizeOption { return func(g *goal) { g.objective = o } }

// WithLoadLimit sets the maximum load of the strategy, above 0, for objectives other than
// MinLoad.
func WithLoadLimit(load float64) OptimizeOption {
	return func(g *goal) {
		g.limit = load
		if !(load > 0) || math.IsInf(load, 1) {
			g.Fail("load limit is %g, want > 0", load)
		}
	}
}

// WithResilience makes the quorums of the strategy larger, so that each still contains a
// quorum if any f of its nodes do not answer. It cannot be combined with MinLatency,
// because there would be no fixed set of nodes to wait for. Default: 0.
func WithResilience(f int) OptimizeOption {
	return func(g *goal) {
		g.resilience = f
		if f < 0 {
			g.Fail("resilience is %d, want 0 or more", f)
		}
	}
}

// WithReadFractions replaces the single read fraction with several, each weighted by how
// often it occurs. The result is one strategy for all of them, with the lowest weighted
// mean of the objective.
func WithReadFractions(weights map[float64]float64) OptimizeOption {
	return func(g *goal) { g.fractions = maps.Clone(weights) }
}

// Optimize returns the strategy that minimizes the objective. readFraction is the share of
// reads among all operations, 0 to 1.
//
// There are too many quorums to list. So Optimize solves the linear program for a few
// quorums and uses the resulting dual prices of the nodes to find the quorum to add next,
// which is the cheapest one (column generation; Ford and Fulkerson 1958). The same prices
// prove how good the result is, because no strategy is better than the cheapest quorums at
// any prices: see [Strategy.LowerBound]. Majorities of 63 nodes take milliseconds.
//
// Optimize returns ErrTooComplex if a diagram is too large. It also returns an error if no
// quorum has the required resilience, if no strategy stays within the load limit, or if the
// capacities differ so much (by 10^12) that the arithmetic would be unreliable.
func (s *System) Optimize(readFraction float64, opts ...OptimizeOption) (*Strategy, error) {
	g := goal{}
	if err := options.Apply("expr", "Optimize", &g, &g.Given, nil, 0, opts); err != nil {
		return nil, err
	}
	if s == nil || len(s.nodes) == 0 {
		return nil, errEmpty
	}
	if g.fractions == nil {
		g.fractions = map[float64]float64{readFraction: 1}
	}
	m := &master{s: s, goal: g}
	if err := m.setFractions(); err != nil {
		return nil, err
	}
	switch {
	case g.objective > MinNetwork:
		return nil, fmt.Errorf("expr: objective is %d, want MinLoad, MinLatency or MinNetwork", g.objective)
	case g.objective == MinLatency && g.resilience > 0:
		return nil, fmt.Errorf("expr: resilience is %d, want 0 for MinLatency", g.resilience)
	case g.objective == MinLoad && g.limit > 0:
		return nil, fmt.Errorf("expr: load limit is %g, want another objective than MinLoad", g.limit)
	}

	for side, e := range []Expr{readSide: s.reads, writeSide: s.writes} {
		var err error
		m.pick[side], err = newPicker(e, s.nodes)
		if err == nil && g.resilience > 0 {
			err = m.pick[side].harden(g.resilience, e, s.nodes)
		}
		if err != nil {
			return nil, err
		}
	}
	if err := m.solve(); err != nil {
		return nil, err
	}
	return m.strategy(), nil
}
