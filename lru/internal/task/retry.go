package task

import "time"

// KeyError is an error that no caller gets.
type KeyError[K comparable] struct {
	Key K
	Err error
}

// MaxBatch is the largest number of keys in one call of a store.
const MaxBatch = 256

const (
	firstBackOff = 100 * time.Millisecond

	// BackOffs is the number of different waits: none before the first failure, and BackOff(1) to
	// BackOff(10).
	BackOffs = 11
)

// BackOff returns how long to wait after n failures in a row: 100 ms and then
// twice as long each time, up to 51.2 s.
func BackOff(n int) time.Duration { return firstBackOff << (min(n, BackOffs-1) - 1) }
