package health

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

const ms = time.Millisecond

func TestSilentReplica(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := &Monitor{MinOverdueAfter: 100 * ms}
		for range 10 {
			m.RecordSuccess("b", ms)
		}
		sent := Now()
		m.MarkWaiting(m.Replica("a"), sent)
		time.Sleep(60 * ms)
		require.Equal(t, 40*ms, m.UntilSilent(m.Replica("a")))
		require.False(t, m.ShouldAvoid("a"))
		time.Sleep(40 * ms)
		m.MarkOverdue("a", sent)
		require.True(t, m.ShouldAvoid("a"))
		require.False(t, m.ShouldAvoid("b"))

		m.RecordSuccess("a", 100*ms)
		require.True(t, m.ShouldAvoid("a"), "an overdue response must not clear the silent state")
		time.Sleep(time.Second)
		require.False(t, m.ShouldAvoid("a"), "one probe per second must be allowed")
		require.True(t, m.ShouldAvoid("a"))
		m.MarkResponsive("a", ms)
		require.False(t, m.ShouldAvoid("a"))
		require.Zero(t, m.waiting.Load())
	})
}

func TestOverdueAfterTracksMedian(t *testing.T) {
	m := &Monitor{MinOverdueAfter: 100 * ms}
	require.Equal(t, 100*ms, m.OverdueAfter())
	for range 100 {
		m.RecordSuccess("a", 50*ms)
		m.RecordSuccess("b", 50*ms)
		m.RecordSuccess("c", time.Minute)
	}
	require.InEpsilon(t, 500*ms, m.OverdueAfter(), 0.125)
}

// As names come and go, a monitor forgets the departed nodes, but not those that are in use or hold
// background slots.
func TestMonitorNodeLimit(t *testing.T) {
	m := Monitor{MinOverdueAfter: time.Hour}
	gone, hung, active := m.Replica("gone"), m.Replica("hung"), m.Replica("active")
	m.MarkWaiting(gone, Now())
	m.MarkWaiting(hung, Now())
	require.True(t, (&Background{Limit: 1}).Acquire(hung))
	for i := range 3 * maxNodes {
		name := fmt.Sprint(i)
		require.Same(t, m.Replica(name), m.Replica(name))
		if i%1000 == 0 {
			require.Same(t, active, m.Replica("active"))
		}
	}

	tracked := 0
	for range m.replicas.Range {
		tracked++
	}
	require.LessOrEqual(t, tracked, maxNodes+2)
	require.NotSame(t, gone, m.Replica("gone"))
	require.Same(t, hung, m.Replica("hung"))
	require.EqualValues(t, 1, m.waiting.Load())
}

func TestHistogram(t *testing.T) {
	for d := time.Duration(1); d < time.Minute; d += 1 + d/7 {
		lo, hi := bucketStart(bucketOf(d)), bucketStart(bucketOf(d)+1)
		require.LessOrEqual(t, lo, d)
		require.Greater(t, hi, d)
		if lo > 0 {
			require.LessOrEqual(t, hi-lo, lo/8)
		}
	}
	require.Greater(t, bucketStart(bucketOf(time.Hour)), time.Minute)
}

// After the initial 10 tokens are spent, any positive rate must refill the budget, however small it
// is. Debt from Borrow must be capped.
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
	require.True(t, b.Spend(), "debt must be capped")
}

// Each replica in turn acquires as many slots as it can and never releases them. It should get half
// of the free slots, leaving the rest for other replicas.
func TestBackgroundSlotShares(t *testing.T) {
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
