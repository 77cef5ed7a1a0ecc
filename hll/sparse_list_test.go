package hll

import (
	"math/bits"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestSearchInLongLists(t *testing.T) {
	random := rand.New(rand.NewPCG(5, 6))
	for name, distort := range map[string]func(uint32) uint32{
		"uniform":      func(token uint32) uint32 { return token },
		"low":          func(token uint32) uint32 { return token >> 8 },
		"high":         func(token uint32) uint32 { return ^(token >> 8) },
		"two clusters": func(token uint32) uint32 { return token & 0x8000ffff },
	} {
		list := randomTokens(random, 3000)
		for i := range list {
			list[i] = distort(list[i])
		}
		slices.Sort(list)
		list = slices.Compact(list)
		for _, present := range list {
			for _, token := range []uint32{present - 1, present, present + 1, random.Uint32()} {
				wantIndex, wantFound := slices.BinarySearch(list, token)
				index, found := search(list, token)
				require.Equal(t, wantIndex, index, "%s: token %#x", name, token)
				require.Equal(t, wantFound, found, "%s: token %#x", name, token)
			}
		}
	}
}

// The two ends of unionLen can meet in many ways, so try every pair of subsets of a few tokens.
func TestUnionLen(t *testing.T) {
	tokens := []uint32{0, 1, 64, 1<<31 - 1, 1 << 31, 1<<32 - 2, 1<<32 - 1}
	subset := func(mask uint) (list []uint32) {
		for i, token := range tokens {
			if mask>>i&1 != 0 {
				list = append(list, token)
			}
		}
		return list
	}
	for a := range uint(1) << len(tokens) {
		for b := range uint(1) << len(tokens) {
			require.Equal(t, bits.OnesCount(a|b), unionLen(subset(a), subset(b)), "subsets %b and %b", a, b)
		}
	}
}

// A long list must be converted to pages only when a new token is added, not for a duplicate.
func TestListIsPagedWhenItGrows(t *testing.T) {
	list := randomTokens(rand.New(rand.NewPCG(7, 8)), 2000)
	set := newTokenSet(slices.Clone(list[1:]))
	assert.False(t, set.add(list[1], sparseLimit(14)))
	assert.Nil(t, set.paged)
	assert.True(t, set.add(list[0], sparseLimit(14)))
	assert.NotNil(t, set.paged)
	assert.Equal(t, list, set.sorted())
	assert.NoError(t, set.check())
}

// Above maxExactTokens, Estimate needs the zero counts. A paged set maintains them, whereas a list
// would have to recompute them on every call.
func TestVeryLongListIsPagedImmediately(t *testing.T) {
	set := newTokenSet(randomTokens(rand.New(rand.NewPCG(7, 8)), maxExactTokens+100))
	assert.NotNil(t, set.paged)
}

// The tokens cover every register value, including those that depend on a token's zeros.
func TestAddRegistersMatchesAddRegister(t *testing.T) {
	random := rand.New(rand.NewPCG(9, 10))
	for p := MinPrecision; p <= MaxPrecision; p++ {
		bulk, err := New(p, WithDense())
		require.NoError(t, err)
		single := bulk.Clone()
		for range 20 {
			list := randomTokens(random, 200)
			for i := range list[:100] {
				index := random.Uint32N(8)<<(tokenIndexBits-p) | random.Uint32N(1<<random.IntN(tokenIndexBits-p))
				list[2*i%len(list)] = index<<6 | random.Uint32N(maxTokenZeros+1)
			}
			bulk.addRegisters(list)
			for _, token := range list {
				single.addRegister(token)
			}
			require.Equal(t, single.stats, bulk.stats, "precision %d", p)
		}
		require.Equal(t, single.regs, bulk.regs, "precision %d", p)
	}
}

// A sparse snapshot should use 4 bytes per key, plus at most 20% for size-class rounding.
func TestSnapshotHasNoSpareCapacity(t *testing.T) {
	for _, n := range []int{65, 600, 900, 1400, 2100, 3072} {
		c, err := NewConcurrent(14)
		require.NoError(t, err)
		for h := range uint64(n) {
			c.AddHash(h)
		}
		assert.LessOrEqual(t, c.Snapshot().SizeBytes(), 4*n*6/5, "%d keys", n)
	}
}
