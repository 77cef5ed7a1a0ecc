// Package testkit provides shared helpers for tests, benchmarks and cache simulators.
//
//   - [TestStored] and [FuzzStored] test serializable types.
//   - [TestCollection] tests mutable collections.
//   - [Stories] and [Golden] compare output with golden files.
//   - [Zipf] generates skewed workloads, and [Belady] computes their optimal cache hit count.
//   - [RateBounds] and [ChiSquare] check measured rates against theory.
//   - [NoAllocs], [AllocatedBytes] and [LiveBytes] measure memory use.
//   - [TestLargeInputs] checks what large, repetitive input costs a parser.
//   - [TestReusedBuffers] checks that a call does not retain its arguments.
//   - [Seeds], [Cases] and [Amount] support randomized tests.
//   - [Size] and [Long] choose between a test's default size and the full size that CI runs.
//
// # Fast tests
//
// Use virtual time (testing/synctest) for anything that depends on the clock, with internal/dev/memnet
// for HTTP. Goroutines that wake at the same instant run in any order, so call synctest.Wait before
// you check another goroutine's work.
//
// If a test needs more than about a second of CPU time, give it a smaller default size, as in
// Seeds(t, Size(t, 20, 200)). Fewer seeds or cases are safe, but if a statistical or measured bound
// depends on the size, derive the bound from it, or use one size. Prefer a smaller size to a skip. To
// leave a slow test out of -short, -race and -tags invariants, call [SkipIfShortOrInstrumented]. If it
// takes minutes, call exectest.SkipSlow, and give it a command in .ci/run that sets DISTKIT_SLOW_TESTS=1.
//
// Each new pair of key and value types in a cache test adds up to a few seconds of compilation. Unless
// the test depends on the types, use [int, int], [string, int] or [string, string]. The Redis modules'
// test helpers name the types to reuse there.
//
// # Reliable tests
//
// A test must pass alone and in any order, with any TZ and GOMAXPROCS, and at any time of day.
//
//   - Test windows and quotas in virtual time, because they are aligned to the wall clock even with
//     WithClock.
//   - On the real clock, wait for events instead of fixed times, and be generous with a timeout that
//     only detects a hang. The script .ci/pause simulates a busy machine.
//   - Wrap a tight memory measurement in [WithoutNewThreads].
//   - Skip a test if it lacks any program other than go and sh, even git, and look for it only in
//     PATH. exectest.LookPath and exectest.StartRedis do this.
//   - In a randomized test, draw both small and large values with [Amount], and report the failing seed
//     or case with [Seeds] or [Cases].
//   - In a testdata/*.txt golden file, introduce each case with a sentence that says what to look for.
//
// # Testing data structures
//
// Compare each optimized function with a simple reference implementation, as ring/reference_test.go does.
//
// Check that a structure's fields agree with each other, as merkle/reference_check_test.go does. The
// caches and limiter tables do this themselves under -tags invariants. Code that mainly coordinates
// goroutines or network calls needs no such check.
//
// Test a concurrent type against a sequential model, under the race detector. Benchmark it with -cpu 1,8.
//
// In a cache's or sketch's benchmarks, report the hit ratio or error rate as well as the time.
//
// # Testing decoders and other machines' input
//
// Give each decoder a corrupt-input test and a fuzz target.
//
// Fuzzing uses small inputs, so also pass each parser of another machine's input to [TestLargeInputs].
// Include a run of separators, many tiny fields, one huge field, and two lists that are compared. An
// error may quote about 100 bytes of input (%.100q). To cover running time, assert the bound that limits
// it, and add [BenchmarkLargeInputs].
//
// If a capped table is keyed by peer, host or address, add more names than it holds. Then check how it
// treats a new name, and not only its size.
//
// # Testing options, arguments and callbacks
//
// If a new option or constructor affects state in Redis, or in a cache's or limiter's snapshot, add it
// to internal/dev/reconfigure, which edits options while that state is live.
//
// If a method's work outlives its call, add it to a [TestReusedBuffers] table, because fiber reuses
// the memory of its strings.
//
// Test each callback or interface that users implement with a careless version too: one that reuses its
// buffers, keeps or appends to its arguments, returns a driver's or a nested call's error unchanged, or
// panics.
//
// # Testing code that waits, queues, retries or enforces a bound
//
// Add a load curve to internal/dev/curves. Before you change one of the code's defaults, compare the
// whole curve with the latest release.
//
// Test a batch recipe as a finite job with [RunJob], because a worker pool can use a whole limit while
// most of its items fail. Assert on the items lost and the completion time, with room for retry jitter.
// Use seeded combinations of workers, latency and limit, against both buckets and windows, with each
// style of headers.
//
// Test a cold cache behind a FIFO connection pool, with deadlines and repeated reads, and assert that
// it fills.
//
// # Testing recovery and documented advice
//
// If a documented procedure can lose data, test it as written, and add a complication such as a stale
// replica, a message in flight or a crash between steps.
//
// Check that recovery finishes while the load continues, with one-sided damage, and when it is itself
// interrupted. Assert on the worst key instead of the total.
//
// Test numeric advice on a workload whose cost, latency and mix change over time.
package testkit
