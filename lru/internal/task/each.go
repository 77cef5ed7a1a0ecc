package task

import (
	"sync"
	"sync/atomic"
)

// MaxLoads limits the concurrent Load calls for one batch of keys.
const MaxLoads = 16

// Each calls f for each item, on up to MaxLoads goroutines, and waits for them. It forwards a panic or
// runtime.Goexit to its caller as a *Panic, which a [Task] unwraps.
func Each[T any](items []T, f func(T)) {
	var (
		panicked atomic.Pointer[Panic]
		next     atomic.Int64
		workers  sync.WaitGroup
	)
	work := func() {
		for i := next.Add(1) - 1; i < int64(len(items)); i = next.Add(1) - 1 {
			f(items[i])
		}
	}
	for range min(len(items), MaxLoads) {
		workers.Go(func() { Catch(work, panicked.Store) })
	}
	workers.Wait()
	if p := panicked.Load(); p != nil {
		panic(p)
	}
}
