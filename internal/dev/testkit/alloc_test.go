package testkit

import (
	"runtime"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
)

// startThread forces the runtime to start a new OS thread, by locking more threads than currently
// exist.
func startThread() {
	threads, _ := runtime.ThreadCreateProfile(nil)
	var locked, ended sync.WaitGroup
	locked.Add(threads + 1)
	for range threads + 1 {
		ended.Go(func() {
			runtime.LockOSThread()
			defer runtime.UnlockOSThread()
			locked.Done()
			locked.Wait()
		})
	}
	ended.Wait()
}

func TestWithoutNewThreadsRetries(t *testing.T) {
	var once sync.Once
	used := WithoutNewThreads(func() uint64 { return AllocatedBytes(func() { once.Do(startThread) }) })
	assert.Less(t, used, uint64(4<<10))
}
