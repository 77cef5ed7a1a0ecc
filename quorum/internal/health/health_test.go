package health

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

const ms = time.Millisecond

func TestSilence(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := &Monitor{MinPatience: 100 * ms}
		for range 10 {
			m.Answered("b", ms)
		}
		sent := Now()
		m.Await(m.Replica("a"), sent)
		time.Sleep(60 * ms)
		require.Equal(t, 40*ms, m.SilentIn(m.Replica("a")))
		require.False(t, m.Avoid("a"))
		time.Sleep(40 * ms)
		m.Overdue("a", sent)
		require.True(t, m.Avoid("a"))
		require.False(t, m.Avoid("b"))

		m.Answered("a", 100*ms)
		require.True(t, m.Avoid("a"), "a late answer does not count")
		time.Sleep(time.Second)
		require.False(t, m.Avoid("a"), "the probe")
		require.True(t, m.Avoid("a"))
		m.MarkResponsive("a", ms)
		require.False(t, m.Avoid("a"))
		require.Zero(t, m.awaited.Load())
	})
}

func TestPatienceFollowsTheMedian(t *testing.T) {
	m := &Monitor{MinPatience: 100 * ms}
	require.Equal(t, 100*ms, m.Patience())
	for range 100 {
		m.Answered("a", 50*ms)
		m.Answered("b", 50*ms)
		m.Answered("c", time.Minute)
	}
	require.InEpsilon(t, 500*ms, m.Patience(), 0.125)
}

func TestMemoryForNodesIsBounded(t *testing.T) {
	var m Monitor
	for i := range maxNodes {
		m.Replica(fmt.Sprint(i))
	}
	require.Same(t, m.Replica("0"), m.Replica("0"))
	require.NotSame(t, m.Replica("new"), m.Replica("new"))
}

func TestHistogram(t *testing.T) {
	for d := time.Duration(1); d < time.Minute; d += 1 + d/7 {
		lo, hi := edge(bucketOf(d)), edge(bucketOf(d)+1)
		require.LessOrEqual(t, lo, d)
		require.Greater(t, hi, d)
		if lo > 0 {
			require.LessOrEqual(t, hi-lo, lo/8)
		}
	}
	require.Greater(t, edge(bucketOf(time.Hour)), time.Minute)
}

// With every rate above 0, reads refill the budget after the first ten calls are spent.
func TestBudget(t *testing.T) {
	for _, rate := range []float64{0.0009, 1e-12} {
		var b Budget
		for range 10 {
			require.True(t, b.Spend())
		}
		require.False(t, b.Spend())
		b.Earn(rate)
		require.Less(t, b.spent.Load(), int64(tokenCap))
	}
	var b Budget
	for range 1000 {
		b.Borrow()
	}
	b.Earn(100)
	require.False(t, b.Spend())
	b.Earn(1)
	require.True(t, b.Spend(), "the debt has a limit")
}

// Replicas that take slots in turn, and never give one back, leave some for the next.
func TestShares(t *testing.T) {
	for limit, want := range map[int64][]int{0: {0, 0}, 1: {1, 0}, 2: {1, 1, 0}, 9: {4, 2, 1}, 10: {5, 2, 1}, 64: {32, 16, 8}} {
		b := Background{Limit: limit}
		for _, share := range want {
			r := new(Replica)
			held := 0
			for b.Acquire(r) {
				held++
			}
			require.Equal(t, share, held, "limit %d", limit)
			require.Equal(t, limit > 0, b.Full(r))
		}
	}
}
