package merkle_test

import (
	"math/rand/v2"
	"testing"

	"github.com/distkit/distkit/merkle"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// Check the number of messages and bytes that a session needs for 0 to 1000 differences.
func TestSessionCost(t *testing.T) {
	const n = 20_000
	base := newTree(t)
	for i := range uint64(n) {
		base.PutHash(i*0x9e3779b97f4a7c15, i)
	}
	for d, limit := range map[int]uint64{0: 2, 1: 2, 5: 4, 8: 6, 30: 8, 100: 8, 1000: 10} {
		rng := rand.New(rand.NewPCG(57, uint64(d)))
		trials := max(4, min(40, 2000/max(d, 1)))
		items, size, messages := 0, uint64(0), uint64(0)
		for range trials {
			a, b := replicas(rng, distributions["uniform"], d, d)
			x, y := base.Snapshot(), base.Snapshot()
			for side, w := range map[*merkle.Tree]reference{x: a, y: b} {
				for h, v := range w {
					side.PutHash(h, v)
				}
			}
			got, stats := exchange(t, x, y, merkle.WithMaxMessage(1<<20))
			require.Equal(t, difference(a, b), got)
			items += len(a) + len(b)
			size += stats.BytesIn + stats.BytesOut
			messages += stats.Messages
			assert.LessOrEqual(t, stats.Messages, limit, "%d differences", d)
		}
		t.Logf("%d differences: %.1f messages, %d bytes, %.1f per item", d, float64(messages)/float64(trials), size/uint64(trials), float64(size)/float64(max(1, items)))
		assert.LessOrEqual(t, size, uint64(1024*trials+80*items), "%d differences", d)
		if d <= 1 {
			assert.LessOrEqual(t, size, uint64(trials*[]int{64, 600}[d]))
		}
	}
}

// If one side has lost most of its entries, a session in either direction should cost close to the
// 16 bytes per entry of a plain list, not the 60 bytes per item of a sketch.
func TestSessionCostAfterDataLoss(t *testing.T) {
	const n = 5000
	full := newTree(t)
	for i := range uint64(n) {
		full.PutHash(i*0x9e3779b97f4a7c15, i)
	}
	for _, left := range []uint64{0, 1, 40, 500, 2000} {
		depleted := newTree(t)
		for i := range left {
			depleted.PutHash(i*0x9e3779b97f4a7c15, i)
		}
		for name, sides := range map[string][2]*merkle.Tree{"initiator": {depleted, full}, "responder": {full, depleted}} {
			got, stats := exchange(t, sides[0], sides[1], merkle.WithMaxMessage(1<<20))
			require.Len(t, got, int(n-left))
			size := stats.BytesIn + stats.BytesOut
			t.Logf("%d of %d entries left on the %s: %d messages, %d bytes", left, n, name, stats.Messages, size)
			assert.LessOrEqual(t, size, uint64(18*n+2048), "%d entries left on the %s", left, name)
		}
	}
}
