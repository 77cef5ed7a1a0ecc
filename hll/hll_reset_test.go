package hll_test

import (
	"testing"
	"time"

	"github.com/distkit/distkit/hll"
	"github.com/distkit/distkit/internal/dev/testkit"
)

// Refilling a sketch after Reset must not allocate. Large sketches retain all of their memory only
// from the second Reset onward, so warm up with one round first.
func TestResetKeepsMemory(t *testing.T) {
	now := time.Unix(1e9, 0)
	for _, keys := range testkit.Size(t, []uint64{100, 4000}, []uint64{100, 2000, 20_000}) {
		sketch, exa, window := must(hll.New(14)), must(hll.NewExaLogLog(12)), must(hll.NewWindow(10, time.Hour))
		concurrent, redis := must(hll.NewConcurrent(10)), hll.NewRedis()
		for _, c := range []struct {
			name  string
			reset func()
			add   func(h uint64)
		}{
			{"Sketch", sketch.Reset, func(h uint64) { sketch.AddHash(h) }},
			{"ExaLogLog", exa.Reset, func(h uint64) { exa.AddHash(h) }},
			{"Concurrent", concurrent.Reset, func(h uint64) { concurrent.AddHash(h) }},
			{"Window", window.Reset, func(h uint64) { window.AddHashAt(now.Add(time.Duration(h)*time.Minute), h) }},
			{"Redis", redis.Reset, func(h uint64) { redis.Add([]byte{byte(h), byte(h >> 8)}) }},
		} {
			again := func() {
				c.reset()
				for h := range keys {
					c.add(h)
				}
			}
			again()
			testkit.NoAllocs(t, c.name, again)
		}
	}
}

// With WithDense, refilling a large sketch must not allocate even after the first Reset.
func TestResetWithDense(t *testing.T) {
	sketch, exa := must(hll.New(14, hll.WithDense())), must(hll.NewExaLogLog(12, hll.WithDense()))
	for name, c := range map[string]struct {
		reset func()
		add   func(h uint64) bool
	}{"Sketch": {sketch.Reset, sketch.AddHash}, "ExaLogLog": {exa.Reset, exa.AddHash}} {
		testkit.NoAllocs(t, name, func() {
			c.reset()
			for h := range uint64(20_000) {
				c.add(h)
			}
		})
	}
}
