package vclock

import (
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestBaselineMatchesClock(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	random := func(int) uint64 { return rng.Uint64N(3) }
	for range 1000 {
		a, b := dots(3, random), dots(3, random)
		require.Equal(t, a.clock().Compare(b.clock()), a.compare(b), "%v, %v", a, b)
		require.Equal(t, a.clock().Merge(b.clock()), a.merge(b).clock())
		require.Equal(t, a.clock().Tick(actors[1]), a.tick(actors[1]).clock())
	}
}
