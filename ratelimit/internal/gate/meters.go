package gate

import (
	"errors"
	"fmt"
	"slices"

	"github.com/distkit/distkit/ratelimit"
)

// Meters collects the arguments of a middleware's WithMeter options. R is the request type that
// estimate functions receive. The zero value is empty.
type Meters[R any] struct {
	List   []ratelimit.Charger
	groups []meterGroup[R]
}

// meterGroup represents one WithMeter option: a run of consecutive meters in List that share an
// estimate function.
type meterGroup[R any] struct {
	size     int
	estimate func(R) int64 // may be nil
}

// Add appends the meters of one WithMeter option. Its errors have no package prefix.
func (m *Meters[R]) Add(estimate func(R) int64, meters []ratelimit.Charger) error {
	if len(meters) == 0 {
		return errors.New("WithMeter has no meters, want at least one")
	}
	for _, meter := range meters {
		if i := slices.IndexFunc(m.List, func(c ratelimit.Charger) bool { return Same(c, meter) }); i >= 0 {
			return fmt.Errorf("meter %d was already passed to WithMeter; each meter can have only one estimate", i)
		}
	}
	m.List = append(m.List, meters...)
	m.groups = append(m.groups, meterGroup[R]{len(meters), estimate})
	return nil
}

// Estimate fills in q's estimates for the request r, calling each option's estimate function once.
func (m *Meters[R]) Estimate(q *Request, r R) {
	for _, g := range m.groups {
		q.Estimate = 0
		if g.estimate != nil {
			q.Estimate = g.estimate(r)
		}
		if len(m.groups) > 1 {
			q.Estimates = slices.Grow(q.Estimates, len(m.List)-len(q.Estimates))
			for range g.size {
				q.Estimates = append(q.Estimates, q.Estimate)
			}
		}
	}
}
