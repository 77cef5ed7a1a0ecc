package bar

import (
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

const (
	round              = 20 * time.Millisecond // how long each side runs before the next takes its turn
	allocatingRound    = 4 * round             // long enough for a row's rounds to span many GC cycles
	maxNegligibleBytes = 8                     // a side that allocates more per operation counts as allocating
)

// side is one implementation of a row, during measurement.
type side struct {
	op         Op
	goroutines int
	next       int // index of the next operation
}

var sink atomic.Uint64

// run performs n operations and returns the mean time per operation in nanoseconds.
func (s *side) run(n int) float64 {
	runRange := func(from, to int) {
		op, sum := s.op, uint64(0)
		for i := from; i < to; i++ {
			sum += op(i)
		}
		sink.Add(sum)
	}
	start := time.Now()
	if s.goroutines <= 1 {
		runRange(s.next, s.next+n)
	} else {
		var wg sync.WaitGroup
		for g := range s.goroutines {
			wg.Go(func() { runRange(s.next+g*n/s.goroutines, s.next+(g+1)*n/s.goroutines) })
		}
		wg.Wait()
	}
	s.next += n
	return float64(time.Since(start)) / float64(n)
}

// calibrate returns the number of operations that take about one round.
func (s *side) calibrate() int {
	for n := max(1, s.goroutines); ; n *= 2 {
		// Use the faster of two runs, so that a single pause cannot make n far too small.
		if perOp := min(s.run(n), s.run(n)); perOp*float64(n) > float64(round/4) {
			return max(1, int(float64(round)/perOp))
		}
	}
}

// measureAllocs performs n operations and returns the allocations and bytes per operation.
func (s *side) measureAllocs(n int) (allocs, bytes float64) {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	s.run(n)
	runtime.ReadMemStats(&after)
	return float64(after.Mallocs-before.Mallocs) / float64(n), float64(after.TotalAlloc-before.TotalAlloc) / float64(n)
}

// result is one run of a row. Times are nanoseconds per operation.
type result struct {
	ours, theirs float64
	allocs       float64 // distkit's allocations per operation
	peer         string  // name of the fastest peer
}

func (r result) ratio() float64 { return r.ours / r.theirs }

// measure runs the row's sides in alternating rounds and keeps each side's fastest round, since
// noise only adds time. If any side allocates, it uses the mean instead, because the fastest round
// would exclude garbage collection.
func (r Row) measure(rounds int) (res result) {
	defer CleanUp()
	names, setups := r.sides()
	sides, sizes, allocates := make([]side, len(setups)), make([]int, len(setups)), false
	for k, setup := range setups {
		sides[k] = side{op: setup(), goroutines: r.Goroutines}
	}
	runtime.GC()
	for k := range sides {
		sizes[k] = sides[k].calibrate()
		_, bytes := sides[k].measureAllocs(sizes[k])
		allocates = allocates || bytes > maxNegligibleBytes
	}
	times := make([]float64, len(sides))
	for i := range rounds {
		for k := range sides {
			if allocates {
				times[k] += sides[k].run(sizes[k]*int(allocatingRound/round)) / float64(rounds)
			} else if t := sides[k].run(sizes[k]); i == 0 || t < times[k] {
				times[k] = t
			}
		}
	}
	// Count allocations last, to exclude warm-up costs such as opening connections.
	res.allocs, _ = sides[0].measureAllocs(sizes[0])
	res.ours, res.theirs = times[0], slices.Min(times[1:])
	res.peer = names[1+slices.Index(times[1:], res.theirs)]
	return res
}
