package lru_test

import (
	"math/rand/v2"
	"runtime"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/distkit/distkit/lru"
	"github.com/stretchr/testify/assert"
)

// The reference counting Example must close every connection exactly once, and never while it is in
// use, whether it is evicted, expired, deleted, replaced, stored again or too heavy.
func TestReferenceCounting(t *testing.T) {
	weights := map[string]uint32{"0": 100}
	ttls := map[string]time.Duration{"1": -1, "2": time.Microsecond}
	conns := must(lru.NewConcurrent[string, *sharedConn](4,
		lru.WithOnEvict(releaseEvicted),
		lru.WithWeigher(func(host string, _ *sharedConn) uint32 { return max(1, weights[host]) }),
		lru.WithExpiry(func(host string, _ *sharedConn) time.Duration { return ttls[host] })))

	var dials, closes atomic.Int64
	var closed sync.Map
	dial := func(string) (*sharedConn, error) {
		runtime.Gosched() // let another miss overlap
		dials.Add(1)
		c := new(sharedConn)
		c.close = func() {
			closes.Add(1)
			_, twice := closed.Swap(c, true)
			assert.False(t, twice, "closed twice")
		}
		return c, nil
	}

	var users sync.WaitGroup
	for seed := range uint64(8) {
		users.Go(func() {
			rnd := rand.New(rand.NewPCG(seed, 0))
			for range 2000 {
				host := strconv.Itoa(rnd.IntN(10))
				c := must(acquireConn(conns, host, dial))
				switch rnd.IntN(5) {
				case 0:
					storeConn(conns, host, c)
				case 1:
					conns.Delete(host)
				}
				runtime.Gosched()
				_, early := closed.Load(c)
				assert.False(t, early, "closed while in use")
				c.release()
			}
		})
	}
	users.Wait()
	conns.Clear()
	assert.Equal(t, dials.Load(), closes.Load())
}
