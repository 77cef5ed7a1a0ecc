// Package redislimit limits rates, concurrency and calendar quotas across servers that share Redis 5 or
// later, Valkey, or a cluster of them. Rates are token buckets (GCRA), or fixed or sliding windows.
//
//	client := redis.NewClient(&redis.Options{Addr: addr, ContextTimeoutEnabled: true, DialerRetries: 1, DisableIdentity: true})
//	limiter, err := redislimit.New(client, ratelimit.PerMinute(600).WithBurst(60), redislimit.WithPrefix("api:"))
//	...
//	r, err := limiter.Decide(ctx, account, 1)
//
// Most callers need [New], [NewPlans], [WithPrefix], [WithFallback] and [Limiter.Decide].
//
//   - [Limiter]: the same limits for every key
//   - [Plans]: a different limit for each customer
//   - [Quotas]: an amount for each calendar day or month
//   - [Slots]: a limit on the work that each key has in progress
//
// All of them work with packages httplimit and grpclimit. A decision takes at most
// one round trip, and concurrent decisions are pipelined. With [WithLease], a busy key is mostly
// decided in memory.
//
// Every decision returns within [WithTimeout], and each node has a circuit breaker. While the store
// is down, a request is:
//
//	fail closed (default)  refused, with a RetryAfter of 1 to 5 seconds at random
//	WithFailOpen()         allowed
//	WithFallback(share)    decided by a limiter in memory, with a share of the limit
//
// Decide then also returns an error that wraps [ErrUnavailable], unless [WithErrorHandler] gets it.
// Package httplimit applies the decisions of WithFailOpen and WithFallback, and answers 503 if the
// limiter fails closed.
//
// Set maxmemory-policy noeviction, because an evicted key has its whole limit again.
// https://github.com/distkit/distkit/blob/main/docs/ratelimit/redis.md has a checklist, the client's
// settings and the ACL. https://github.com/distkit/distkit/blob/main/docs/formats.md describes
// the state in Redis.
package redislimit
