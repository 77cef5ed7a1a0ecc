package quorum_test

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/quorum"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// As long as a quorum is healthy, 50 concurrent requests must all succeed despite hung replicas.
// This must hold for any hedge budget, for both cold and warm coordinators, and even if the
// deadline expires before a call would normally become overdue.
func TestHealthyQuorumWithHungReplicas(t *testing.T) {
	type opts = []quorum.Option
	hedge := quorum.WithHedge(quorum.Hedge{})
	sloppy := quorum.WithSloppy(2)
	for name, x := range map[string]struct {
		n, r, w int
		opts    opts
		hung    []string
		write   bool
	}{
		"hedged":                      {3, 2, 2, opts{hedge}, []string{"a"}, false},
		"hedged, tiny budget":         {3, 2, 2, opts{quorum.WithHedge(quorum.Hedge{Budget: 1e-9, Min: time.Hour})}, []string{"b"}, false},
		"hedged, R = 1":               {3, 1, 3, opts{hedge}, []string{"a", "b"}, false},
		"hedged, 3 of 5":              {5, 3, 3, opts{hedge}, []string{"a", "d"}, false},
		"R = 1":                       {3, 1, 3, nil, []string{"a", "b"}, false},
		"sloppy read":                 {3, 2, 2, opts{sloppy}, []string{"a", "b"}, false},
		"sloppy write":                {3, 2, 2, opts{sloppy}, []string{"a", "b"}, true},
		"sloppy write, hung fallback": {3, 2, 3, opts{sloppy}, []string{"a", "d"}, true},
		"short timeout":               {3, 2, 3, opts{sloppy, quorum.WithStragglerTimeout(20 * ms)}, []string{"a"}, true},
	} {
		for _, warm := range []int{0, 100} {
			for _, timeout := range []time.Duration{40 * ms, time.Second} {
				t.Run(fmt.Sprintf("%s/warm=%d/%v", name, warm, timeout), func(t *testing.T) {
					synctest.Test(t, func(t *testing.T) {
						c := newCoordinator(t, x.n, x.r, x.w, x.opts...)
						request := func(call func(context.Context, quorum.Target) error) {
							ctx, cancel := context.WithTimeout(t.Context(), timeout)
							defer cancel()
							var err error
							if x.write {
								_, err = quorum.Write(ctx, c, abcde, quorum.WriteOp{Call: call})
							} else {
								_, err = quorum.Read(ctx, c, abcde, quorum.Op[int]{Merge: keepFirst[int], Call: func(ctx context.Context, t quorum.Target) (int, error) {
									return 1, call(ctx, t)
								}})
							}
							if err != nil {
								t.Error(err)
							}
						}
						runConcurrently(1, warm, func() { request(hangOn()) })
						runConcurrently(50, 1, func() { request(hangOn(x.hung...)) })
						closeAndCheck(t, c)
					})
				})
			}
		}
	}
}

// A deadline that is too short for a healthy owner must not cause later reads to avoid that owner.
// Reads with short deadlines must still learn to avoid an owner that really hangs.
func TestShortDeadlines(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newCluster()
		s.delay = map[string]time.Duration{"a": 10 * ms, "b": 10 * ms, "c": 10 * ms}
		c := newCoordinator(t, 3, 1, 3)
		read := func(timeout time.Duration) (string, time.Duration) {
			ctx, cancel := context.WithTimeout(t.Context(), timeout)
			defer cancel()
			start := time.Now()
			res, err := quorum.Read(ctx, c, abc, s.op())
			synctest.Wait()
			if err != nil {
				return "", time.Since(start)
			}
			return res.Replies[0].Target.Node, time.Since(start)
		}
		node, _ := read(ms)
		require.Empty(t, node)
		advance(time.Second)
		node, _ = read(time.Second)
		require.Equal(t, "a", node)

		s.delay["a"] = time.Hour
		slow := 0
		for range 50 {
			node, took := read(80 * ms)
			require.Equal(t, "b", node)
			if took > 10*ms {
				slow++
			}
		}
		require.LessOrEqual(t, slow, 4)
		closeAndCheck(t, c)
	})
}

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
