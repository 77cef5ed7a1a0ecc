package reconfigure

import (
	"fmt"
	"slices"
	"time"

	"github.com/distkit/distkit/ratelimit"
)

var someLimits = []any{
	ratelimit.PerHour(20), ratelimit.PerHour(100),
	ratelimit.PerSecond(4), ratelimit.PerSecond(30),
	ratelimit.PerMinute(7), ratelimit.PerMinute(50),
	ratelimit.PerMinute(600).WithBurst(5), ratelimit.PerMinute(7).WithBurst(40),
	ratelimit.PerDay(30), ratelimit.PerDay(300),
	ratelimit.Paused, ratelimit.Unlimited,
}

// limitParameters are the settings that all rate limiters have. A constructor that takes one limit
// gets limit1, and a quota has the same number of events.
var limitParameters = []setting{
	parameter("limit1", someLimits...),
	parameter("limit2", append([]any{nil}, someLimits...)...),
	parameter("limit3", append([]any{nil}, someLimits...)...),
	parameter("reversed", nil, true),
	parameter("quota", nil, "weekly", "monthly", "daily in Tokyo"), // daily by default
}

// limitsOf returns the limits to pass to c's constructor.
func limitsOf(c config) (limits []ratelimit.Limit) {
	for _, name := range []string{"limit1", "limit2", "limit3"} {
		if c.has(name) {
			limits = append(limits, c.value(name).(ratelimit.Limit))
		}
	}
	if c.value("constructor") == "New" || c.value("constructor") == "NewKeyed" {
		return limits[:1]
	}
	if c.has("reversed") {
		slices.Reverse(limits)
	}
	return limits
}

func quotaOf(c config) ratelimit.Quota {
	n := c.value("limit1").(ratelimit.Limit).Events
	switch c.value("quota") {
	case "weekly":
		return ratelimit.Weekly(n, time.Monday, time.UTC)
	case "monthly":
		return ratelimit.Monthly(n, 1, time.UTC)
	case "daily in Tokyo":
		return ratelimit.Daily(n, time.FixedZone("JST", 9*3600))
	}
	return ratelimit.Daily(n, time.UTC)
}

// quotaAsLimit returns the fixed window that is equivalent to c's quota in its shortest period.
func quotaAsLimit(c config) ratelimit.Limit {
	const shortestMonth = 28 * 24 * time.Hour
	n := c.value("limit1").(ratelimit.Limit).Events
	start, end := quotaOf(c).Period(time.Now())
	return ratelimit.Limit{Events: n, Period: min(end.Sub(start), shortestMonth), Burst: n}
}

// policyOf returns what c's limiter must enforce.
//
// Exception (redislimit.WithAlgorithm, redislimit.WithPrefix and ratelimit.Quotas): buckets, windows,
// rolling windows and each period's quotas can count separately, so a key can use both during a switch.
func policyOf(c config) *policy {
	p := &policy{limits: limitsOf(c)}
	switch {
	case c.value("constructor") == "NewQuotas":
		p.limits = []ratelimit.Limit{quotaAsLimit(c)}
		p.algorithm = alignedWindow
		p.counter = fmt.Sprint("quota ", c.value("quota"))
	case c.value("constructor") == "NewRolling":
		p.algorithm = rollingWindow
		p.counter = "rolling"
	case c.has("WithAlgorithm"):
		p.algorithm = alignedWindow
		p.counter = "window"
	default:
		p.algorithm = tokenBucket
		p.counter = "bucket"
	}
	return p
}

// maxCost caps the events per call, which would otherwise overflow the totals with Unlimited.
const maxCost = 1000

// A limitModel follows two keys. The greedy key takes all it can, and must be neither overserved nor
// locked out. The modest key stays within every limit so far, and must never be rejected.
type limitModel struct {
	*rollout
	horizon time.Duration // the longest that an event can count against any limit so far

	greedy          ledger
	lastGreedyGrant time.Time
	modestGrants    []grant // those within the horizon
}

func newLimitModel(r *rollout) *limitModel {
	return &limitModel{rollout: r, greedy: ledger{rollout: r, unit: "events"}}
}

// addPolicy records and returns the policy of the newest deploy.
func (m *limitModel) addPolicy(c config) *policy {
	p := policyOf(c)
	m.greedy.policies = append(m.greedy.policies, p)
	for _, limit := range p.limits {
		if limit != ratelimit.Paused {
			periodsToRefill := 1 + max(0, limit.Burst-1)/max(1, limit.Events)
			// A sliding window counts an event for up to two periods.
			m.horizon = max(m.horizon, 2*limit.Period*time.Duration(periodsToRefill)+time.Second)
		}
	}
	m.maxPause = 2*m.horizon + time.Second
	return p
}

// useKeys sends both keys' requests to a limiter that has policy p.
func (m *limitModel) useKeys(limiter ratelimit.Decider, p *policy) {
	m.useModestKey(limiter)
	m.useGreedyKey(limiter, p)
}

func (m *limitModel) useGreedyKey(limiter ratelimit.Decider, p *policy) {
	result := m.takeGreedily(limiter, 1)
	if result.Allowed {
		if result.Remaining > 0 && m.rng.IntN(4) > 0 {
			m.takeGreedily(limiter, min(result.Remaining, maxCost))
		}
		return
	}
	paused := slices.ContainsFunc(p.limits, func(l ratelimit.Limit) bool { return l.Events == 0 })
	idle := time.Since(m.lastGreedyGrant)
	if !paused && max(idle, result.RetryAfter) > m.horizon {
		m.failf("a key that got nothing for %v must wait %v more, want at most %v for each", idle, result.RetryAfter, m.horizon)
	}
}

func (m *limitModel) takeGreedily(limiter ratelimit.Decider, n int64) ratelimit.Result {
	result := must(limiter.Decide(ctx, "greedy", n))
	if !result.Allowed {
		return result
	}
	// Exception (ratelimit.Quotas): a change of period can discard usage, even long afterward.
	if m.usedQuotaPeriods() > 1 && time.Since(m.lastGreedyGrant) > 0 {
		m.greedy.grants = nil
	}
	m.lastGreedyGrant = time.Now()
	m.greedy.record(n)
	return result
}

// usedQuotaPeriods returns the number of different calendar periods that deploys have enforced.
func (m *limitModel) usedQuotaPeriods() int {
	quotas := slices.DeleteFunc(slices.Clone(m.deployed), func(c config) bool { return c.value("constructor") != "NewQuotas" })
	return len(quotas.distinct("quota"))
}

func (m *limitModel) useModestKey(limiter ratelimit.Decider) {
	n := m.modestBalance()
	if n <= 0 {
		return
	}
	if result := must(limiter.Decide(ctx, "modest", n)); !result.Allowed {
		m.failf("a key that stayed within every limit for %v was denied %d events: %+v", m.horizon, n, result)
	}
	m.modestGrants = append(m.modestGrants, grant{at: time.Now(), n: n})
}

// modestBalance returns how many more events the modest key can take, without using more than the
// smallest limit so far within the horizon.
func (m *limitModel) modestBalance() int64 {
	balance := int64(maxCost)
	for _, p := range m.greedy.policies {
		for _, limit := range p.limits {
			balance = min(balance, limit.Events, limit.Burst)
		}
	}
	// Exception (redislimit.WithLease): unspent leases can cause rejections below the limit.
	for _, p := range m.greedy.policies {
		balance -= p.lease
	}
	m.modestGrants = slices.DeleteFunc(m.modestGrants, func(g grant) bool { return time.Since(g.at) > m.horizon })
	for _, g := range m.modestGrants {
		balance -= g.n
	}
	return balance
}

// renewUsage lets the limiter treat both keys' past events as if they had just happened.
func (m *limitModel) renewUsage() {
	m.lastGreedyGrant = time.Now()
	for i := range m.modestGrants {
		m.modestGrants[i].at = time.Now()
	}
}
