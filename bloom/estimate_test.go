package bloom_test

import (
	"math"
	"testing"

	"github.com/distkit/distkit/bloom"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestFullAndMergedFilterEstimates(t *testing.T) {
	full := bloom.NewBlocks(2, false)
	for i := range full.Words() {
		full.Words()[i] = math.MaxUint64
	}
	assert.Equal(t, 1.0, full.EstimatedFPR())
	assert.InDelta(t, 64*math.Log(512), full.EstimatedCount(), 1e-9)

	const n = 100_000
	a, b := must(bloom.New(2*n, 0.01)), must(bloom.New(2*n, 0.01))
	for i := range n {
		a.AddHash(uint64(i))
		b.AddHash(uint64(i + n/2))
	}
	u := a.Clone()
	require.NoError(t, u.Merge(b))
	assert.InEpsilon(t, 1.5*n, u.EstimatedCount(), 0.01)
	assert.InDelta(t, n/2, a.EstimatedCount()+b.EstimatedCount()-u.EstimatedCount(), 0.02*n)
	checkFilter(t, u)
}
