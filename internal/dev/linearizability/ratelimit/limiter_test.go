package ratelimit

import (
	"iter"
	"math/rand/v2"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/anishathalye/porcupine"
	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/ratelimit"
	"github.com/stretchr/testify/require"
)

// limiterLike is the interface common to a Limiter and a single key of a Keyed.
type limiterLike interface {
	TakeAt(now time.Time, n int64) ratelimit.Result
	TakeUpToAt(now time.Time, n int64) (int64, ratelimit.Result)
	PeekAt(now time.Time) ratelimit.Result
	ReserveAt(now time.Time, n int64) ratelimit.Reservation
	Reset()
}

// client runs operations, keeping its latest reservation for each key so that it can cancel it.
type client struct {
	limiter  func(key uint64) limiterLike
	setLimit func(time.Time, ratelimit.Limit) error
	reserved map[uint64]*ratelimit.Reservation
}

func (c *client) do(o op) (out outcome) {
	l := c.limiter(o.key)
	at := epoch.Add(time.Duration(o.at))
	switch o.kind {
	case opTake:
		out.result = l.TakeAt(at, o.n)
	case opTakeUpTo:
		out.granted, out.result = l.TakeUpToAt(at, o.n)
	case opPeek:
		out.result = l.PeekAt(at)
	case opReserve:
		r := l.ReserveAt(at, o.n)
		out.ok = r.OK()
		if out.ok {
			out.delay = r.DelayFrom(at)
			c.reserved[o.key] = &r
		}
	case opCancel:
		if r := c.reserved[o.key]; r != nil {
			r.CancelAt(at)
		}
	case opReset:
		l.Reset()
	case opSetLimit:
		if err := c.setLimit(at, o.limit); err != nil {
			panic(err)
		}
	}
	return out
}

// record runs the plans of all clients concurrently and returns the history.
func record(plans [][]op, c func(i int) func(op) outcome) []porcupine.Operation {
	var mu sync.Mutex
	var history []porcupine.Operation
	start := time.Now()
	var ready atomic.Int64
	var group sync.WaitGroup
	for i, plan := range plans {
		do := c(i)
		group.Go(func() {
			for ready.Add(1); ready.Load() < int64(len(plans)); {
				runtime.Gosched()
			}
			var mine []porcupine.Operation
			for _, o := range plan {
				call := time.Since(start)
				out := do(o)
				mine = append(mine, porcupine.Operation{ClientId: i, Input: o, Output: out, Call: int64(call), Return: int64(time.Since(start))})
			}
			mu.Lock()
			history = append(history, mine...)
			mu.Unlock()
		})
	}
	group.Wait()
	return history
}

// overlaps counts the pairs of operations by different clients that overlap in time.
func overlaps(history []porcupine.Operation) (n int) {
	for i, a := range history {
		for _, b := range history[:i] {
			if a.ClientId != b.ClientId && a.Call < b.Return && b.Call < a.Return {
				n++
			}
		}
	}
	return n
}

// seedsUntilOverlap yields n seeds, and then keeps going for up to a minute until *overlapping
// exceeds 10. On a busy machine, each client may finish before the next one starts, which would not
// test concurrency. That always happens with a single processor, so it uses at least two.
func seedsUntilOverlap(n uint64, overlapping *int) iter.Seq[uint64] {
	return func(yield func(uint64) bool) {
		defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(max(2, runtime.GOMAXPROCS(0))))
		start := time.Now()
		for seed := uint64(0); seed < n || *overlapping <= 10 && time.Since(start) < time.Minute; seed++ {
			if !yield(seed) {
				return
			}
		}
	}
}

var epoch = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

var modelLimits = []ratelimit.Limit{
	{Events: 1, Period: 1024, Burst: 8}, {Events: 1, Period: 256, Burst: 5}, {Events: 2, Period: 4096, Burst: 12},
}

// plan returns n random operations of the given kinds for one client, with timestamps in
// [at, at+spread).
func plan(rnd *rand.Rand, who, n int, kinds []opKind, at, spread int64, keys uint64) []op {
	var ops []op
	for range n {
		ops = append(ops, op{
			kind: kinds[rnd.IntN(len(kinds))], client: who, at: at + rnd.Int64N(spread), n: 1 + rnd.Int64N(4),
			limit: modelLimits[rnd.IntN(len(modelLimits))], key: rnd.Uint64N(keys),
		})
	}
	return ops
}

var limiterOps = []opKind{opTake, opTake, opTake, opTakeUpTo, opPeek, opReserve, opReserve, opCancel, opCancel, opReset, opSetLimit}

// A model bug that affects only rare operation orders would make the concurrent tests flaky. This
// test looks for such bugs deterministically, by comparing the model with a Limiter sequentially.
func TestLimiterMatchesModel(t *testing.T) {
	for seed := range testkit.Size[uint64](t, 2000, 10_000) {
		rnd := rand.New(rand.NewPCG(seed, 9))
		l := must(ratelimit.New(modelLimits[0]))
		var clients [modelClients]client
		for i := range clients {
			clients[i] = client{func(uint64) limiterLike { return l }, l.SetLimitAt, map[uint64]*ratelimit.Reservation{}}
		}
		model := newBucketState(modelLimits[0])
		for step := range 64 {
			o := plan(rnd, rnd.IntN(modelClients), 1, limiterOps, 1<<20, 4096, 1)[0]
			var want outcome
			model, want = model.step(o)
			if got := clients[o.client].do(o); got != want {
				t.Fatalf("seed %d, step %d: %+v returns %+v, want %+v", seed, step, o, got, want)
			}
		}
	}
}

// TestLimiterIsLinearizable runs concurrent operations with out-of-order timestamps on a Limiter.
// Each history must have a sequential order in which the model returns identical results.
func TestLimiterIsLinearizable(t *testing.T) {
	overlapping := 0
	for seed := range seedsUntilOverlap(300, &overlapping) {
		rnd := rand.New(rand.NewPCG(seed, 1))
		l := must(ratelimit.New(modelLimits[0]))
		var plans [][]op
		for i := range modelClients {
			plans = append(plans, plan(rnd, i, 16, limiterOps, 1<<20, 4096, 1))
		}
		history := record(plans, func(int) func(op) outcome {
			c := &client{func(uint64) limiterLike { return l }, l.SetLimitAt, map[uint64]*ratelimit.Reservation{}}
			return c.do
		})
		overlapping += overlaps(history)
		require.True(t, porcupine.CheckOperations(bucketModel(modelLimits[0]), history), "seed %d", seed)
	}
	t.Logf("%d overlapping pairs of operations", overlapping)
	require.Greater(t, overlapping, 10)
}

// TestKeyedIsLinearizable is like TestLimiterIsLinearizable, but for a Keyed. A background
// goroutine keeps adding other keys, which causes the small table to be rebuilt and inactive keys
// to be dropped during the run.
func TestKeyedIsLinearizable(t *testing.T) {
	kinds := []opKind{opTake, opTake, opTakeUpTo, opPeek, opReserve, opCancel, opSetLimit}
	overlapping := 0
	reclaimed := uint64(0)
	for seed := range seedsUntilOverlap(40, &overlapping) {
		rnd := rand.New(rand.NewPCG(seed, 2))
		k := must(ratelimit.NewKeyed(modelLimits[0]))
		clients := make([]*client, modelClients)
		for i := range clients {
			clients[i] = &client{func(key uint64) limiterLike { return k.KeyHash(key) }, k.SetLimitAt, map[uint64]*ratelimit.Reservation{}}
		}
		var history []porcupine.Operation
		base := int64(0)
		for phase := range int64(4) { // time jumps after the second phase so that keys can be dropped
			now := 1<<20 + phase*6000 + phase/2<<32
			var plans [][]op
			for i := range modelClients {
				plans = append(plans, plan(rnd, i, 6, kinds, now, 1, 4))
			}
			stop := make(chan struct{})
			var churn sync.WaitGroup
			churn.Go(func() {
				for i := uint64(0); ; i++ {
					select {
					case <-stop:
						return
					default:
						k.KeyHash(1<<40+seed<<20+uint64(phase)<<16+i%40).AllowAt(epoch.Add(time.Duration(now)), 1)
					}
				}
			})
			part := record(plans, func(i int) func(op) outcome { return clients[i].do })
			close(stop)
			churn.Wait()
			overlapping += overlaps(part)
			for i := range part { // shift the phases so that they do not overlap
				part[i].Call, part[i].Return = part[i].Call+base, part[i].Return+base
			}
			base += int64(time.Hour)
			history = append(history, part...)
		}
		reclaimed += k.Stats().Reclaimed
		require.True(t, porcupine.CheckOperations(bucketModel(modelLimits[0]), history), "seed %d", seed)
	}
	t.Logf("%d overlapping pairs of operations, %d keys dropped", overlapping, reclaimed)
	require.Greater(t, overlapping, 10)
	require.Greater(t, reclaimed, uint64(100))
}

func TestWindowsAreLinearizable(t *testing.T) {
	limit := ratelimit.Limit{Events: 7, Period: 1000}
	for _, a := range []ratelimit.Algorithm{ratelimit.FixedWindow, ratelimit.SlidingWindow} {
		for seed := range uint64(150) {
			rnd := rand.New(rand.NewPCG(seed, 3))
			l := must(ratelimit.New(limit, ratelimit.WithAlgorithm(a), ratelimit.WithAlign(epoch)))
			var plans [][]op
			for i := range modelClients {
				plans = append(plans, plan(rnd, i, 8, []opKind{opTake}, 5000, 2500, 1))
			}
			history := record(plans, func(int) func(op) outcome {
				c := &client{limiter: func(uint64) limiterLike { return l }}
				return c.do
			})
			require.True(t, porcupine.CheckOperations(windowModel(limit, a == ratelimit.SlidingWindow), history), "%v, seed %d", a, seed)
		}
	}
}

// TestModelRejectsFaultyLimiter checks that the model detects a non-atomic read-modify-write, and a
// result that is off by one.
func TestModelRejectsFaultyLimiter(t *testing.T) {
	wrong := 0
	for seed := range testkit.Seeds(t, uint64(50)) {
		rnd := rand.New(rand.NewPCG(seed, 4))
		var mu sync.Mutex
		state := newBucketState(modelLimits[0])
		var plans [][]op
		for i := range modelClients {
			plans = append(plans, plan(rnd, i, 8, []opKind{opTake}, 1<<20, 4096, 1))
		}
		history := record(plans, func(int) func(op) outcome {
			return func(o op) outcome {
				mu.Lock()
				mine := state
				mu.Unlock()
				time.Sleep(time.Microsecond)
				next, out := mine.step(o)
				mu.Lock()
				state = next
				mu.Unlock()
				return out
			}
		})
		if !porcupine.CheckOperations(bucketModel(modelLimits[0]), history) {
			wrong++
		}
	}
	require.Positive(t, wrong) // the exact count depends on goroutine scheduling

	_, right := newBucketState(modelLimits[0]).step(op{n: 1})
	one := []porcupine.Operation{{Input: op{n: 1}, Output: right, Call: 0, Return: 1}}
	require.True(t, porcupine.CheckOperations(bucketModel(modelLimits[0]), one))
	right.result.Remaining++
	one[0].Output = right
	require.False(t, porcupine.CheckOperations(bucketModel(modelLimits[0]), one))
}
