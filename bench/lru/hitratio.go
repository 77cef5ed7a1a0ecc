package lru

import (
	"fmt"
	"runtime"
	"slices"
	"sync"

	"github.com/distkit/distkit/bench/bar"
)

// hitRatios holds every contender's hit ratio for one workload and capacity.
type hitRatios struct {
	workload workload
	fraction float64 // capacity as a fraction of the distinct keys
	capacity int
	hits     map[string]float64 // hit ratio in percent, by contender
}

// compare replays each workload against every contender at every capacity, in parallel.
func compare(workloads []workload) (cells []hitRatios) {
	type run struct {
		cell      int
		contender contender
	}
	var runs []run
	for _, l := range workloads {
		for _, fraction := range capacityFractions {
			capacity := int(fraction * float64(l.distinct))
			if capacity < minCapacity {
				continue
			}
			cells = append(cells, hitRatios{l, fraction, capacity, map[string]float64{}})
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
				ratio := 100 * float64(r.contender.hits(c.workload, c.capacity)) / float64(len(c.workload.keys))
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

// meanFractionOfOptimal returns a contender's hit ratio relative to Belady's, averaged first over
// each workload's capacities and then over the workloads.
func meanFractionOfOptimal(cells []hitRatios, contender string) float64 {
	sum := 0.0
	workloads := 0
	for len(cells) > 0 {
		end := slices.IndexFunc(cells, func(c hitRatios) bool { return c.workload.name != cells[0].workload.name })
		if end < 0 {
			end = len(cells)
		}
		share := 0.0
		for _, c := range cells[:end] {
			share += c.hits[contender] / c.hits[optimalName]
		}
		sum += share / float64(end)
		workloads++
		cells = cells[end:]
	}
	return sum / float64(workloads)
}

// hitTable lists every contender's hit ratios. Results for randomized policies vary between runs.
var hitTable = bar.Table{Name: "hits in percent, by load (requests / keys) and capacity", Rows: func() [][]string { return rows(compareAll()) }}

// compareAll compares the contenders on the synthetic workloads, and on the recorded ones if Traces
// is set.
func compareAll() []hitRatios {
	var workloads []workload
	if Traces != "" {
		workloads = bar.Must(recordedWorkloads())
	}
	return compare(append(workloads, syntheticWorkloads(200_000)...))
}

// rows formats the results as a table that ends with each contender's mean fraction of the optimum.
// The best hit ratio in each row, other than Belady's, is bold.
func rows(cells []hitRatios) [][]string {
	head := []string{"load", "capacity"}
	for _, c := range contenders {
		head = append(head, c.name)
	}
	table := [][]string{head}
	for _, c := range cells {
		best := 0.0
		for _, contender := range contenders[1:] {
			best = max(best, c.hits[contender.name])
		}
		row := []string{c.workload.describe(), fmt.Sprintf("%d (%g %%)", c.capacity, 100*c.fraction)}
		for _, contender := range contenders {
			format := "%.2f"
			if c.hits[contender.name] == best {
				format = "**%.2f**"
			}
			row = append(row, fmt.Sprintf(format, c.hits[contender.name]))
		}
		table = append(table, row)
	}

	recorded := slices.DeleteFunc(slices.Clone(cells), func(c hitRatios) bool { return !c.workload.recorded })
	if len(recorded) > 0 {
		table = append(table, meanRow("recorded traces", recorded))
	}
	return append(table, meanRow("workloads", cells))
}

// meanRow returns a table row with each contender's mean fraction of the optimum.
func meanRow(kind string, cells []hitRatios) []string {
	names := map[string]bool{}
	for _, c := range cells {
		names[c.workload.name] = true
	}
	row := []string{fmt.Sprintf("fraction of optimal hits: %d %s", len(names), kind), ""}
	for _, c := range contenders {
		row = append(row, fmt.Sprintf("%.3f", meanFractionOfOptimal(cells, c.name)))
	}
	return row
}

// warmTable repeats the two workloads on which warm-up matters most, with the same popular keys and
// capacities as in docs/lru/eviction.md, but ten times the requests.
var warmTable = bar.Table{Name: "hits in percent, on runs ten times as long", Rows: func() [][]string {
	table := [][]string{{"load", "capacity", "Concurrent", "otter"}}
	for _, w := range []struct {
		name     string
		fraction float64
		requests func(n int) []uint64
	}{
		{"zipf 1.0", 0.1, func(n int) []uint64 { return zipf(1, 1, n, 40_000) }},
		{"scans among zipf 0.9", 0.05, func(n int) []uint64 { return withScans(zipf(3, 0.9, n/2, 10_000), 2000) }},
	} {
		capacity := int(w.fraction * float64(newWorkload(w.name, w.requests(200_000)).distinct))
		l := newWorkload(w.name, w.requests(2_000_000))
		percent := func(hits int) string { return fmt.Sprintf("%.1f", 100*float64(hits)/float64(len(l.keys))) }
		table = append(table, []string{l.describe(), fmt.Sprint(capacity), percent(concurrentHits(l, capacity)), percent(otterHits(l, capacity))})
	}
	return table
}}
