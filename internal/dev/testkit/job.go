package testkit

import (
	"sync"
	"sync/atomic"
	"time"
)

// RunJob processes items 0 through items-1 on a pool of workers, like a batch job that does not
// requeue its failures. It returns the number of items that failed and the completion time.
func RunJob(items, workers int, process func(item int) error) (failed int, took time.Duration) {
	start := time.Now()
	var taken, failures atomic.Int64
	var pool sync.WaitGroup
	for range workers {
		pool.Go(func() {
			for {
				item := int(taken.Add(1)) - 1
				if item >= items {
					return
				}
				if process(item) != nil {
					failures.Add(1)
				}
			}
		})
	}
	pool.Wait()
	return int(failures.Load()), time.Since(start)
}
