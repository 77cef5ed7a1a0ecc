package lru

import (
	"fmt"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/lru"
)

// stamped is a self-checking value in which every word holds the key and the write's sequence
// number. It is large so that readers spend most of their time copying it.
type stamped [48]struct{ key, write uint32 }

func stamp(key, write uint32) (v stamped) {
	for i := range v {
		v[i].key, v[i].write = key, write
	}
	return v
}

// A lock-free Get copies an entry word by word, and relies on the group's version number to detect
// a concurrent write. The race detector cannot catch a missing version check, because each word is
// accessed atomically.
func TestReadsAreNeverTorn(t *testing.T) {
	testkit.NotUnderRace(t)
	// Use extra threads so that the OS preempts readers even on a single-core machine.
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
								t.Errorf("torn read of key %d: first word is %v, last word is %v", key, v[0], v[len(v)-1])
								return
							}
						}
					})
				}
				for write := range testkit.Size[uint32](t, 10_000, 30_000) {
					c.Set(write%keys, stamp(write%keys, write))
				}
				done.Store(true)
				readers.Wait()
			})
		}
	}
}
