// Package grpclimit has rate-limiting interceptors for gRPC servers and clients. They call a
// [ratelimit.Decider]: a [ratelimit.Keyed], a [ratelimit.Plans], or a limiter of package redislimit.
//
//	keyed, err := ratelimit.NewKeyed(ratelimit.PerMinute(600).WithBurst(60))
//	limit, err := grpclimit.New(keyed)
//	server := grpc.NewServer(limit.ServerOptions()...)
//
// Most callers need [New], [NewRules], [WithKey], [Interceptor.ServerOptions] and
// [Interceptor.DialOptions]. A client waits for its limit. A server ends a call as follows:
//
//	cause                         code                pushback
//	over the limit                ResourceExhausted   a time at which the call may pass; none in a lasting overload
//	the same, past the deadline   ResourceExhausted   do not retry
//	the cost can never pass       ResourceExhausted   do not retry
//	all slots are in use          ResourceExhausted   1 to 6 seconds
//	a calendar quota is used up   ResourceExhausted   do not retry; the details have a QuotaFailure
//	the store is down             Unavailable         1 to 5 seconds at random; none if the deadline is sooner
//	the limit is invalid          Unavailable         the same, also with WithFailOpen
//	no key, or no plan            see WithKeyCode     none
//	a negative cost               InvalidArgument     none
//
// The pushback is the trailer grpc-retry-pushback-ms, which a client with a retry policy obeys in place
// of its own backoff and jitter. So calls that are refused together are told the times of different
// tokens, up to five seconds after the first. If a retry is refused too, it gets up to eight seconds of
// jitter besides. While all those tokens are promised, a refusal has no pushback, so that a lasting
// overload does not hold calls open. The exception is a key that waits long for its next token, as under a
// limit below 12 a minute.
// The RetryInfo of the status is the earliest time, and a client that uses it should add its own jitter.
// For a quota that is used up, that is the end of its period.
//
// A client does not retry once it has received a header, so a refusal has only trailers. Put the limit
// before interceptors that call grpc.SetHeader.
//
// Health checks pass unless a rule names them. With [WithRefunds], a handler that fails can call
// [Refund]. [WithSlots] bounds the open streams of each key, and [WithMeter] charges a cost that is known
// only afterwards.
//
// https://github.com/distkit/distkit/blob/main/docs/ratelimit/grpc.md has recipes.
package grpclimit
