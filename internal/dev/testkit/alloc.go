package testkit

import (
	"runtime"
	"testing"

	"github.com/distkit/distkit/internal/invariants"
)

// Slow reports whether tests should run fewer iterations. It is true with -short, and with -race or
// -tags invariants, where code runs about ten times slower.
func Slow() bool { return invariants.Race || invariants.Enabled || testing.Short() }

// NoAllocs fails the test if f allocates. With -race or -tags invariants, which add their own
// allocations, it just calls f.
func NoAllocs(t testing.TB, what string, f func()) {
	t.Helper()
	if invariants.Race || invariants.Enabled {
		f()
		return
	}
	if n := testing.AllocsPerRun(100, f); n != 0 {
		t.Errorf("%s allocates %v times, want 0", what, n)
	}
}

// SkipIfShortOrInstrumented skips a test with -short, -race or -tags invariants. Use it for
// simulations, statistical tests and memory measurements whose code other tests cover in those modes.
func SkipIfShortOrInstrumented(t testing.TB) {
	t.Helper()
	if Slow() {
		t.Skip("skipped with -short, -race and -tags invariants")
	}
}

// NotUnderRace skips a test under -race. Use it when shorter tests already run the same code under the
// race detector. Unlike [SkipIfShortOrInstrumented], it does not skip with -tags invariants.
func NotUnderRace(t testing.TB) {
	t.Helper()
	if invariants.Race {
		t.Skip("skipped with -race, because shorter tests cover the same code")
	}
}

// AllocatedBytes returns the total heap bytes allocated while f runs, including memory that was
// freed or allocated by other goroutines.
func AllocatedBytes(f func()) uint64 {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	f()
	runtime.ReadMemStats(&after)
	return after.TotalAlloc - before.TotalAlloc
}

// LiveBytes returns the heap bytes retained by the value that build returns.
func LiveBytes(build func() any) uint64 {
	var before, after runtime.MemStats
	runtime.GC()
	runtime.GC()
	runtime.ReadMemStats(&before)
	v := build()
	runtime.GC()
	runtime.GC()
	runtime.ReadMemStats(&after)
	runtime.KeepAlive(v)
	if after.HeapAlloc < before.HeapAlloc {
		return 0
	}
	return after.HeapAlloc - before.HeapAlloc
}

// WithoutNewThreads repeats a memory measurement until it completes without the runtime starting an
// OS thread. That can happen at any time and allocates 5 kB of heap, so use this if a few threads
// would exceed a test's limit. The loop terminates because the runtime reuses its threads.
//
// Like [testing.AllocsPerRun], it sets GOMAXPROCS to 1 in the meantime. With more processors, each
// garbage collection can add to the runtime's per-processor caches, which are on the heap too.
func WithoutNewThreads(measure func() uint64) uint64 {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	for {
		before, _ := runtime.ThreadCreateProfile(nil)
		bytes := measure()
		if after, _ := runtime.ThreadCreateProfile(nil); after == before {
			return bytes
		}
	}
}
