package main

import (
	"strings"
	"testing"

	"github.com/distkit/distkit/examples/internal/storage"
	"github.com/distkit/distkit/hll"
	"github.com/stretchr/testify/assert"
)

// A short run may have nothing to compute a percentage from.
func TestFindingsWithoutSamples(t *testing.T) {
	var out strings.Builder
	r := report{out: &out, clients: new(hll.Sketch), sides: make([][]string, 2)}
	r.printFindings(storage.Stats{})
	assert.NotRegexp(t, `[ (]-[ ,)]|NaN`, out.String())
	assert.Contains(t, out.String(), "no unnecessary segment reads")
	assert.Contains(t, out.String(), "no block reads")

	r.printFindings(storage.Stats{Skipped: 3, FalseReads: 1, DiskReads: 2})
	assert.Contains(t, out.String(), "filters avoided 75.0% of 4 unnecessary segment reads")
	assert.Contains(t, out.String(), "0.0% of 2 block reads were cache hits")
}
