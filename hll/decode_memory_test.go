package hll_test

import (
	"testing"
	"time"

	"github.com/distkit/distkit/hll"
	"github.com/distkit/distkit/internal/dev/testkit"
)

// Decoding a sketch should allocate only slightly more than the sketch's own size.
func TestDecodeMemoryOverhead(t *testing.T) {
	sketch, exa := must(hll.New(18, hll.WithDense())), must(hll.NewExaLogLog(17, hll.WithDense()))
	window := must(hll.NewWindow(18, time.Hour, hll.WithDense()))
	testkit.TestOpening(t, "Sketch", sketch, 1.05, 1.35)
	testkit.TestOpening(t, "ExaLogLog", exa, 1.05, 1.3)
	testkit.TestOpening(t, "Window", window, 1.05, 1.3)
}
