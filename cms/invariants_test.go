//go:build invariants

package cms_test

import (
	"testing"
	"time"

	"github.com/distkit/distkit/cms"
	"github.com/distkit/distkit/internal/dev/testkit"
)

// Corrupt each sketch's internal state and check that the next mutation panics.
func TestInvariantsDetectCorruption(t *testing.T) {
	sketch := func(opts ...cms.Option) *cms.Sketch {
		s := must(cms.NewSize(20, 3, opts...))
		for h := range uint64(10) {
			s.AddHashN(h, 3)
		}
		return s
	}
	lost, extra, merged := sketch(), sketch(cms.WithConservative()), sketch()
	top, trend, window := must(cms.NewTopK(20)), must(cms.NewTrending(20, time.Hour)), must(cms.NewWindow(0.1, 0.1, time.Hour))
	for h := range uint64(10) {
		top.AddHash(h, []byte("key"))
		trend.AddHashAt(noon, h, []byte("key"))
		window.AddHashAt(noon, h)
	}
	recent := must(cms.NewTopKWindow(20, time.Hour))
	recent.AddStringAt(noon, "key")
	for name, d := range map[string]struct {
		corrupt, change func()
		want            string
	}{
		"Sketch loses counts":                {func() { clear(lost.Narrow()) }, func() { lost.AddHash(99) }, "cms.Sketch breaks an invariant: key 0x"},
		"Sketch has extra counts":            {func() { extra.Narrow()[0] += 40 }, func() { extra.AddHash(99) }, "cms.Sketch breaks an invariant: row sum"},
		"Sketch loses counts before a merge": {func() { clear(merged.Narrow()) }, func() { _ = merged.Merge(must(cms.NewSize(20, 3))) }, "cms.Sketch breaks an invariant: key 0x"},
		"TopK loses a slot":                  {top.ClearIndex, func() { top.AddHash(99, nil) }, "cms.TopK breaks an invariant: key 0x"},
		"Trending loses a slot":              {trend.ClearIndex, func() { trend.AddHashAt(noon, 99, nil) }, "cms.Trending breaks an invariant: 11 slots of 20, 1 in the index"},
		"TopKWindow loses its newest pane":   {recent.ClearNewestPane, func() { _ = recent.Merge(must(cms.NewTopKWindow(20, time.Hour))) }, "cms.TopKWindow breaks an invariant: newest pane is empty"},
		"Window has extra counts":            {func() { window.Narrow()[0] += 100 }, func() { window.AddHashAt(noon, 99) }, "cms.Window breaks an invariant: cms: corrupt encoding: row sum"},
	} {
		t.Run(name, func(t *testing.T) {
			d.corrupt()
			testkit.BreaksInvariant(t, d.want, d.change)
		})
	}
}
