package main

import (
	"fmt"
	"math"
	"math/rand/v2"
	"runtime"
	"sort"
	"time"

	"github.com/distkit/distkit/internal/dev/plot"
	"github.com/distkit/distkit/ring"
)

// nodes returns n nodes whose IDs are unique to the given set number.
func nodes(set, n int) []ring.Node {
	ids := make([]string, n)
	for i := range ids {
		ids[i] = fmt.Sprintf("set-%d/node-%d", set, i)
	}
	return ring.Nodes(ids...)
}

// sharesFigure plots the distribution of key shares in a 100-node ring, sampled over many sets of
// node IDs.
func sharesFigure() (string, error) {
	const sets, n, bin = 20, 100, 0.02
	var lines []plot.Series
	for _, c := range []struct {
		name string
		opts []ring.Option
	}{
		{"40 tokens", []ring.Option{ring.WithVirtualNodes(40)}},
		{"160 tokens", []ring.Option{ring.WithVirtualNodes(160)}},
		{"512 tokens (default)", nil},
		{"WithTolerance(0.05)", []ring.Option{ring.WithTolerance(0.05)}},
	} {
		counts := make([]float64, 100)
		for set := range sets {
			r, err := ring.New(nodes(set, n), c.opts...)
			if err != nil {
				return "", err
			}
			for i := range n {
				at := int(r.Share(r.Node(i).ID, 1) * n / bin)
				counts[min(at, len(counts)-1)] += 100. / (sets * n)
			}
		}
		s := plot.Series{Name: c.name}
		for i, count := range counts {
			if x := (float64(i) + 0.5) * bin; x >= 0.4 && x <= 1.6 {
				s.X, s.Y = append(s.X, x), append(s.Y, count)
			}
		}
		lines = append(lines, s)
	}
	return plot.SVG("Distribution of key shares across 100 nodes",
		plot.Axis{Label: "multiple of fair share", Min: 0.4, Max: 1.6, Ticks: []float64{0.4, 0.6, 0.8, 1, 1.2, 1.4, 1.6}, Format: "%.1f"},
		plot.Axis{Label: "% of nodes (bin width 0.02)", Min: 0, Max: 20, Ticks: []float64{0, 5, 10, 15, 20}, Format: "%.0f"}, lines), nil
}

// movementFigure plots the fraction of keys that move when a node joins, against cluster size.
func movementFigure() (string, error) {
	const keys = 40_000
	sizes := []int{3, 5, 10, 20, 50, 100, 200}
	names := []string{"hash modulo n", "Maglev", "WithTolerance(0.05)", "Ring", "minimum: 1/(n+1)"}
	lines := make([]plot.Series, len(names))
	rng := rand.New(rand.NewPCG(1, 1))
	hashes := make([]uint64, keys)
	for i := range hashes {
		hashes[i] = rng.Uint64()
	}
	for _, n := range sizes {
		moved := []float64{1 - 1/float64(n+1), 0, 0, 0, 1 / float64(n+1)}
		for kind := 1; kind <= 3; kind++ {
			before, err := locator(kind, nodes(0, n))
			if err != nil {
				return "", err
			}
			after, err := locator(kind, nodes(0, n+1))
			if err != nil {
				return "", err
			}
			for _, h := range hashes {
				if before.Node(before.Locate(h)).ID != after.Node(after.Locate(h)).ID {
					moved[kind] += 1. / keys
				}
			}
		}
		for i := range lines {
			lines[i].Name = names[i]
			lines[i].X, lines[i].Y = append(lines[i].X, float64(n)), append(lines[i].Y, 100*moved[i])
		}
	}
	return plot.SVG("Keys moved when a node joins n others",
		plot.Axis{Label: "nodes before the join", Min: 3, Max: 200, Log: true, Ticks: []float64{3, 5, 10, 20, 50, 100, 200}, Format: "%.0f"},
		plot.Axis{Label: "% of keys", Min: 0.4, Max: 100, Log: true, Ticks: []float64{0.5, 1, 2, 5, 10, 20, 50, 100}, Format: "%g"}, lines), nil
}

func locator(kind int, nodes []ring.Node) (ring.Locator, error) {
	switch kind {
	case 1:
		return ring.NewMaglev(nodes)
	case 2:
		return ring.New(nodes, ring.WithTolerance(0.05))
	}
	return ring.New(nodes)
}

// lookupFigure plots the time to look up a hash against cluster size.
func lookupFigure() (string, error) {
	sizes := []int{3, 10, 30, 100, 300, 1000, 3000, 10_000}
	lines := []plot.Series{{Name: "sort.Search"}, {Name: "Rendezvous"}, {Name: "Jump"}, {Name: "JumpBack"}, {Name: "Ring"}}
	for _, n := range sizes {
		r, err := ring.New(nodes(0, n))
		if err != nil {
			return "", err
		}
		v, err := ring.NewRendezvous(nodes(0, n))
		if err != nil {
			return "", err
		}
		var tokens []uint64
		for t := range r.Tokens() {
			tokens = append(tokens, t)
		}
		for i, f := range []func(h uint64) int{
			func(h uint64) int { return sort.Search(len(tokens), func(i int) bool { return tokens[i] >= h }) },
			v.Locate,
			func(h uint64) int { return ring.Jump(h, n) },
			func(h uint64) int { return ring.JumpBack(h, n) },
			r.Locate,
		} {
			if lines[i].Name != "Rendezvous" || n <= 100 { // larger clusters are off the chart
				lines[i].X, lines[i].Y = append(lines[i].X, float64(n)), append(lines[i].Y, lookupNanos(f))
			}
		}
	}
	return plot.SVG("Lookup latency for a precomputed hash, 512 tokens per node",
		plot.Axis{Label: "nodes", Min: 3, Max: 10_000, Log: true, Ticks: []float64{3, 10, 30, 100, 300, 1000, 3000, 10_000}, Format: "%.0f"},
		plot.Axis{Label: "ns", Min: 2, Max: 1000, Log: true, Ticks: []float64{2, 5, 10, 20, 50, 100, 200, 500, 1000}, Format: "%g"}, lines), nil
}

// lookupNanos returns the nanoseconds per call of f in the fastest of three rounds. It uses enough
// distinct hashes that a large ring's tokens do not stay in the CPU caches.
func lookupNanos(f func(uint64) int) float64 {
	rng := rand.New(rand.NewPCG(2, 2))
	hashes := make([]uint64, 1<<20)
	for i := range hashes {
		hashes[i] = rng.Uint64()
	}
	best, sum := math.Inf(1), 0
	for range 3 {
		start := time.Now()
		for _, h := range hashes {
			sum += f(h)
		}
		best = min(best, float64(time.Since(start))/float64(len(hashes)))
	}
	runtime.KeepAlive(sum) // keeps the compiler from removing the calls
	return max(best, 2)
}
