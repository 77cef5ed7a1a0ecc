// Package caller gives transports access to the original caller's context. A replica call's own
// context can outlive it, as it does for writes.
package caller

import "context"

// Key is the key of the caller's context among the values of a call's context.
type Key struct{}

// Context returns the context of the caller, which is ctx itself unless it has a value for Key.
func Context(ctx context.Context) context.Context {
	if c, ok := ctx.Value(Key{}).(context.Context); ok {
		return c
	}
	return ctx
}

// Detach is like context.WithoutCancel, but Context still finds the caller.
func Detach(ctx context.Context) context.Context {
	return context.WithValue(context.WithoutCancel(ctx), Key{}, Context(ctx))
}
