package curves

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"text/tabwriter"
	"time"

	"github.com/distkit/distkit/internal/dev/plot"
	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/internal/dev/testkit/repo"
)

// programResults holds one program's result for each point. The results are nil if the program is a
// release that was skipped or cannot run the scenario.
type programResults struct {
	name    string
	results []result
}

// table formats the results with one row per point and program, including any violated rules.
func (c Curve) table(lines []programResults, baseline []result) string {
	var b strings.Builder
	fmt.Fprintf(&b, "capacity %.4g/s, distance %v, deadline %v, for %v\n", c.Capacity, c.Distance, c.Deadline, c.Duration)
	rows := tabwriter.NewWriter(&b, 0, 0, 2, ' ', 0)
	fmt.Fprintln(rows, "load\tprogram\tgoodput\tfailed\twait\topen\tbusy\tsockets\tcalls\trecovery\tbreaks")
	for i := range baseline {
		for _, l := range lines {
			at := slices.IndexFunc(l.results, func(r result) bool { return r.Load == baseline[i].Load })
			if at < 0 { // a past release can lack the point, or the whole scenario
				continue
			}
			r := l.results[at]
			var broken []string
			for _, f := range c.violations(r, baseline[i]) {
				broken = append(broken, string(f.rule))
			}
			fmt.Fprintf(rows, "%gx\t%s\t%.4g/s\t%d of %d\t%v\t%.0f\t%.0f\t%.0f\t%.2f\t%v\t%s\n",
				r.Load, l.name, r.Goodput, r.Failed, r.Requests, r.Late.Wait.Round(time.Millisecond),
				r.Late.Work.Requests, r.Late.Work.Calls, r.Late.Work.Sockets, r.Calls,
				r.Recovered.Round(time.Millisecond), strings.Join(slices.Compact(broken), ", "))
		}
	}
	rows.Flush()
	if c.Except != (Exception{}) {
		fmt.Fprintln(&b, c.Except)
	}
	return b.String()
}

// drawChart writes the goodput chart if -update is set. Unlike other golden files, the chart is
// never compared, because goroutine scheduling makes the results vary between runs.
func (c Curve) drawChart(t *testing.T, lines []programResults) {
	if c.Figure == "" || !updating() {
		return
	}
	x := plot.Axis{Label: "offered load, as a multiple of capacity", Min: 0.5, Max: 4, Log: true, Ticks: []float64{0.5, 1, 2, 4}, Format: "%g"}
	y := plot.Axis{Label: "goodput, % of capacity", Max: 100, Format: "%g"}
	var series []plot.Series
	for _, l := range lines {
		s := plot.Series{Name: l.name}
		for _, r := range l.results {
			percent := 100 * r.Goodput / c.Capacity
			s.X = append(s.X, r.Load)
			s.Y = append(s.Y, percent)
			for percent > 1.04*y.Max {
				y.Max += 25
			}
		}
		series = append(series, s)
	}
	for percent := 0.0; percent <= y.Max; percent += 25 {
		y.Ticks = append(y.Ticks, percent)
	}
	testkit.Golden(t, filepath.Join(repo.Root(t), "docs", "overload", c.Figure+".svg"), []byte(plot.SVG(c.Title, x, y, series)))
}
