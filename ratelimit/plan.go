package ratelimit

import (
	"github.com/distkit/distkit/internal/nocopy"
	"github.com/distkit/distkit/ratelimit/internal/rule"
)

// Plan is the limit of a customer, or several limits that apply at once. A Plan never changes, and
// any number of keys may have the same one.
type Plan struct {
	NoEncoding nocopy.Hidden // makes encoders return an error instead of {}

	rules rule.Set
}

// NewPlan returns a plan with 1 to 16 limits, which are token buckets. It returns the same errors
// as New.
func NewPlan(limits ...Limit) (*Plan, error) {
	rules, err := buckets.rules(limits...)
	if err != nil {
		return nil, err
	}
	for i := range rules {
		rules[i].OfPlan = true
	}
	return &Plan{rules: rules}, nil
}

// Limits returns the limits with explicit bursts, in the order of [Result.Index].
func (p *Plan) Limits() []Limit {
	if p == nil {
		return nil
	}
	return limitsOf(p.rules)
}
