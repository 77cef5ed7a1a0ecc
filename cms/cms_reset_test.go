package cms_test

import (
	"testing"
	"time"

	"github.com/distkit/distkit/cms"
	"github.com/distkit/distkit/internal/dev/testkit"
)

// Refilling a sketch after Reset must not allocate.
func TestResetKeepsMemory(t *testing.T) {
	now := time.Unix(1e9, 0)
	sketch, wide := must(cms.New(0.01, 0.01)), must(cms.New(0.01, 0.01)).Widen()
	concurrent, conservative := must(cms.NewConcurrent(0.01, 0.01)), must(cms.NewConcurrent(0.01, 0.01, cms.WithConservative()))
	top, large := must(cms.NewTopK(20)), must(cms.NewTopK(20))
	trending, window := must(cms.NewTrending(20, time.Hour)), must(cms.NewWindow(0.01, 0.01, time.Hour))
	recent := must(cms.NewTopKWindow(20, time.Hour))
	for _, c := range []struct {
		name  string
		reset func()
		add   func(h uint64)
	}{
		{"Sketch", sketch.Reset, func(h uint64) { sketch.AddHash(h) }},
		{"Sketch with wide counters", wide.Reset, func(h uint64) { wide.AddHash(h) }},
		{"Concurrent", concurrent.Reset, func(h uint64) { concurrent.AddHash(h) }},
		{"conservative Concurrent", conservative.Reset, func(h uint64) { conservative.AddHash(h) }},
		{"TopK", top.Reset, func(h uint64) { top.AddHash(h, nil) }},
		{"TopK with large counts", large.Reset, func(h uint64) { large.AddHashN(h, nil, 1<<40) }},
		{"Trending", trending.Reset, func(h uint64) { trending.AddHashAt(now.Add(time.Duration(h)*time.Minute), h, nil) }},
		{"TopKWindow", recent.Reset, func(h uint64) { recent.AddAt(now.Add(time.Duration(h)*time.Minute), nil) }},
		{"Window", window.Reset, func(h uint64) { window.AddHashAt(now.Add(time.Duration(h)*time.Minute), h) }},
	} {
		testkit.NoAllocs(t, c.name, func() {
			c.reset()
			for h := range uint64(200) {
				c.add(h)
			}
		})
	}
}
