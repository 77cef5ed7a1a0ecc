package hll

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// probesPerToken returns the mean number of slots that the insertions into a table examined. Tokens
// never move within a table, so each one's position records the length of its search.
func probesPerToken(table tokenTable) float64 {
	var probes, tokens int
	for i, complement := range table {
		if complement != 0 {
			probes += 1 + (i-table.home(^complement)+len(table))%len(table)
			tokens++
		}
	}
	return float64(probes) / float64(tokens)
}

// A table that a merge outgrows holds only some of the tokens, which must still be spread evenly.
// Linear probing then averages 2.5 probes per token.
func TestConcurrentMergeWork(t *testing.T) {
	source, err := New(18)
	require.NoError(t, err)
	for key := range uint64(49_000) {
		source.AddHash(key)
	}

	for _, tc := range []struct {
		name      string
		precision int
		keys      uint64 // the receiver's keys, which determine the size of the observed table
	}{
		{"small table", 18, 400},
		{"large table", 18, 13_000},
		{"conversion to dense", 14, 1600},
	} {
		t.Run(tc.name, func(t *testing.T) {
			c, err := NewConcurrent(tc.precision)
			require.NoError(t, err)
			for key := range tc.keys {
				c.AddHash(key)
			}
			outgrown := c.sparse.load()
			require.NoError(t, c.Merge(source))
			assert.Less(t, probesPerToken(outgrown), 4.0)

			want, err := New(tc.precision)
			require.NoError(t, err)
			require.NoError(t, want.Merge(source))
			assert.True(t, want.Equal(c.Snapshot()), "the result must match Sketch.Merge")
		})
	}
}
