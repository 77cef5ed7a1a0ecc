package bloom_test

import (
	"testing"

	"github.com/distkit/distkit/bloom"
	"github.com/distkit/distkit/internal/dev/testkit"
)

// Decoding a filter should allocate only slightly more than the filter's own size.
func TestDecodeMemoryOverhead(t *testing.T) {
	const n = 500_000
	hashes, scalable := make([]uint64, n), must(bloom.NewScalable(1000, 0.01))
	for i := range hashes {
		hashes[i] = uint64(i)
		scalable.AddHash(uint64(i))
	}
	testkit.TestOpening(t, "Filter", must(bloom.New(n, 0.01)), 1.05, 1.3)
	testkit.TestOpening(t, "Classic", must(bloom.NewClassic(n, 0.01)), 1.05, 1.3)
	testkit.TestOpening(t, "Counting", must(bloom.NewCounting(n, 0.01)), 1.05, 1.3)
	testkit.TestOpening(t, "Static", must(bloom.NewStatic(hashes, 0.01)), 1.05, 1.3)
	testkit.TestOpening(t, "Scalable", scalable, 1.05, 1.3)
	testkit.TestOpening(t, "Rotating", must(bloom.NewRotating(n, 0.01)), 1.05, 1.3)
}
