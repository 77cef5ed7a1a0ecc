package cms_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/distkit/distkit/cms"
	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/stretchr/testify/require"
)

// Each of 100 processes sees 250 keys of its own 20 times, and one shared key 10 times. The shared
// key leads by far, but is below the top 200 in every process. This tests the warning in the
// TopK.Merge comment, and both of its remedies.
func TestTopKMergeKeyBelowEveryPart(t *testing.T) {
	testkit.SkipUnlessLong(t, "it merges 100 parts for each case")
	testkit.SkipIfShortOrInstrumented(t)
	const processes, sharedTotal = 100, 1000
	merged := func(k int, sharedCount func(process int) int) *cms.TopK {
		rnd := rand.New(rand.NewPCG(1, 2))
		sum := must(cms.NewTopK(k))
		for process := range processes {
			events := append(repeatedKeys(fmt.Sprint(process, "/"), 250, 20), slices.Repeat([]string{"shared"}, sharedCount(process))...)
			part := must(cms.NewTopK(k))
			for _, i := range rnd.Perm(len(events)) {
				part.AddString(events[i])
			}
			require.NoError(t, sum.Merge(part))
		}
		return sum
	}
	evenly := func(int) int { return sharedTotal / processes }
	requireLeads := func(t *testing.T, top *cms.TopK) {
		first := slices.Collect(top.Items())[0]
		require.Equal(t, "shared", first.Key)
		require.GreaterOrEqual(t, first.Count, uint64(sharedTotal))
		require.LessOrEqual(t, first.Count-first.Error, uint64(sharedTotal))
	}

	t.Run("missing", func(t *testing.T) {
		top := merged(200, evenly)
		require.False(t, top.ContainsString("shared"))
		require.GreaterOrEqual(t, top.CountString("shared"), uint64(sharedTotal))
		for item := range top.Items() {
			require.Less(t, item.Count-item.Error, top.MinCount(), "nothing reveals that %q may be outranked", item.Key)
		}
	})
	t.Run("larger k", func(t *testing.T) { requireLeads(t, merged(400, evenly)) })
	for _, owner := range []int{0, processes - 1} {
		t.Run(fmt.Sprint("all events in part ", owner), func(t *testing.T) {
			requireLeads(t, merged(200, func(process int) int {
				if process == owner {
					return sharedTotal
				}
				return 0
			}))
		})
	}
}
