// Command scale measures the cost of operations at 1, 10 and 100 times a data structure's typical
// size. It prints the tables for docs/scale.md and regenerates its chart. Run it on an idle machine
// with 16 GB of memory:
//
//	go -C bench run ./cmd/scale [-factor 100] [prefix ...]
//
// Given prefixes such as lru or ring.Table, it measures only the matching operations and skips the
// chart.
package main

import (
	"flag"
	"fmt"
	"log"
	"os"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/distkit/distkit/internal/dev/plot"
)

func main() {
	log.SetFlags(0)
	factor := flag.Int("factor", 10, "largest multiple of the base size: 1, 10 or 100")
	flag.Parse()
	factors := []int{1, 10, 100}
	factors = factors[:slices.Index(factors, *factor)+1]
	if len(factors) == 0 {
		log.Fatalf("scale: -factor is %d, want 1, 10 or 100", *factor)
	}
	for _, prefix := range flag.Args() {
		if !slices.ContainsFunc(jobs, func(j job) bool { return strings.HasPrefix(j.name, prefix) }) &&
			!slices.ContainsFunc(bulkJobs, func(j bulkJob) bool { return strings.HasPrefix(j.name, prefix) }) {
			log.Fatalf("scale: prefix is %q, want the beginning of an operation in docs/scale.md", prefix)
		}
	}
	fmt.Printf("%s %s/%s, GOMAXPROCS %d\n", runtime.Version(), runtime.GOOS, runtime.GOARCH, runtime.GOMAXPROCS(0))
	lines := printJobs(factors)
	printBulkJobs(len(factors))
	if selected("ratelimit.Keyed") {
		printFloods(factors)
	}
	if flag.NArg() == 0 && len(factors) > 1 {
		draw(lines)
	}
}

func selected(name string) bool {
	return flag.NArg() == 0 || slices.ContainsFunc(flag.Args(), func(prefix string) bool { return strings.HasPrefix(name, prefix) })
}

// printJobs measures the selected jobs and prints a table. It returns each job's times relative to
// its time at the base size.
func printJobs(factors []int) (lines []plot.Series) {
	printHeading("operation", "size", "time", "memory per item")
	for _, j := range jobs {
		if !selected(j.name) {
			continue
		}
		line := plot.Series{Name: j.name}
		for _, f := range factors {
			c, err := j.measure(j.baseSize * f)
			if err != nil {
				log.Fatalf("%s with %d %s: %v", j.name, j.baseSize*f, j.unit, err)
			}
			printRow(title(j.name), withCommas(j.baseSize*f)+" "+j.unit, formatDuration(c.use), formatBytes(c.bytes))
			line.X, line.Y = append(line.X, float64(f)), append(line.Y, float64(c.use))
		}
		for i := len(line.Y) - 1; i >= 0; i-- {
			line.Y[i] /= line.Y[0]
		}
		lines = append(lines, line)
	}
	return lines
}

func printBulkJobs(sizes int) {
	printHeading("operation", "size", "time", "time per item", "allocated per item")
	for _, j := range bulkJobs {
		if !selected(j.name) {
			continue
		}
		for _, n := range j.sizes[:sizes] {
			took, allocated, err := j.measure(n)
			if err != nil {
				log.Fatalf("%s with %d %s: %v", j.name, n, j.unit, err)
			}
			printRow(title(j.name), withCommas(n)+" "+j.unit, formatDuration(took), formatDuration(took/time.Duration(n)), formatBytes(float64(allocated)/float64(n)))
		}
	}
}

func printFloods(factors []int) {
	printHeading("keys in the flood", "memory after the flood", "ten minutes later")
	for _, f := range factors {
		n := 100_000 * f
		peak, later, err := flood(n)
		if err != nil {
			log.Fatalf("flood of %d keys: %v", n, err)
		}
		printRow(withCommas(n), formatBytes(peak), formatBytes(later))
	}
}

func draw(lines []plot.Series) {
	factors := lines[0].X
	x := plot.Axis{Label: "size, relative to the base size", Min: 1, Max: slices.Max(factors), Log: true, Ticks: factors, Format: "%g"}
	y := plot.Axis{Label: "relative time per operation", Min: 0.5, Max: 128, Log: true, Ticks: []float64{0.5, 1, 2, 4, 8, 16, 32, 64, 128}, Format: "%g"}
	if err := os.WriteFile("../docs/scale.svg", []byte(plot.SVG("Time per operation by structure size", x, y, lines)), 0o644); err != nil {
		log.Fatal(err)
	}
}
