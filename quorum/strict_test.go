package quorum_test

import (
	"testing"

	"github.com/distkit/distkit/quorum"
	"github.com/stretchr/testify/require"
)

func TestStrict(t *testing.T) {
	for n := 1; n <= 7; n++ {
		for r := 1; r <= n; r++ {
			for w := 1; w <= n; w++ {
				require.Equal(t, r+w > n, newCoordinator(t, n, r, w).Strict(), "%d %d %d", n, r, w)
			}
		}
	}
	c := newCoordinator(t, 3, 1, 1, quorum.WithSloppy(2))
	require.False(t, c.Strict())
	require.True(t, derive(t, c, quorum.WithPrimaries(2, 2)).Strict())
	require.False(t, derive(t, c, quorum.WithPrimaries(1, 2)).Strict(), "pr + pw = n does not guarantee an overlap")
	require.False(t, derive(t, c, quorum.WithReadLevel(quorum.All())).Strict())
	require.True(t, derive(t, c, quorum.WithReadLevel(quorum.All()), quorum.WithSloppy(0)).Strict())
	joint := parseSystem(t, "majority(a,b,c)", "majority(a,b,c)*majority(b,c,d)")
	require.True(t, derive(t, c, quorum.WithSystem(joint), quorum.WithSloppy(0)).Strict())
	require.False(t, derive(t, c, quorum.WithSystem(joint)).Strict())
}

// TestStrictAgainstBruteForce compares Strict with an exhaustive search for disjoint read and write
// quorums, over every assignment of two to five replicas to zones.
func TestStrictAgainstBruteForce(t *testing.T) {
	levels := levelModels()
	strictPairs := 0
	for n := 2; n <= 5; n++ {
		disjoint := make(map[[2]int]bool)
		zones := make([]int, n)
		for code := 0; code < pow(n, n); code++ {
			for i, rest := 0, code; i < n; i, rest = i+1, rest/n {
				zones[i] = rest % n
			}
			// Bit s of met[i] is set if replica set s satisfies level i. Bit s of mirror[i] is set
			// if the complement of s does.
			met := make([]uint64, len(levels))
			mirror := make([]uint64, len(levels))
			for i, l := range levels {
				for set := range 1 << n {
					if l.holds(set, zones) {
						met[i] |= 1 << set
						mirror[i] |= 1 << ((1<<n - 1) &^ set)
					}
				}
			}
			for i := range levels {
				for j := range levels {
					if met[i]&mirror[j] != 0 {
						disjoint[[2]int{i, j}] = true
					}
				}
			}
		}
		for i, read := range levels {
			for j, write := range levels {
				c := newCoordinator(t, n, 1, 1, quorum.WithZones(zoneOf), quorum.WithReadLevel(read.level), quorum.WithWriteLevel(write.level))
				require.Equal(t, !disjoint[[2]int{i, j}], c.Strict(), "n=%d read %v write %v", n, read.level, write.level)
				if c.Strict() {
					strictPairs++
				}
			}
		}
	}
	require.Greater(t, strictPairs, 100)
}

func pow(base, exp int) int {
	out := 1
	for range exp {
		out *= base
	}
	return out
}

// levelModel is a reference implementation of a Level. A zone is satisfied when at least need(size)
// of its size replicas respond, and the zone field selects which zones must be satisfied.
type levelModel struct {
	level quorum.Level
	zone  int // a zone index, -1 to ignore zones, -2 for EachZone or -3 for SomeZones
	some  int
	need  func(size int) int
}

func levelModels() []levelModel {
	count := func(k int) func(int) int { return func(int) int { return k } }
	var out []levelModel
	for _, share := range []levelModel{
		{level: quorum.One(), need: count(1)},
		{level: quorum.Count(2), need: count(2)},
		{level: quorum.Majority(), need: func(size int) int { return size/2 + 1 }},
		{level: quorum.All(), need: func(size int) int { return size }},
	} {
		l := share.level
		out = append(out, levelModel{l, -1, 0, share.need},
			levelModel{quorum.InZone("a", l), 0, 0, share.need}, levelModel{quorum.InZone("b", l), 1, 0, share.need},
			levelModel{quorum.EachZone(l), -2, 0, share.need},
			levelModel{quorum.SomeZones(1, l), -3, 1, share.need}, levelModel{quorum.SomeZones(2, l), -3, 2, share.need})
	}
	return out
}

// holds reports whether the replicas in the bitmask set satisfy the level, given that replica i is
// in zones[i].
func (p levelModel) holds(set int, zones []int) bool {
	var got, size [8]int
	for i, z := range zones {
		if p.zone == -1 {
			z = 0
		}
		size[z]++
		got[z] += set >> i & 1
	}
	good, all := 0, 0
	for z := range size {
		if size[z] == 0 || p.zone >= 0 && p.zone != z {
			continue
		}
		all++
		if got[z] >= p.need(size[z]) {
			good++
		}
	}
	if p.zone == -3 {
		return good >= p.some
	}
	return good == all && all > 0
}
