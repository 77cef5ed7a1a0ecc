package waitline

import "context"

type fullRefundKey struct{}

// WithFullRefund returns a context for ratelimit.WaitEstimate whose settle function treats a cost of 0 like
// any other, and so refunds the whole estimate. llmlimit needs this for calls that never started.
func WithFullRefund(ctx context.Context) context.Context {
	return context.WithValue(ctx, fullRefundKey{}, true)
}

// AllowsFullRefund reports whether ctx is derived from [WithFullRefund].
func AllowsFullRefund(ctx context.Context) bool { return ctx.Value(fullRefundKey{}) != nil }
