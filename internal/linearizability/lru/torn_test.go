package lru

import (
	"fmt"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/distkit/distkit/internal/testkit"
	"github.com/distkit/distkit/lru"
)

// stamped is a value that checks itself: every word has the key and the number of the write.
// It is long, so that a reader spends most of its time in the middle of a copy.
type stamped [48]struct{ key, write uint32 }

func stamp(key, write uint32) (v stamped) {
	for i := range v {
		v[i].key, v[i].write = key, write
	}
	return v
}

// A Get without a lock copies an entry word by word while a writer may change it, and only the
// version of the entry's group tells it so. The race detector cannot see a missing check of that
// version, because every word is atomic.
func TestReadsAreNeverTorn(t *testing.T) {
	testkit.NotUnderRace(t)
	// With more threads than cores, the system also interrupts readers on a machine with one core.
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(4))
	const capacity = 2
	for change, keys := range map[string]uint32{"replaced": capacity, "evicted": 2 * capacity} {
		for _, policy := range []lru.Policy{lru.SIEVE, lru.S3FIFO, lru.Adaptive} {
			t.Run(fmt.Sprint(change, "/", policy), func(t *testing.T) {
				c := must(lru.NewConcurrent[uint32, stamped](capacity, lru.WithPolicy(policy)))
				var (
					readers sync.WaitGroup
					done    atomic.Bool
				)
				for range 3 {
					readers.Go(func() {
						for key := uint32(0); !done.Load(); key = (key + 1) % keys {
							if v, ok := c.Get(key); ok && (v[0].key != key || v[0] != v[len(v)-1]) {
								t.Errorf("key %d has a value that begins with %v and ends with %v", key, v[0], v[len(v)-1])
								return
							}
						}
					})
				}
				for write := range uint32(30_000) {
					c.Set(write%keys, stamp(write%keys, write))
				}
				done.Store(true)
				readers.Wait()
			})
		}
	}
}
