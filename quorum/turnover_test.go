package quorum_test

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distkit/distkit/internal/testkit"
	"github.com/distkit/distkit/quorum"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// A coordinator that has seen more node names than it tracks must handle a hung replica as a new
// coordinator does.
func TestHungReplicaAfterTurnover(t *testing.T) {
	testkit.NotUnderRace(t)
	for _, pods := range []int{0, 20_000} {
		synctest.Test(t, func(t *testing.T) {
			c := newCoordinator(t, 3, 2, 2)
			// Each pod responds last, so its call moves to the background and its name is tracked.
			slowPod := quorum.WriteOp{Call: func(_ context.Context, t quorum.Target) error {
				if t.Node != "a" && t.Node != "b" {
					time.Sleep(ms)
				}
				return nil
			}}
			for i := range pods {
				_, err := quorum.Write(t.Context(), c, []string{"a", "b", fmt.Sprint("pod-", i)}, slowPod)
				require.NoError(t, err)
				time.Sleep(ms)
			}

			var slowest time.Duration
			for range 2000 {
				start := time.Now()
				_, err := quorum.Write(t.Context(), c, abc, quorum.WriteOp{Call: hangOn("c")})
				require.NoError(t, err)
				slowest = max(slowest, time.Since(start))
			}
			assert.Equal(t, ms, slowest, "after %d pods", pods)
			closeAndCheck(t, c)
		})
	}
}
