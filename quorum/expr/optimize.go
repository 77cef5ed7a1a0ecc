package expr

import (
	"fmt"
	"maps"
	"math"

	"github.com/distkit/distkit/internal/options"
)

// Objective is the quantity that a strategy minimizes.
type Objective uint8

// The objectives supported by Optimize.
const (
	MinLoad    Objective = iota // load on the busiest node
	MinLatency                  // mean quorum latency
	MinNetwork                  // mean number of nodes contacted
)

// OptimizeOption configures [System.Optimize].
type OptimizeOption func(*goal)

type goal struct {
	options.Given
	objective  Objective
	limit      float64 // maximum load, or 0 for no limit
	resilience int
	fractions  map[float64]float64 // read fraction to weight
}

// WithObjective sets the quantity to minimize. Default: MinLoad.
func WithObjective(o Objective) OptimizeOption { return func(g *goal) { g.objective = o } }

// WithLoadLimit caps the strategy's load for objectives other than MinLoad. The limit must be
// positive.
func WithLoadLimit(load float64) OptimizeOption {
	return func(g *goal) {
		g.limit = load
		if !(load > 0) || math.IsInf(load, 1) {
			g.Fail("load limit is %g, want > 0", load)
		}
	}
}

// WithResilience enlarges the strategy's quorums so that each tolerates any f unresponsive nodes.
// The default is 0. It cannot be combined with MinLatency, because there is no fixed set of nodes
// to wait for.
func WithResilience(f int) OptimizeOption {
	return func(g *goal) {
		g.resilience = f
		if f < 0 {
			g.Fail("resilience is %d, want 0 or more", f)
		}
	}
}

// WithReadFractions replaces the single read fraction with a distribution, given as a map from read
// fraction to weight. Optimize returns one strategy that minimizes the weighted mean of the
// objective.
func WithReadFractions(weights map[float64]float64) OptimizeOption {
	return func(g *goal) { g.fractions = maps.Clone(weights) }
}

// Optimize returns the strategy that minimizes the objective. readFraction is the fraction of
// operations that are reads, from 0 to 1.
//
// Rather than enumerate all quorums, Optimize uses column generation (Ford and Fulkerson 1958): it
// solves a linear program over a few quorums and repeatedly adds the cheapest one under the nodes'
// dual prices. Those prices also yield [Strategy.LowerBound]. A majority of 63 nodes takes
// milliseconds.
//
// Optimize returns [ErrTooComplex] if a decision diagram is too large. It also fails if the
// resilience or load limit is infeasible, or if capacities differ enough (a factor of 10^12) to
// cause numerical instability.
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
		return nil, fmt.Errorf("expr: load limit is %g, but MinLoad takes no limit; use MinLatency or MinNetwork", g.limit)
	}

	for side, e := range []Expr{readSide: s.reads, writeSide: s.writes} {
		var err error
		m.pick[side], err = newPicker(e, s.nodes)
		if err == nil && g.resilience > 0 {
			err = m.pick[side].makeResilient(g.resilience, e, s.nodes)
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
