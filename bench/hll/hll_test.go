package hll

import (
	"maps"
	"testing"

	"github.com/distkit/distkit/bench/bar"
	"github.com/stretchr/testify/assert"
)

// The comparison is fair only if every library does the same work, so all must produce about the
// same estimates.
func TestEstimatesAgree(t *testing.T) {
	all := maps.Clone(peers)
	all["distkit"] = ours
	for name, l := range all {
		assert.InEpsilon(t, 1000, countOp(1000)(l)(0), 0.02, name)
		assert.InEpsilon(t, rollupParts*500, unionOp(500)(l)(0), 0.04, name)
		assert.InEpsilon(t, rollupParts*3000, rollup(3000)(l)(0), 0.04, name)
		assert.InEpsilon(t, 3000, overlappingRollup(3000, 0.8)(l)(0), 0.04, name)
		assert.InEpsilon(t, million, newFilled(l, bar.Sequence(million), 0, million).roundTrip().estimate(), 0.04, name)
	}
}
