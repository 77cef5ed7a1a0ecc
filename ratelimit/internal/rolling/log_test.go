package rolling

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

// A log of many blocks must agree with a plain list of each entry's events.
func TestLongLogMatchesReference(t *testing.T) {
	for seed := range uint64(8) {
		rnd := rand.New(rand.NewPCG(seed, 0))
		var l log
		var events []int64 // of the unexpired entries
		remove := func(i, step int, n int64) {
			for ; 0 <= i && i < len(events); i += step {
				removed := min(n, events[i])
				events[i] -= removed
				n -= removed
			}
			events = slices.DeleteFunc(events, func(n int64) bool { return n == 0 })
		}
		usedOffsets := false
		for step := range 3000 {
			switch op := rnd.IntN(100); {
			case op < 20 || len(events) == 0:
				for range 1 + rnd.IntN(60) {
					l.now++
					events = append(events, 10+rnd.Int64N(100))
					l.add(events[len(events)-1])
				}
			case op < 22:
				expired := 1 + rnd.IntN(len(events))/(1+rnd.IntN(4))
				l.trim(l.entries[l.expired+expired-1].at)
				events = events[expired:]
				if rnd.IntN(4) == 0 {
					l.shrink()
				}
			case op < 24:
				n := rnd.Int64N(1 << rnd.IntN(16))
				l.removeNewest(n)
				remove(len(events)-1, -1, n)
			default:
				first, n := rnd.IntN(len(events)+1), rnd.Int64N(1<<rnd.IntN(9))
				l.removeFrom(l.expired+first, n)
				remove(first, 1, n)
			}
			usedOffsets = usedOffsets || l.offsets != nil
			got := make([]int64, len(l.entries)-l.expired)
			for i := range got {
				got[i] = l.eventsFrom(l.expired+i) - l.eventsFrom(l.expired+i+1)
			}
			require.True(t, slices.Equal(events, got), "seed %d, step %d: the entries differ", seed, step)
		}
		require.True(t, usedOffsets, "seed %d", seed)
	}
}
