package redislimit

// This file is a model of a key's token buckets. It takes requests instead of script arguments, and
// has no fast path. bucket.lua must produce exactly its replies, values and TTLs.

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
)

// refLimit is a limit as it is stored.
type refLimit struct{ period, burst, fill int64 }

func (l refLimit) outpaces(other refLimit) bool {
	return float64(l.burst)*float64(other.fill) > float64(other.burst)*float64(l.fill+1)
}

func (l refLimit) maxDebt() int64 { return l.fill + max(l.fill, maxOverdraft) }

// costOf returns the debt that n events add.
func (l refLimit) costOf(n int64) float64 { return float64(l.fill) * (float64(n) / float64(l.burst)) }

// nonzero returns l with a fill time that can be a divisor.
func (l refLimit) nonzero() refLimit { return refLimit{l.period, l.burst, max(1, l.fill)} }

// leaving adds enough whole events to used that at most remaining are left.
func (l refLimit) leaving(used, remaining float64) float64 {
	return used + max(0, wholeEvents(float64(l.burst)-used)-max(0, wholeEvents(remaining)))
}

func wholeEvents(events float64) float64 { return math.Floor(events + 1e-4) }

type refRole int

const (
	refInForce refRole = iota
	refParked
	refReplaced
)

type refDebt struct {
	refLimit
	span
	role refRole

	used, overdraft float64 // in events; set by changeLimits
}

// refAccount is a stored value, with its debts relative to now.
type refAccount struct {
	now       int64
	isPlan    bool
	debts     []*refDebt // in force
	history   []*refDebt // newest first
	overdrawn bool
	dirty     bool
}

func refLimitsOf(rates []rate) (limits []refLimit) {
	for _, r := range rates {
		limits = append(limits, refLimit{r.limit.Period.Microseconds(), r.limit.Burst, r.fill.whole})
	}
	return limits
}

func refNumbers(text string) (numbers []int64) {
	for word := range strings.FieldsSeq(text) {
		n, _ := strconv.ParseInt(word, 10, 64)
		numbers = append(numbers, n)
	}
	return numbers
}

// parse reads a value in the format of docs/formats.md. limits applies if the value has none.
func (a *refAccount) parse(value string, limits []refLimit) {
	times, rest, hasLimits := strings.Cut(value, ";")
	limitsText, history, _ := strings.Cut(rest, ";")
	if hasLimits {
		limits = nil
		for n := range slices.Chunk(refNumbers(limitsText), 3) {
			limits = append(limits, refLimit{n[0], n[1], n[2]})
		}
	}
	asOf := a.now
	history, writtenAt, overdrawn := strings.Cut(history, "o")
	if a.overdrawn = overdrawn; overdrawn && refNumbers(writtenAt)[0] > a.now+clockJumpTolerance {
		asOf, a.dirty = refNumbers(writtenAt)[0], true
	}

	active := false
	var spans []span
	for n := range slices.Chunk(refNumbers(times), 2) {
		spans = append(spans, span{whole: n[0] - asOf, part: append(n, 0)[1]})
		active = active || n[0] > asOf
	}
	for i, limit := range limits {
		a.debts = append(a.debts, &refDebt{refLimit: limit})
		if i < len(spans) {
			a.debts[i].span = spans[i]
		}
	}
	for words := range slices.Chunk(strings.Fields(history), 4) {
		text, replaced := strings.CutPrefix(strings.Join(words, " "), "r")
		n := refNumbers(text)
		d := &refDebt{refLimit: refLimit{n[1], n[2], n[3]}.nonzero(), whole: n[0] - asOf, role: refParked}
		if replaced {
			d.role = refReplaced
		}
		if a.isPlan || !replaced {
			a.history = append(a.history, d)
			active = active || d.whole > 0
		}
	}
	a.prune(active)
}

// prune drops the repaid history, except for the parked limits of an active plan.
func (a *refAccount) prune(active bool) {
	a.history = slices.DeleteFunc(a.history, func(d *refDebt) bool {
		return d.whole <= 0 && !(active && a.isPlan && d.role == refParked)
	})
}

// changeLimits follows the steps in ratelimit/internal/rule/limit_history.go.
func (a *refAccount) changeLimits(limits []refLimit) {
	old := slices.Concat(a.debts, a.history)
	for _, d := range old {
		d.refLimit = d.nonzero()
		d.used = float64(d.burst) * min(1, float64(max(0, d.whole))/float64(d.fill))
		if a.overdrawn {
			d.overdraft = float64(d.burst) * (float64(max(0, d.whole-d.fill)) / float64(d.fill))
		}
	}
	var sole *refDebt
	if a.isPlan && len(a.debts) == 1 && len(limits) == 1 {
		sole = a.debts[0]
	}

	var debts, matched []*refDebt
	for _, limit := range limits {
		i := slices.IndexFunc(old, func(d *refDebt) bool { return d.role != refReplaced && d.refLimit == limit })
		if i < 0 {
			i = slices.IndexFunc(old, func(d *refDebt) bool {
				live := d.role == refInForce || d.role == refParked && d.whole > 0
				return live && d.period == limit.period && !slices.Contains(matched, d)
			})
		}
		from := sole
		if i >= 0 {
			from = old[i]
		}
		matched = append(matched, from)
		debts = append(debts, &refDebt{refLimit: limit, span: a.inherit(limit, from)})
	}

	a.history = nil
	for _, d := range old {
		if slices.Contains(limits, d.refLimit) {
			continue
		}
		if d.role == refInForce {
			d.role = refParked
			covers := func(l refLimit) bool {
				return (d == sole || l.period == d.period) && l.burst >= d.burst && !d.outpaces(l)
			}
			if a.isPlan && slices.ContainsFunc(limits, covers) {
				d.role = refReplaced
			}
		}
		a.history = append(a.history, d)
	}
	a.prune(slices.ContainsFunc(old, func(d *refDebt) bool { return d.whole > 0 }))
	for _, d := range a.history {
		if d.part > 0 && !a.isPlan {
			d.whole++
		}
		d.whole = min(d.whole, a.capOf(d.refLimit))
	}
	for len(a.history) > 8 {
		drop := len(a.history) - 1
		for i, d := range slices.Backward(a.history) {
			if a.isPlan && d.used < a.history[drop].used {
				drop = i
			}
		}
		a.history = slices.Delete(a.history, drop, drop+1)
	}
	a.debts, a.dirty = debts, true
}

func (a *refAccount) capOf(l refLimit) int64 {
	if a.overdrawn {
		return l.maxDebt()
	}
	return l.fill
}

// inherit returns the debt with which limit starts. from is its predecessor, or nil.
func (a *refAccount) inherit(limit refLimit, from *refDebt) span {
	burst := float64(limit.burst)
	keepingRemainder := func(d *refDebt, owed float64) float64 { return max(0, owed-float64(max(0, d.burst-limit.burst))) }
	used, sources := 0.0, a.debts
	switch {
	case from != nil && from.refLimit == limit:
		return from.span
	case from != nil:
		used, sources = keepingRemainder(from, from.used+from.overdraft), []*refDebt{from}
	default:
		for _, d := range slices.Concat(a.debts, a.history) {
			if d.role != refReplaced && !limit.outpaces(d.refLimit) {
				used = max(used, d.used)
			} else if d.role == refInForce {
				used = max(used, keepingRemainder(d, d.used))
			}
		}
		if a.isPlan {
			used = limit.leaving(0, burst-used)
		}
	}

	if a.isPlan {
		had := math.Inf(1)
		for _, d := range sources {
			had = min(had, wholeEvents(float64(d.burst)-d.used))
		}
		history := a.history
		if from != nil && from.role == refParked {
			history = slices.Concat(a.debts, history)
		}
		for _, d := range history {
			if d.overdraft > 0 && d.refLimit == limit {
				used = max(used, d.used+d.overdraft)
			}
			remaining := float64(max(limit.burst, d.burst)) - d.used
			if d.period != limit.period && limit.outpaces(d.refLimit) {
				remaining = max(remaining, had)
			}
			used = limit.leaving(used, remaining)
		}
	}
	maxBursts := 1.0
	if from != nil && from.overdraft > 0 || a.isPlan && used > burst {
		maxBursts += max(1, float64(maxOverdraft)/float64(limit.nonzero().fill))
	}
	return span{whole: int64(math.Ceil(float64(limit.fill) * min(maxBursts, used/burst) * (1 - 1e-9)))}
}

func (a *refAccount) chargeParked(n int64, mayOverdraw bool) {
	for _, d := range a.history {
		most := d.fill
		if mayOverdraw {
			most = d.maxDebt()
		}
		if d.role == refParked && (mayOverdraw || !a.overdrawn || d.whole <= d.fill) {
			d.whole = int64(min(float64(max(0, d.whole))+math.Floor(d.costOf(n)), float64(most)))
		}
	}
}

// apply executes o, and reports whether it changed the debts.
func (a *refAccount) apply(o *op) (changed bool) {
	rates := o.rules.rates
	for _, n := range o.events {
		n = min(n, maxSpan)
		allowed, overdraws := true, false
		after := make([]span, len(rates))
		for i := range rates {
			r := &rates[i]
			switch o.kind {
			case force:
				after[i] = r.force(a.debts[i].span, n)
				overdraws = overdraws || after[i].whole > r.fill.whole
			case refund:
				cost := r.cappedCost(n)
				after[i] = r.add(span{whole: a.debts[i].whole - cost.whole - 1, part: a.debts[i].part}, span{part: r.unit - cost.part})
				if after[i].whole < 0 {
					after[i] = span{}
				}
			default:
				after[i] = r.add(a.debts[i].span, r.cost(n))
				allowed = allowed && (after[i].whole < r.fill.whole || after[i].whole == r.fill.whole && after[i].part <= r.fill.part)
			}
		}
		if !allowed && o.firstRequired && !changed {
			break
		}
		if !allowed {
			continue
		}
		changed = true
		for i, d := range a.debts {
			d.span = after[i]
		}
		a.overdrawn = a.overdrawn || o.kind == force
		if o.kind != refund {
			a.chargeParked(n, overdraws && a.isPlan)
			continue
		}
		for _, d := range a.history {
			if d.role == refParked {
				d.whole = int64(max(0, float64(d.whole)-math.Ceil(d.costOf(n))))
			}
		}
	}
	return changed
}

// format returns the value to store, and its TTL in milliseconds.
func (a *refAccount) format(rates []rate) (value string, ttl int64) {
	a.prune(true)
	var times, history []string
	for _, d := range a.debts {
		times = append(times, fmt.Sprint(a.now+d.whole))
		if len(rates) > 1 || rates[0].unit > 1 {
			times = append(times, fmt.Sprint(d.part))
		}
	}
	for _, d := range a.history {
		marker := map[refRole]string{refReplaced: "r"}[d.role]
		history = append(history, marker+fmt.Sprint(max(0, a.now+d.whole), d.period, d.burst, d.fill))
	}
	longest, exceedsFill := int64(0), false
	for _, d := range slices.Concat(a.debts, a.history) {
		longest, exceedsFill = max(longest, d.whole), exceedsFill || d.whole > d.fill
	}
	if a.overdrawn && exceedsFill {
		history = append(history, fmt.Sprint("o", a.now))
	}
	return strings.Join(times, " ") + formatLimits(rates) + strings.Join(history, " "), longest/1000 + 2
}

// referenceOutcome returns what replay.lua must report for c on a key that holds value.
func referenceOutcome(value string, c replayCall) string {
	rates := c.op.rules.rates
	limits := refLimitsOf(rates)
	a := refAccount{now: c.now, isPlan: c.isPlan}
	if value == "" {
		a.parse(value, limits)
	} else {
		a.parse(value, refLimitsOf(c.initial))
	}
	if !slices.EqualFunc(a.debts, limits, func(d *refDebt, l refLimit) bool { return d.refLimit == l }) {
		a.changeLimits(limits)
	}

	var reply []string
	for i, d := range a.debts {
		switch most := a.capOf(d.refLimit); {
		case d.whole > most+clockJumpTolerance:
			d.span, a.dirty = span{whole: most, part: rates[i].fill.part}, true
		case d.whole < 0:
			d.span = span{}
		}
		d.part = min(d.part, rates[i].unit-1)
		reply = append(reply, fmt.Sprint(d.whole, d.part))
	}
	outcome := "reply=" + strings.Join(reply, " ")
	if changed := a.apply(c.op); a.dirty || changed && (c.op.kind != refund || value != "") {
		value, ttl := a.format(rates)
		outcome += fmt.Sprintf(",value=%s,ttl=%d", value, ttl)
	}
	return strings.ReplaceAll(outcome, " ", "_")
}
