package ratelimit

import (
	"github.com/distkit/distkit/internal/nocopy"
	"github.com/distkit/distkit/ratelimit/internal/rule"
)

// Plan is a set of limits that apply together to a customer. It is immutable and can be shared by
// any number of keys and limiters, including those in package redislimit.
type Plan struct {
	NoEncoding nocopy.Hidden // makes encoders return an error instead of {}

	contents *rule.Plan // nil in a zero Plan
}

func init() {
	rule.PlanOf = func(plan any) *rule.Plan { return plan.(*Plan).contents }
}

// NewPlan returns a plan with 1 to 16 limits, which are token buckets. It returns the same errors
// as New.
func NewPlan(limits ...Limit) (*Plan, error) {
	rules, err := bucketBuilder.rules(limits...)
	if err != nil {
		return nil, err
	}
	for i := range rules {
		rules[i].InPlan = true
	}
	return &Plan{contents: &rule.Plan{Rules: rules}}, nil
}

// Limits returns the limits with default bursts filled in, indexed by [Result.Index].
func (p *Plan) Limits() []Limit {
	if p == nil || p.contents == nil {
		return nil
	}
	return limitsOf(p.contents.Rules)
}
