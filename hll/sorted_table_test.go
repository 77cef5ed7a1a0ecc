package hll

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

// Random tokens must fill the table to its limit without reaching maxProbes, and duplicates must not
// count toward the limit.
func TestSortedTableFillsToLimit(t *testing.T) {
	random := rand.New(rand.NewPCG(11, 12))
	for p := uint8(MinPrecision); p <= MaxPrecision; p++ {
		want := randomTokens(random, sparseLimit(p)+1)
		tokens := slices.Clone(want)
		random.Shuffle(len(tokens), func(i, j int) { tokens[i], tokens[j] = tokens[j], tokens[i] })
		limit := len(tokens) - 1

		table := newSortedTable(limit)
		require.True(t, table.addList(tokens[:limit]), "precision %d", p)
		require.True(t, table.addList(tokens[:limit]), "precision %d, duplicates", p)
		require.False(t, table.addList(tokens[limit:]), "precision %d, over the limit", p)
		require.Equal(t, want, table.compact(), "precision %d", p)
	}
}

// The nth token with the same home slot takes n probes, so the table must stop at the first one that
// exceeds maxProbes. It must also keep that token, even if the home slot is the last one.
func TestSortedTableLimitsProbes(t *testing.T) {
	const lastIndex = 1<<tokenIndexBits - 1
	for name, index := range map[string]func(i uint32) uint32{
		"first home, increasing": func(i uint32) uint32 { return i },
		"first home, decreasing": func(i uint32) uint32 { return 1000 - i },
		"last home, increasing":  func(i uint32) uint32 { return lastIndex - 1000 + i },
		"last home, decreasing":  func(i uint32) uint32 { return lastIndex - i },
	} {
		var tokens []uint32
		for i := range uint32(1000) {
			tokens = append(tokens, index(i)<<6)
		}
		table := newSortedTable(sparseLimit(14))
		require.False(t, table.addList(tokens), name)
		require.Equal(t, slices.Sorted(slices.Values(tokens[:maxProbes+1])), table.compact(), name)
	}
}
