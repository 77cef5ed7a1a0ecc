// Package vclock compares distkit's logical clocks with hand-written baselines, because the
// comparable Go libraries are not available as modules. Actor IDs come from vclock.NewActor.
package vclock

import (
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/distkit/distkit/bench/bar"
	"github.com/distkit/distkit/vclock"
	"github.com/distkit/distkit/vclock/hlc"
)

// Suite returns the comparisons for vclock and hlc.
func Suite() bar.Suite {
	const encoded = "a `Clock` is stored in encoded form and works as a map key"
	s := bar.Suite{Package: "vclock"}
	for _, n := range []int{3, 100} {
		a := dots(n, func(i int) uint64 { return uint64(1000 + i) })
		later := dots(n, func(i int) uint64 { return uint64(1007 + i) })
		concurrent := dots(n, func(i int) uint64 { return uint64(997 + i + i%2*7) })
		lacking := slices.Delete(slices.Clone(a), n/2, n/2+1)
		last := actors[n-1]
		ours, ourLater, ourConcurrent := a.clock(), later.clock(), concurrent.clock()
		ourLacking := lacking.clock()
		row := func(name, note string, op, baseline bar.Op) bar.Row {
			return bar.Row{
				Name: fmt.Sprintf(name, n), Ours: func() bar.Op { return op },
				Peers: bar.Peers{"baseline (sorted slice)": func() bar.Op { return baseline }},
				Note:  note,
			}
		}
		s.Rows = append(s.Rows,
			row("`Compare`, %d actors", encoded,
				func(int) uint64 { return uint64(ours.Compare(ourLater)) },
				func(int) uint64 { return uint64(a.compare(later)) }),
			row("`Compare`, %d actors, one missing", encoded,
				func(int) uint64 { return uint64(ourLacking.Compare(ourLater)) },
				func(int) uint64 { return uint64(lacking.compare(later)) }),
			row("`Merge`, %d actors", encoded,
				func(int) uint64 {
					clockSink = ours.Merge(ourConcurrent)
					return 1
				},
				func(int) uint64 {
					sliceSink = a.merge(concurrent)
					return 1
				}),
			row("`Tick`, %d actors", "both copy an immutable clock; updating in place is faster",
				func(int) uint64 {
					clockSink = ours.Tick(last)
					return 1
				},
				func(int) uint64 {
					sliceSink = a.tick(last)
					return 1
				}))
	}
	s.Rows = append(s.Rows, hybrid)
	return s
}

// Storing results in globals forces them onto the heap, as in a real program.
var (
	clockSink vclock.Clock
	sliceSink sortedClock
)

var hybrid = bar.Row{Name: "`hlc.Clock.Now`, 2 goroutines", Goroutines: 2, Ours: func() bar.Op {
	c := bar.Must(hlc.New())
	return func(int) uint64 { return uint64(c.Now()) }
}, Peers: bar.Peers{"baseline (`time.Now` with a mutex)": func() bar.Op {
	var mu sync.Mutex
	var last int64
	return func(int) uint64 {
		now := time.Now().UnixNano()
		mu.Lock()
		defer mu.Unlock()
		last = max(now, last+1)
		return uint64(last)
	}
}}}
