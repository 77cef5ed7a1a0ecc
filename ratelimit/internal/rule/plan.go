package rule

import "sync/atomic"

// Plan holds the contents of a ratelimit.Plan.
type Plan struct {
	Rules Set
	Redis atomic.Value // redislimit's form of Rules, set on first use
}

// PlanOf returns the contents of a *ratelimit.Plan, or nil if that is zero. Package ratelimit sets this
// variable for redislimit, because importing it here would create a cycle.
var PlanOf func(plan any) *Plan
