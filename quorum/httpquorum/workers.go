package httpquorum

import (
	"context"
	"sync"
	"sync/atomic"

	"github.com/distkit/distkit/internal/errlog"
)

// maxCalls is the number of concurrent store calls for one batch of rows, on its source or its destination.
const maxCalls = 8

// each calls f(0), f(1) and so on up to f(n-1), on maxCalls goroutines, and returns the results of the calls that it made.
// A goroutine stops once ctx is done, or at its first error, so that a busy or broken store gets few calls.
func (r *replica) each(ctx context.Context, n int, f func(i int) error) []error {
	results := make([]error, n)
	var taken atomic.Int64
	take := func() int { return int(taken.Add(1)) - 1 }
	var workers sync.WaitGroup
	for range min(maxCalls, n) {
		workers.Go(func() {
			for i := take(); i < n; i = take() {
				results[i] = r.guard(func() error { return f(i) })
				if results[i] != nil || ctx.Err() != nil {
					return
				}
			}
		})
	}
	workers.Wait()
	return results[:min(int(taken.Load()), n)]
}

// guard converts a panic in f to an error. A row that causes one would otherwise crash the node at every start.
func (r *replica) guard(f func() error) (err error) {
	defer func() {
		if v := recover(); v != nil {
			err = errlog.Text("panic")
			errlog.Print(r.source, "repair panicked", errlog.Recovered(v))
		}
	}()
	return f()
}
