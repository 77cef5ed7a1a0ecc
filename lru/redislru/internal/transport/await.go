package transport

import "context"

// Await runs f in a new goroutine and waits until it returns or ctx is done. The goroutine is
// needed because go-redis ignores the context during socket reads by default.
//
// f may still be running when Await returns an error, so the caller may read what f writes only on
// success.
func Await(ctx context.Context, f func(context.Context) error) error {
	done := make(chan error, 1)
	go func() { done <- f(ctx) }()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}
