package assign

import "math/bits"

// urn draws nodes at random, each with a probability in proportion to its number of
// lots. It is a Fenwick tree, so a change and a draw take O(log n) time.
type urn struct {
	lots []int
	tree []int // tree[i] sums the lots of the i&-i nodes up to i-1
	sum  int
}

func newUrn(n int) *urn { return &urn{lots: make([]int, n), tree: make([]int, n+1)} }

// set gives node i that many lots.
func (u *urn) set(i, lots int) {
	more := lots - u.lots[i]
	u.lots[i] = lots
	u.sum += more
	for i++; i < len(u.tree); i += i & -i {
		u.tree[i] += more
	}
}

// draw returns the node whose lot the random number h selects. There must be at least
// one lot.
func (u *urn) draw(h uint64) int {
	hi, _ := bits.Mul64(h, uint64(u.sum))
	left := int(hi)
	i := 0
	for step := 1 << bits.Len(uint(len(u.lots))); step > 0; step >>= 1 {
		if next := i + step; next < len(u.tree) && u.tree[next] <= left {
			i = next
			left -= u.tree[next]
		}
	}
	return i
}
