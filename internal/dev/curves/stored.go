package curves

import (
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"text/tabwriter"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/stretchr/testify/require"
)

const (
	// tolerance is the allowed relative difference between a metric and its stored value.
	tolerance = 0.2
	// Goroutine scheduling makes some metrics vary between runs. With -update, each point is
	// measured updateRuns times, and a metric is stored only if every run is within a fraction
	// maxSpread of the median.
	maxSpread  = 0.05
	updateRuns = 20
	// unstable is the placeholder for a metric that varies too much to store.
	unstable = "-"
)

// column is a metric that is stored for each point in Curve.Gate.
type column struct {
	name  string
	value func(Curve, result) float64
	// slack is an absolute difference that is always tolerated, so that values near zero can vary.
	// For example, the failure rate may rise from 1% to 2.5%.
	slack float64
}

var columns = []column{
	{"goodput/%", func(c Curve, r result) float64 { return 100 * r.Goodput / c.Capacity }, 2},
	{"failed/%", func(_ Curve, r result) float64 { return 100 * float64(r.Failed) / float64(r.Requests) }, 2},
	{"wait/ms", func(_ Curve, r result) float64 { return 1000 * r.Late.Wait.Seconds() }, 2},
	{"calls", func(_ Curve, r result) float64 { return r.Calls }, 0.02},
	{"open", func(_ Curve, r result) float64 { return r.Late.Work.Requests }, 2},
	{"busy", func(_ Curve, r result) float64 { return r.Late.Work.Calls }, 2},
	{"sockets", func(_ Curve, r result) float64 { return r.Late.Work.Sockets }, slackWork},
}

// within reports whether x is within the given fraction of base. The column's slack applies in full
// when the fraction equals tolerance, and is scaled down for smaller fractions.
func (col column) within(fraction, x, base float64) bool {
	return math.Abs(x-base) <= fraction*max(base, col.slack/tolerance)
}

func updating() bool { return flag.Lookup("update").Value.String() == "true" }

// checkStored compares the results for the points in c.Gate with the test's file in testdata.
//
// With -update, it remeasures the points and rewrites the file if any metric differs by more than
// half the tolerance. A higher threshold would leave metrics near the limit and make the test
// flaky, and a lower one would add noise to diffs.
func (c Curve) checkStored(t *testing.T, measured []result) {
	t.Helper()
	path := filepath.Join("testdata", filepath.FromSlash(t.Name())+".txt")
	stored, err := os.ReadFile(path)
	if !errors.Is(err, fs.ErrNotExist) {
		require.NoError(t, err)
	}
	fraction := tolerance
	if updating() {
		fraction /= 2
	}
	changes := c.changes(string(stored), measured, fraction)
	if len(changes) == 0 {
		return
	}
	if !updating() {
		t.Errorf("%s:\n%s\nIf the change is intended, rerun this test with -update.", path, strings.Join(changes, "\n"))
		return
	}

	var points [][]result
	for _, r := range measured {
		again := c.measureAll(t, c.Distkit, slices.Repeat([]float64{r.Load}, updateRuns-1))
		points = append(points, append(again, r))
	}
	testkit.Golden(t, path, []byte(c.storedText(points)))
}

// changes returns a message for each metric that differs from the stored table by more than the
// given fraction, and for each point that the table lacks.
func (c Curve) changes(table string, results []result, fraction float64) []string {
	rows := map[string][]string{}
	for line := range strings.Lines(table) {
		if cells := strings.Fields(line); len(cells) == 1+len(columns) {
			rows[cells[0]] = cells[1:]
		}
	}

	var changes []string
	for _, r := range results {
		load := fmt.Sprintf("%gx", r.Load)
		if rows[load] == nil {
			changes = append(changes, fmt.Sprintf("the point at %s is not stored", load))
		}
		for i, cell := range rows[load] {
			if cell == unstable {
				continue
			}
			col := columns[i]
			now := col.value(c, r)
			if before, err := strconv.ParseFloat(cell, 64); err != nil || !col.within(fraction, now, before) {
				changes = append(changes, fmt.Sprintf("at %s, %s has changed from %s to %s", load, col.name, cell, rounded(now)))
			}
		}
	}
	return changes
}

// storedText formats the table to store, with one row per point. Each element of points holds the
// results of repeated runs at one load.
func (c Curve) storedText(points [][]result) string {
	var b strings.Builder
	rows := tabwriter.NewWriter(&b, 0, 0, 2, ' ', 0)
	fmt.Fprint(rows, "load")
	for _, col := range columns {
		fmt.Fprint(rows, "\t", col.name)
	}
	for _, results := range points {
		fmt.Fprintf(rows, "\n%gx", results[0].Load)
		for _, col := range columns {
			fmt.Fprint(rows, "\t", c.cell(col, results))
		}
	}
	fmt.Fprintln(rows)
	rows.Flush()
	return b.String()
}

// cell formats a metric's median over several runs, or returns unstable if the runs vary too much.
func (c Curve) cell(col column, results []result) string {
	var values []float64
	for _, r := range results {
		values = append(values, col.value(c, r))
	}
	slices.Sort(values)
	median := values[len(values)/2]
	if !col.within(maxSpread, values[0], median) || !col.within(maxSpread, values[len(values)-1], median) {
		return unstable
	}
	return rounded(median)
}

// rounded formats x with three significant digits, or as a whole number if it is at least 100.
func rounded(x float64) string {
	if x >= 100 {
		return fmt.Sprintf("%.0f", x)
	}
	return fmt.Sprintf("%.3g", x)
}
