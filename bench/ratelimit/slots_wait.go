package ratelimit

import (
	"context"
	"runtime"

	"github.com/distkit/distkit/bench/bar"
	"github.com/distkit/distkit/ratelimit"
	"golang.org/x/sync/semaphore"
)

// A waiter waits for one of key's slots, and holds it while it calls work.
type waiter func(ctx context.Context, key string, work func())

func newSlotsWaiter() waiter {
	slots := bar.Must(ratelimit.NewSlots(func(context.Context, string) (int, error) { return slotsPerKey, nil }))
	return func(ctx context.Context, key string, work func()) {
		release, err := slots.Wait(ctx, key)
		bar.Check(err)
		work()
		release()
	}
}

func newSemaphoreWaiter() waiter {
	m := semaphores{all: map[string]*semaphore.Weighted{}}
	return func(ctx context.Context, key string, work func()) {
		s := m.get(key)
		bar.Check(s.Acquire(ctx, 1))
		work()
		s.Release(1)
	}
}

// waitRow compares the waiters on one job. The context can be canceled, like a request's.
func waitRow(name string, goroutines int, job func(context.Context, waiter) bar.Op) bar.Row {
	setup := func(newWaiter func() waiter) bar.Setup {
		return func() bar.Op {
			ctx, cancel := context.WithCancel(context.Background())
			bar.Defer(cancel)
			return job(ctx, newWaiter())
		}
	}
	return bar.Row{Name: name, Goroutines: goroutines, Ours: setup(newSlotsWaiter), Peers: bar.Peers{
		"baseline (map of semaphore.Weighted)": setup(newSemaphoreWaiter),
	}}
}

func uncontendedWait(name string) bar.Row {
	return waitRow(name, 1, func(ctx context.Context, wait waiter) bar.Op {
		return existingKeysOp(func(key string) bool {
			wait(ctx, key, func() {})
			return true
		})
	})
}

// contendedWait yields while it holds a slot. Otherwise, no call would wait on a machine that has
// fewer cores than the key has slots.
func contendedWait(name string) bar.Row {
	row := waitRow(name, 64, func(ctx context.Context, wait waiter) bar.Op {
		return func(int) uint64 {
			wait(ctx, "customer", runtime.Gosched)
			return 1
		}
	})
	row.Note = "distkit also frees idle keys and rechecks slot counts"
	return row
}
