package testkit

import (
	"bytes"
	"runtime"
	"runtime/debug"
	"sync"
	"testing"
	"time"
	"unsafe"
	"weak"
)

// BusyTimers keeps thousands of unrelated timers pending until the test ends, as in a server with many
// connections. The runtime then postpones removing stopped timers.
//
// Each processor has its own timers, so it also sets GOMAXPROCS to 1. The test must not be parallel.
func BusyTimers(t testing.TB) {
	procs := runtime.GOMAXPROCS(1)
	t.Cleanup(func() { runtime.GOMAXPROCS(procs) })
	for range 4000 {
		timer := time.AfterFunc(time.Hour, func() {})
		t.Cleanup(func() { timer.Stop() })
	}

	// The runtime does remove a stopped timer that is next in line, so keep another ahead of it.
	ticker := time.NewTicker(5 * time.Millisecond)
	var ticking sync.WaitGroup
	t.Cleanup(ticking.Wait)
	ticking.Go(func() {
		defer ticker.Stop()
		for t.Context().Err() == nil {
			<-ticker.C
		}
	})
}

// Values allocates byte slices and tracks which are still reachable. It is safe for concurrent use.
type Values struct {
	mu      sync.Mutex
	tracked []weak.Pointer[byte]
}

// New returns a new tracked slice.
func (v *Values) New() []byte {
	b := make([]byte, 1024)
	v.Track(b)
	return b
}

// NewString returns a new string whose bytes are tracked.
func (v *Values) NewString() string {
	b := v.New()
	return unsafe.String(&b[0], len(b))
}

// Track tracks a slice, which must not be empty.
func (v *Values) Track(b []byte) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.tracked = append(v.tracked, weak.Make(&b[0]))
}

// Reachable returns the number of slices that survive one garbage collection, which starts once all
// other goroutines have exited or blocked. Call it after [BusyTimers].
//
// It does not retry, because that would hide a value that a sync.Pool or a short timer retains.
func (v *Values) Reachable() (n int) {
	waitUntilIdle()
	runtime.GC()
	v.mu.Lock()
	defer v.mu.Unlock()
	for _, p := range v.tracked {
		if p.Value() != nil {
			n++
		}
	}
	return n
}

// waitUntilIdle yields until no other goroutine can run. GOMAXPROCS must be 1, so that none is
// running while the caller inspects them.
func waitUntilIdle() {
	// Finish any collection in progress, because a goroutine that waits for it appears blocked.
	percent := debug.SetGCPercent(-1)
	defer debug.SetGCPercent(percent)

	stacks := make([]byte, 64<<10)
	for start := time.Now(); time.Since(start) < time.Minute; {
		runtime.Gosched()
		const all = true
		n := runtime.Stack(stacks, all) // runtime/metrics gives only approximate counts
		if n == len(stacks) {
			stacks = make([]byte, 2*n)
		} else if !bytes.Contains(stacks[:n], []byte(" [runnable")) {
			return
		}
	}
	panic("testkit: other goroutines are still running after a minute")
}
