package lru

import (
	"fmt"
	"runtime"
	"slices"
	"sync"

	"github.com/distkit/distkit/bench/bar"
)

// outcome holds the hit ratios of all contenders for one load and one capacity.
type outcome struct {
	load     load
	part     float64 // capacity as a share of the distinct keys
	capacity int
	hits     map[string]float64 // hit ratio in percent, by contender
}

// compare replays the loads against all contenders at all capacities, in parallel.
func compare(loads []load) (cells []outcome) {
	type run struct {
		cell      int
		contender contender
	}
	var runs []run
	for _, l := range loads {
		for _, part := range capacities {
			capacity := int(part * float64(l.distinct))
			if capacity < minCapacity {
				continue
			}
			cells = append(cells, outcome{l, part, capacity, map[string]float64{}})
			for _, c := range contenders {
				runs = append(runs, run{len(cells) - 1, c})
			}
		}
	}
	queue := make(chan run)
	var mu sync.Mutex
	var wg sync.WaitGroup
	for range runtime.GOMAXPROCS(0) {
		wg.Go(func() {
			for r := range queue {
				c := cells[r.cell]
				ratio := 100 * float64(r.contender.hits(c.load, c.capacity)) / float64(len(c.load.keys))
				mu.Lock()
				c.hits[r.contender.name] = ratio
				mu.Unlock()
			}
		})
	}
	for _, r := range runs {
		queue <- r
	}
	close(queue)
	wg.Wait()
	return cells
}

// meanShare returns a contender's hit ratio relative to the best possible one. It is the
// mean over the capacities of each load, and then over the loads.
func meanShare(cells []outcome, contender string) float64 {
	sum := 0.0
	loads := 0
	for len(cells) > 0 {
		end := slices.IndexFunc(cells, func(c outcome) bool { return c.load.name != cells[0].load.name })
		if end < 0 {
			end = len(cells)
		}
		share := 0.0
		for _, c := range cells[:end] {
			share += c.hits[contender] / c.hits[bestPossible]
		}
		sum += share / float64(end)
		loads++
		cells = cells[end:]
	}
	return sum / float64(loads)
}

// hitTable has the hit ratios of all contenders. Those that make random decisions differ between runs.
var hitTable = bar.Table{Name: "hits in percent, by load (requests / keys) and capacity", Rows: func() [][]string { return rows(compareAll()) }}

// compareAll compares the contenders on the generated loads, and on the recorded ones if
// Traces is set.
func compareAll() []outcome {
	var loads []load
	if Traces != "" {
		loads = bar.Must(recordedLoads())
	}
	return compare(append(loads, generatedLoads(200_000)...))
}

// rows formats the cells as a table, followed by the mean shares. The best hit ratio of
// each row, apart from Belady's, is in bold.
func rows(cells []outcome) [][]string {
	head := []string{"load", "capacity"}
	mean := []string{"mean share of what is possible", ""}
	for _, c := range contenders {
		head = append(head, c.name)
		mean = append(mean, fmt.Sprintf("%.3f", meanShare(cells, c.name)))
	}
	table := [][]string{head}
	for _, c := range cells {
		best := 0.0
		for _, contender := range contenders[1:] {
			best = max(best, c.hits[contender.name])
		}
		row := []string{c.load.describe(), fmt.Sprintf("%d (%g %%)", c.capacity, 100*c.part)}
		for _, contender := range contenders {
			format := "%.2f"
			if c.hits[contender.name] == best {
				format = "**%.2f**"
			}
			row = append(row, fmt.Sprintf(format, c.hits[contender.name]))
		}
		table = append(table, row)
	}
	return append(table, mean)
}
