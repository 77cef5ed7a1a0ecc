package cms_test

import (
	"strconv"
	"testing"
	"time"

	"github.com/distkit/distkit/cms"
	"github.com/distkit/distkit/internal/dev/testkit"
)

// Decoding a sketch should allocate only slightly more than the sketch's own size. The limits are
// higher with many items, because the item list is buffered before it is parsed.
func TestDecodeMemoryOverhead(t *testing.T) {
	const counters, items = 50_000, 50_000
	sketch, wide := must(cms.New(1e-4, 0.01)), must(cms.New(1e-4, 0.01)).Widen()
	window := must(cms.NewWindow(1e-3, 0.01, time.Hour))
	top, large, many := must(cms.NewTopK(10, cms.WithCounters(counters))), must(cms.NewTopK(10, cms.WithCounters(counters))), must(cms.NewTopK(items))
	trending := must(cms.NewTrending(10, time.Hour, cms.WithCounters(counters)))
	recent := must(cms.NewTopKWindow(10, time.Hour, cms.WithCounters(counters/8)))
	for h := range uint64(items) {
		key := strconv.AppendUint([]byte("key "), h, 10)
		sketch.AddHash(h)
		wide.AddHash(h)
		window.AddHash(h)
		top.Add(key)
		large.AddN(key, 1<<33)
		many.Add(key)
		trending.Add(key)
		recent.AddAt(noon.Add(time.Duration(h)*time.Hour/items), key)
	}
	testkit.TestOpening(t, "Sketch", sketch, 1.05, 1.3)
	testkit.TestOpening(t, "Sketch with wide counters", wide, 1.05, 1.3)
	testkit.TestOpening(t, "Window", window, 1.05, 1.3)
	testkit.TestOpening(t, "TopK", top, 1.05, 1.3)
	testkit.TestOpening(t, "TopK with wide counters", large, 1.05, 1.3)
	testkit.TestOpening(t, "TopK of many items", many, 1.2, 1.5)
	testkit.TestOpening(t, "Trending", trending, 1.05, 1.3)
	testkit.TestOpening(t, "TopKWindow", recent, 1.1, 2.4) // ReadFrom buffers the panes
}
