package cache

import (
	"runtime"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

// Resize locks each shard to wait for claims that are based on the old limit, so a write must claim
// free quota before it unlocks its shard. A later claim could leave the cache above its capacity.
func TestQuotaIsClaimedBeforeUnlock(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	sc := newSharded[int, int](100, LRU, 2)
	s := &sc.shards[0]

	s.mu.Lock()
	claimed := make(chan uint64, 1)
	go func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		claimed <- sc.quota.used.Load()
	}()

	// Starve the goroutine, so that the next Unlock hands it both the mutex and the only processor.
	runtime.Gosched()
	time.Sleep(2 * time.Millisecond)
	s.mu.Unlock()
	s.mu.Lock()
	runtime.Gosched()
	if len(claimed) > 0 {
		t.Skip("the goroutine got the lock early, because this one was preempted")
	}

	sc.evictAcrossShards(s, new(writeOp[int]), 60)
	s.mu.Unlock()
	assert.EqualValues(t, 60, <-claimed)
}
