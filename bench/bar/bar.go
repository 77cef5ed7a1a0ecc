// Package bar benchmarks distkit against other libraries. A [Row] is one operation, implemented
// with distkit and with each peer (a competing library or a baseline). The fastest peer sets the
// bar. To keep the comparison fair:
//
//   - Use default options and string keys, or state the difference in the row's name.
//   - Choose the fastest libraries as peers, and call them as their documentation recommends.
//   - Give related rows the same peers. If a row leaves out a faster one, say so in its name.
//   - Time the call that real programs make, with a request's context and realistic IDs and data.
//   - If the sides do different work, say so in Note, even when distkit is faster.
//   - Start the name of a peer that we wrote ourselves with "baseline".
//   - If distkit is slower, explain the trade-off in Note.
//
// Add a row only if it helps users choose a library or protects an optimized path. To print the
// rows as a table:
//
//	go -C bench run . [-run regexp] [package ...]
//
// Report performance as the ratio to the fastest peer in the same run. Ratios differ between CPUs, so
// all rows of docs/benchmarks.md must come from one run on one machine.
//
// To run the rows as Go benchmarks, for profiling or benchstat:
//
//	go -C bench test -bench 'Rows/ring/' -cpuprofile cpu.out .
package bar

import (
	"maps"
	"slices"
	"strings"
	"testing"
)

// Op performs the i-th operation. Its result should depend on the work done, so that the compiler
// cannot optimize the work away.
type Op func(i int) uint64

// Setup creates an Op and its input. Setup time is not measured.
type Setup func() Op

// Peers maps each competing library's name to its implementation of the operation.
type Peers map[string]Setup

// Row compares distkit with its peers on one operation.
type Row struct {
	Name       string
	Ours       Setup
	Peers      Peers
	Goroutines int // number of goroutines that share the operations; 0 means 1
	Note       string
}

// Table holds results that do not fit a Row, such as memory use or hit ratios.
type Table struct {
	Name string
	Rows func() [][]string // the first row is the header
}

// Suite holds all the benchmarks for one package.
type Suite struct {
	Package string
	Rows    []Row
	Tables  []Table
}

// sides returns the name and setup of each implementation: distkit first, then the peers by name.
func (r Row) sides() (names []string, setups []Setup) {
	names, setups = []string{"distkit"}, []Setup{r.Ours}
	for _, name := range slices.Sorted(maps.Keys(r.Peers)) {
		names, setups = append(names, name), append(setups, r.Peers[name])
	}
	return names, setups
}

// Benchmark runs each implementation as a sub-benchmark.
func (r Row) Benchmark(b *testing.B) {
	names, setups := r.sides()
	for k, name := range names {
		b.Run("impl="+strings.ReplaceAll(name, "/", "_"), func(b *testing.B) {
			defer CleanUp()
			s := side{op: setups[k](), goroutines: r.Goroutines}
			b.ReportAllocs()
			b.ResetTimer()
			s.run(b.N)
		})
	}
}

var cleanups []func()

// Defer schedules f to run when the current row or table is done. Use it to stop background
// goroutines that would skew later measurements.
func Defer(f func()) { cleanups = append(cleanups, f) }

// CleanUp runs the functions registered with Defer, in the order they were added.
func CleanUp() {
	for _, f := range cleanups {
		f()
	}
	cleanups = nil
}

// Must returns v, or panics if err is not nil.
func Must[T any](v T, err error) T {
	Check(err)
	return v
}

// Check panics if err is not nil.
func Check(err error) {
	if err != nil {
		panic(err)
	}
}

// Count converts a bool to an Op result: 1 for true, 0 for false.
func Count(b bool) uint64 {
	if b {
		return 1
	}
	return 0
}
