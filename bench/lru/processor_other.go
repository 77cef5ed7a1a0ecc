//go:build !unix

package lru

import "time"

// processorTime returns the duration of f, because this system has no getrusage.
func processorTime(f func()) time.Duration {
	start := time.Now()
	f()
	return time.Since(start)
}
