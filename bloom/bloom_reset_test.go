package bloom_test

import (
	"testing"
	"time"

	"github.com/distkit/distkit/bloom"
	"github.com/distkit/distkit/internal/dev/testkit"
)

// Refilling a filter after Reset must not allocate.
func TestResetKeepsMemory(t *testing.T) {
	for name, f := range map[string]interface {
		Reset()
		AddHash(h uint64) bool
	}{
		"Filter":   must(bloom.New(1000, 0.01)),
		"Classic":  must(bloom.NewClassic(1000, 0.01)),
		"Counting": must(bloom.NewCounting(1000, 0.01)),
		"Scalable": must(bloom.NewScalable(10, 0.01)),
		"Rotating": must(bloom.NewRotating(1000, 0.01)),
		"Window":   must(bloom.NewRotating(2000, 0.01, bloom.WithWindow(time.Hour))),
	} {
		testkit.NoAllocs(t, name, func() {
			f.Reset()
			for h := range uint64(2000) {
				f.AddHash(h)
			}
		})
	}
}
