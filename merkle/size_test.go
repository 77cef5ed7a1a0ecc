package merkle_test

import (
	"testing"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/merkle"
	"github.com/stretchr/testify/assert"
)

// SizeBytes must be close to the measured heap usage.
func TestSizeBytes(t *testing.T) {
	for name, opts := range optionSets {
		var tree *merkle.Tree
		used := testkit.LiveBytes(func() any {
			tree = newTree(t, opts...)
			for h := range uint64(50_000) {
				tree.PutHash(h*0x9e3779b97f4a7c15, h)
			}
			return tree
		})
		// Allow for the allocator's size classes, which add up to 12.5%.
		size := uint64(tree.SizeBytes())
		assert.LessOrEqual(t, size, used, name)
		assert.GreaterOrEqual(t, size*9/8+4096, used, name)
		assert.Less(t, tree.Clone().SizeBytes(), int(size), "%s: a clone should be smaller than the original", name)
	}
	assert.Positive(t, new(merkle.Tree).SizeBytes())
}
