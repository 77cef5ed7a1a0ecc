package compat

import (
	"context"
	"slices"
	"time"

	"github.com/distkit/distkit/ratelimit"
)

func ratelimitSubjects() []subject {
	// These limits make the token interval a power of two in nanoseconds, which avoids rounding.
	// Rounded results would depend on the process start time.
	minute, burst, hours := ratelimit.Limit{Events: 16, Period: 1 << 36}, ratelimit.Limit{Events: 4, Period: 1 << 36, Burst: 8}, ratelimit.Limit{Events: 4, Period: 1 << 43}
	withSecret := ratelimit.WithSecret(secret)
	var list []subject
	for name, algorithm := range map[string]ratelimit.Algorithm{
		"token-bucket": ratelimit.TokenBucket, "fixed-window": ratelimit.FixedWindow, "sliding-window": ratelimit.SlidingWindow,
	} {
		one := func() *ratelimit.Keyed {
			return must(ratelimit.NewKeyed(minute, withSecret, ratelimit.WithAlgorithm(algorithm)))
		}
		several := func() *ratelimit.Keyed {
			limits := []ratelimit.Limit{{Events: 4, Period: 1 << 30}, minute, {Events: 32, Period: 1 << 43}}
			return must(ratelimit.NewKeyedMulti(limits, withSecret, ratelimit.WithAlgorithm(algorithm)))
		}
		list = append(list, encodings(
			value("ratelimit/"+name, func() *ratelimit.Keyed { return withUsage(one()) }, one, queryLimited),
			value("ratelimit/"+name+"-several-limits", func() *ratelimit.Keyed { return withUsage(several()) }, several, queryLimited),
		)...)
	}
	keyed := func(limit ratelimit.Limit) func() *ratelimit.Keyed {
		return func() *ratelimit.Keyed { return must(ratelimit.NewKeyed(limit, withSecret)) }
	}
	queryLimit := func(out *queryResults, l ratelimit.Limit) { out.add("limit", l, l.Events, l.Period, l.Burst) }
	list = slices.Concat(list, []subject{overdrawn()},
		marshalSubjects("ratelimit/limit-paused", ratelimit.Paused, queryLimit),
		marshalSubjects("ratelimit/limit-fraction", ratelimit.Per(2.5, time.Second), queryLimit),
	)
	return slices.Concat(list, encodings(
		value("ratelimit/empty", keyed(hours), keyed(hours), queryLimited),
		value("ratelimit/burst", func() *ratelimit.Keyed { return withUsage(keyed(burst)()) }, keyed(burst), queryLimited),
		value("ratelimit/into-another-limit", func() *ratelimit.Keyed { return withUsage(keyed(minute)()) }, keyed(hours), queryLimited),
	), marshalSubjects("ratelimit/limit", ratelimit.PerSecond(100).WithBurst(20), func(out *queryResults, l ratelimit.Limit) {
		out.add("limit", l.Events, l.Period, l.Burst)
	}))
}

// withUsage takes i tokens from the i-th key, pausing for one second after each key.
func withUsage(k *ratelimit.Keyed) *ratelimit.Keyed {
	for i := range 8 {
		k.TakeString(key(i), int64(i))
		time.Sleep(time.Second)
	}
	return k
}

func queryLimited(out *queryResults, k *ratelimit.Keyed) {
	query := func(label string, r ratelimit.Result) {
		out.add(time.Since(start).String()+" later, "+label, r.Allowed, r.Index, r.Limit, r.Remaining, r.RetryAfter, r.ResetAfter)
	}
	for h, r := range k.Debtors() {
		out.add("hash", h)
		query("debtor", r)
	}
	for _, wait := range []time.Duration{0, time.Second, time.Minute, time.Hour} {
		time.Sleep(wait)
		for i := range 8 {
			query(key(i), k.TakeString(key(i), 2))
		}
	}
}

// overdrawn returns the subject for a limiter with keys that were charged beyond their limit.
func overdrawn() subject {
	empty := func() *ratelimit.Keyed {
		return must(ratelimit.NewKeyed(ratelimit.Limit{Events: 16, Period: 1 << 36}, ratelimit.WithSecret(secret)))
	}
	charged := func() *ratelimit.Keyed {
		k := empty()
		for i := range 8 {
			must(0, k.Charge(context.Background(), key(i), int64(6*i)))
		}
		return k
	}
	return value("ratelimit/overdrawn", charged, empty, queryLimited).encoded()
}
