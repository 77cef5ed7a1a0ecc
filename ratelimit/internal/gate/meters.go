package gate

import (
	"errors"
	"fmt"
	"slices"

	"github.com/distkit/distkit/ratelimit"
)

// Meters has the arguments of all WithMeter options of a middleware. R is what an estimate is made of.
// The zero value has none.
type Meters[R any] struct {
	List   []ratelimit.Charger
	groups []meterGroup[R]
}

// meterGroup is one option: the next meters of the list, which share an estimate.
type meterGroup[R any] struct {
	size     int
	estimate func(R) int64 // may be nil
}

// Add adds the arguments of one option. The text of the error begins without the name of a package.
func (m *Meters[R]) Add(estimate func(R) int64, meters []ratelimit.Charger) error {
	if len(meters) == 0 {
		return errors.New("WithMeter has no meters, want at least one")
	}
	for _, meter := range meters {
		if i := slices.IndexFunc(m.List, func(c ratelimit.Charger) bool { return Same(c, meter) }); i >= 0 {
			return fmt.Errorf("WithMeter is repeated for meter %d, want one estimate for each meter", i)
		}
	}
	m.List = append(m.List, meters...)
	m.groups = append(m.groups, meterGroup[R]{len(meters), estimate})
	return nil
}

// Estimate sets the estimates of q for the request r. It calls the function of each option once.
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
