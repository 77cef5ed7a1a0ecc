//go:build invariants

package hll_test

import (
	"testing"
	"time"

	"github.com/distkit/distkit/hll"
	"github.com/distkit/distkit/internal/dev/testkit"
)

// Corrupt each sketch's internal state and check that the next mutation panics.
func TestInvariantsDetectCorruption(t *testing.T) {
	at := time.Unix(0, 0)
	sparse, dense, merged := must(hll.New(6)), must(hll.New(6, hll.WithDense())), must(hll.New(6, hll.WithDense()))
	exaSparse, exa, window := must(hll.NewExaLogLog(6)), must(hll.NewExaLogLog(6, hll.WithDense())), must(hll.NewWindow(4, time.Hour, hll.WithPanes(4)))
	for h := range uint64(8) {
		sparse.AddHash(h)
		dense.AddHash(h)
		merged.AddHash(h)
		exaSparse.AddHash(h)
		exa.AddHash(h)
		window.AddHashAt(at, h)
	}
	for name, d := range map[string]struct {
		corrupt, change func()
		want            string
	}{
		"sparse Sketch loses keys":    {sparse.ClearTokens, func() { sparse.AddHash(99) }, "hll.Sketch breaks an invariant: key 0x"},
		"dense Sketch loses keys":     {func() { clear(dense.Registers()) }, func() { dense.AddHash(99) }, "hll.Sketch breaks an invariant: key 0x"},
		"dense Sketch has wrong sums": {func() { merged.Registers()[0] = 60 }, func() { _ = merged.Merge(must(hll.New(6))) }, "but the registers add up to"},
		"sparse ExaLogLog loses keys": {exaSparse.ClearTokens, func() { exaSparse.AddHash(99) }, "hll.ExaLogLog breaks an invariant: key 0x"},
		"dense ExaLogLog loses keys":  {func() { clear(exa.Registers()) }, func() { exa.AddHash(99) }, "hll.ExaLogLog breaks an invariant: key 0x"},
		"Window has keys in no pane":  {func() { window.Union().AddHash(100) }, func() { window.AddHashAt(at, 99) }, "differs from the union of the panes"},
	} {
		t.Run(name, func(t *testing.T) {
			d.corrupt()
			testkit.BreaksInvariant(t, d.want, d.change)
		})
	}
}
