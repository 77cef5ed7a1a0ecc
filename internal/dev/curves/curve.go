package curves

import (
	"context"
	"flag"
	"slices"
	"testing"
	"time"

	"github.com/distkit/distkit/internal/dev/testkit"
)

var whole = flag.Bool("whole", false, "measure every point of each curve, and compare with the latest release")

// loads lists the points that -whole measures, as multiples of capacity.
var loads = []float64{0.5, 0.9, 1.1, 2, 4}

// Curve describes a load test of one scenario in one configuration. Each load level at which it is
// measured is called a point. To vary the round-trip time or a size, use one Curve per subtest.
type Curve struct {
	// Distkit starts the program under test, and Plain starts the baseline. Each is called once per
	// point and must use t.Cleanup to stop its program.
	Distkit, Plain func(t *testing.T, w *World) Program

	Capacity float64       // requests per second that the dependency or limit can handle
	Limited  bool          // Capacity is a configured distkit limit, so rule 2 requires 90% of it
	Distance time.Duration // round-trip time of World.Network
	Deadline time.Duration // per-request timeout, or 0 for none
	Duration time.Duration // how long the load lasts
	Recovery time.Duration // documented time to return to normal after an overload
	RealTime bool          // use the real clock, for real sockets; skips latency, work and stored-result checks

	Gate   []float64 // loads that run without -whole, as in CI, and whose results are stored
	Long   bool      // the Gate loads are expensive; see [SkipUnlessLong]
	Except Exception // looser bounds for rules that the scenario cannot satisfy
	Figure string    // if set, -whole -update plots goodput to docs/overload/<Figure>.svg
	Title  string    // the plot's title
}

// Program is a system under load.
type Program struct {
	// Request sends the i-th request and returns nil if it succeeds.
	Request func(ctx context.Context, i int) error
	// Neighbor optionally sends a request that does not use the overloaded resource. It is called
	// at a low, constant rate.
	Neighbor func(ctx context.Context, i int) error
	// Promise optionally checks any other documented guarantees. It is called after the last
	// request completes.
	Promise func() error
}

// SkipUnlessLong skips an expensive scenario unless DISTKIT_LONG_TESTS is 1, as in CI, or -whole or
// -update is set.
func SkipUnlessLong(t *testing.T) {
	t.Helper()
	if !testkit.Long(t) && !*whole && !updating() {
		t.Skip("expensive scenario: set DISTKIT_LONG_TESTS=1")
	}
}

// Check measures a curve, and fails the test if distkit violates a rule or a stored result has
// changed. Call it at most once per test or subtest, because results are stored by test name.
func Check(t *testing.T, c Curve) {
	t.Helper()
	if testing.Short() {
		t.Skip("long simulation: skipped with -short")
	}
	testkit.NotUnderRace(t)
	points := c.Gate
	if *whole {
		points = slices.Compact(slices.Sorted(slices.Values(slices.Concat(loads, c.Gate))))
	}
	if len(points) == 0 {
		t.Skip("this curve runs only with -whole")
	}
	if c.Long {
		SkipUnlessLong(t)
	}

	ours := c.measureAll(t, c.Distkit, points)
	if reportToParent(t, ours) {
		return
	}
	baseline := c.measureAll(t, c.Plain, points)
	lines := []programResults{{"distkit", ours}, {"baseline", baseline}}
	if *whole {
		c.drawChart(t, lines)
		lines = append(lines, measureRelease(t))
	}
	t.Log(c.table(lines, baseline))

	for i := range points {
		for _, f := range c.violations(ours[i], baseline[i]) {
			t.Errorf("at %g times the capacity: %v", points[i], f)
		}
	}
	if !c.RealTime && len(c.Gate) > 0 {
		c.checkStored(t, slices.DeleteFunc(ours, func(r result) bool { return !slices.Contains(c.Gate, r.Load) }))
	}
}
