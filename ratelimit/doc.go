// Package ratelimit limits rates, concurrency and calendar quotas, with token buckets (GCRA, the generic
// cell rate algorithm), fixed and sliding windows, a sliding log, and a leaky-bucket queue.
//
//	clients, err := ratelimit.NewKeyed(ratelimit.PerSecond(100).WithBurst(20))
//	...
//	if r := clients.TakeString(account, 1); !r.Allowed {
//		// refuse, and tell the client r.RetryAfter
//	}
//
// Most callers need [PerSecond], [New], [Limiter.Allow], [NewKeyed] and one of three calls for a key.
// [Keyed.AllowString] says yes or no, and [Keyed.TakeString] adds the figures for the client. [Keyed.Decide]
// does the same, and is the only one that the limiters in Redis have too.
//
//   - [Limiter]: one limit, as a token bucket, or with [WithAlgorithm] a fixed or sliding window
//   - [Keyed]: the same for each client, without cleanup
//   - [Multi]: several limits, charged all or none; [NewKeyedMulti] for each client
//   - [Plans]: a different limit for each customer
//   - [Quotas]: an amount for each calendar day or month
//   - [Slots]: a limit on the work that each client has in progress
//   - [SlidingLog]: at most n events in any period, exactly
//   - [Queue]: callers proceed in order, evenly spaced
//   - [Tiered]: a guaranteed share, and more if others use less
//
// An event is whatever you count, such as a request, a byte or a token of a language model. A [Limit] is a
// number of events in a period, as a ratio of integers. It has a text form for configuration files, such as
// 100/s;burst=20; see [ParseLimit]. The usage of a key is what it has consumed of its limit and
// not regained yet. A key with any usage is active.
//
// Keyed, Plans and Quotas are a [Decider], as are the limiters of package redislimit, which enforce one
// limit across many servers. Packages httplimit and grpclimit put any Decider in front of a
// service, and workers [Wait] for it. A [Refunder] gives back what a failed request took, and a
// [Charger] charges a cost that is known only afterwards.
//
// All types are safe for concurrent use. Costs may come from untrusted clients: a negative cost or
// one above the burst is refused, and no cost or time makes a sum overflow. Methods whose names end
// in At take the time as an argument. For a Limiter, a time before one that it has seen only makes
// the decision stricter.
//
// https://github.com/distkit/distkit/blob/main/docs/ratelimit.md has recipes, the accuracy of each
// algorithm, and what happens when things fail.
package ratelimit
