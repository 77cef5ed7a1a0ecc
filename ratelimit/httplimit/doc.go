// Package httplimit is rate-limiting middleware for net/http, chi, echo, gin and fiber, and an HTTP
// client transport that obeys Retry-After with backoff and jitter.
//
//	keyed, err := ratelimit.NewKeyed(ratelimit.PerMinute(600).WithBurst(60))
//	limit, err := httplimit.New(keyed)
//	http.ListenAndServe(addr, limit.Handler(mux))
//
// Most callers need [New], [WithKey], [Middleware.Handler] ([Middleware.Serve] with gin and fiber),
// [NewRules] for a limit on each route, and [NewTransport] for clients.
//
// A [Middleware] asks a [ratelimit.Decider] about every request: a [ratelimit.Keyed], a
// [ratelimit.Plans], or a limiter of package redislimit. It sets the IETF headers RateLimit and
// RateLimit-Policy, and refuses with a body of type application/problem+json. A request over the
// limit gets:
//
//	hard (default)       429 with Retry-After
//	WithSoft(extra)      passes and is marked while a second bucket has room, then 429
//	WithShadow()         passes and is marked; nothing is refused, even without a key or a store
//	WithDelay(max)       waits up to max; 503 if 1,000 requests wait already
//	WithConcurrency(n)   503 with Retry-After while n requests are in progress
//	WithSlots(slots)     429 with Retry-After while the key has all its slots in use
//	a calendar quota     429 with X-Should-Retry: false; with Retry-After while the key has slots in use
//	no wait would help   429 with X-Should-Retry: false
//	the store is down    503 with Retry-After; with WithFailOpen it passes
//	an invalid limit     503 with Retry-After, also with WithFailOpen
//
// For a marked request, [FromContext] and [WithObserver] return a Result with Allowed false, and
// the header RateLimit contains r=0. A handler that fails can call [Refund]. With [WithMeter], it
// reports a cost that is known only afterwards by [SetCost].
//
// Count accounts behind the code that authenticates, and addresses before it. [KeyByIP] and
// [KeyByClientIP] believe only trusted proxies, and count an IPv6 client by its /64. A request
// without a key gets 400 or the status of WithKeyStatus, even with WithFailOpen. No header contains
// a key, and refusals take a fixed amount of memory.
//
// If more clients of a key are refused than can pass at the next token, Retry-After spreads them over
// the next five seconds. Serve health checks outside the middleware, or a probe fails whenever the store
// does.
//
// A Middleware and a transport are safe for concurrent use.
// https://github.com/distkit/distkit/blob/main/docs/ratelimit/http.md has recipes, and
// https://github.com/distkit/distkit/blob/main/docs/formats.md describes the headers.
package httplimit
