package gossip_test

import (
	"fmt"
	"math"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/quorum/gossip"
	"github.com/stretchr/testify/require"
)

func TestCrashDoesNotChangeMembership(t *testing.T) {
	c := newCluster(t, 8)
	c.rounds(60)
	before := membership(c.tables[0])
	c.dead[5] = true
	c.rounds(15)
	require.Zero(t, c.livenessCounts("node-5")[gossip.Down])
	c.rounds(85)
	require.Equal(t, map[gossip.Liveness]int{gossip.Down: 7}, c.livenessCounts("node-5"))
	for i, tab := range c.tables {
		if i != 5 {
			require.Equal(t, before, membership(tab))
			require.Equal(t, 7, tab.Stats().Alive)
			require.False(t, tab.Up("node-5"))
			checkTable(t, tab)
		}
	}
	c.dead[5] = false // the node reconnects with its old state, as after a partition
	c.rounds(10)
	require.Equal(t, map[gossip.Liveness]int{gossip.Alive: 8}, c.livenessCounts("node-5"))
}

func TestNoFalsePositivesWithMessageLoss(t *testing.T) {
	c := newCluster(t, 8)
	c.loss = 0.3
	for range 100 {
		c.rounds(5)
		for _, tab := range c.tables {
			require.Zero(t, tab.Stats().Down)
		}
	}
}

// One observer makes a node suspect, but marking it down takes two.
func TestDownRequiresTwoObservers(t *testing.T) {
	opts := []gossip.Option{gossip.WithSuspicion(3*time.Second, 3*time.Second)}
	a, b, x := newTable(t, "a", opts...), newTable(t, "b", opts...), newTable(t, "x", opts...)
	for _, tab := range []*gossip.Table{a, b, x} {
		for _, name := range []string{"a", "b", "x"} {
			require.NoError(t, tab.Join(name, 1, ""))
		}
		tab.TickAt(noon)
	}
	pushPull(t, noon, a, x)
	pushPull(t, noon, b, x)
	pushPull(t, noon, a, b)
	require.Equal(t, gossip.Alive, a.StateAt(noon, "x").Live)

	now := noon.Add(19 * time.Second) // φ is 8 after 18.4 intervals
	a.TickAt(now)
	require.InDelta(t, 8.25, a.StateAt(now, "x").Phi, 0.01)
	require.Equal(t, gossip.Suspect, a.StateAt(now, "x").Live)
	a.TickAt(now.Add(time.Hour))
	require.Equal(t, gossip.Suspect, a.StateAt(now, "x").Live, "a single observer must never mark a node down")
	require.True(t, a.Up("x"))

	a = newTable(t, "a", opts...)
	late := now.Add(time.Hour)
	for _, name := range []string{"a", "b", "x"} {
		require.NoError(t, a.Join(name, 1, ""))
	}
	a.TickAt(noon)
	pushPull(t, noon, a, b)
	a.TickAt(late)
	b.TickAt(late)
	pushPull(t, late, a, b)
	s := a.StateAt(late, "x")
	require.Equal(t, 2, s.Observers)
	require.Equal(t, gossip.Suspect, s.Live, "the suspicion timeout has not expired yet")
	later := late.Add(3 * time.Second)
	a.TickAt(later)
	b.TickAt(later)
	require.Equal(t, gossip.Down, a.StateAt(later, "x").Live)
	require.Equal(t, gossip.Down, b.StateAt(later, "x").Live)
	require.Equal(t, gossip.Alive, a.StateAt(later, "b").Live)
	checkTable(t, a)

	pushPull(t, later, x, b) // x reconnects and learns that it is suspected
	require.Equal(t, gossip.Alive, b.StateAt(later, "x").Live)
	require.True(t, b.Up("x"))
	require.Greater(t, b.StateAt(later, "x").Incarnation, s.Incarnation, "x must refute the suspicion")
	pushPull(t, later, a, b)
	require.Equal(t, gossip.Alive, a.StateAt(later, "x").Live)
}

// Only members count as observers. Otherwise, a faulty node could mark others down by inventing
// observers.
func TestNonmemberObserversAreIgnored(t *testing.T) {
	liar, a := newTable(t, "liar", gossip.WithSuspicion(0, 0)), newTable(t, "a", gossip.WithSuspicion(0, 0))
	for _, name := range []string{"a", "x", "liar", "ghost-1", "ghost-2"} {
		require.NoError(t, liar.Join(name, 1, ""))
	}
	require.NoError(t, a.Join("a", 1, ""))
	require.NoError(t, a.Join("x", 1, ""))
	ghosts := [2]*gossip.Table{newTable(t, "ghost-1"), newTable(t, "ghost-2")}
	for _, ghost := range ghosts {
		require.NoError(t, ghost.Join("x", 1, ""))
		ghost.TickAt(noon)
		ghost.TickAt(noon.Add(time.Hour))
		pushPull(t, noon, liar, ghost)
	}
	require.Equal(t, 2, liar.StateAt(noon, "x").Observers)
	require.NoError(t, liar.Leave("ghost-1"))
	require.NoError(t, liar.Leave("ghost-2"))
	pushPull(t, noon, a, liar)
	a.TickAt(noon)
	require.Zero(t, a.StateAt(noon, "x").Observers)
	require.Equal(t, gossip.Unheard, a.StateAt(noon, "x").Live)
}

func TestUnheardMemberIsMarkedDown(t *testing.T) {
	a := newTable(t, "a", gossip.WithObservers(1), gossip.WithSuspicion(0, 0))
	require.NoError(t, a.Join("x", 1, ""))
	a.TickAt(noon)
	require.Equal(t, gossip.Unheard, a.StateAt(noon, "x").Live)
	a.TickAt(noon.Add(18 * time.Second))
	require.Equal(t, gossip.Unheard, a.StateAt(noon, "x").Live)
	a.TickAt(noon.Add(19 * time.Second))
	require.Equal(t, gossip.Down, a.StateAt(noon, "x").Live)
	require.False(t, a.Up("x"))
	require.True(t, a.Up("a"))
	require.True(t, a.Up("nobody"))
}

func TestDetector(t *testing.T) {
	d := gossip.NewDetector(100 * time.Millisecond)
	require.Zero(t, d.Phi(noon))
	now := noon
	rng := rand.New(rand.NewPCG(1, 1))
	var gaps []float64
	d.Beat(now)
	for range 2500 {
		gap := time.Duration(200+rng.IntN(200)) * time.Millisecond
		now = now.Add(gap)
		d.Beat(now)
		gaps = append(gaps, gap.Seconds())
	}
	require.Equal(t, 1000, d.Gaps())
	mean := 0.0
	for _, gap := range gaps[1500:] {
		mean += gap / 1000
	}
	for _, silence := range []float64{0.1, 1, 5.5} {
		want := -math.Log10(math.Exp(-silence / mean))
		got := d.Phi(now.Add(time.Duration(silence * float64(time.Second))))
		require.InEpsilon(t, want, got, 1e-3)
	}
	d.Beat(now.Add(time.Hour)) // an outage must not count as a gap
	require.Equal(t, 1000, d.Gaps())
	require.InDelta(t, 0.4343/mean, d.Phi(now.Add(time.Hour+time.Second)), 1e-3)
	require.Zero(t, d.Phi(now), "phi must be zero if the clock moves backward")

	burst := gossip.NewDetector(time.Second)
	for i := range 100 {
		burst.Beat(noon.Add(time.Duration(i) * time.Millisecond))
	}
	require.InDelta(t, 0.4343, burst.Phi(noon.Add(1099*time.Millisecond)), 1e-3, "the mean gap must be at least one interval")
}

func TestSuspicionTimeout(t *testing.T) {
	at := func(observers int) float64 {
		return gossip.Timeout(observers, 2, 9, time.Second, 9*time.Second).Seconds()
	}
	require.Equal(t, 9.0, at(2))
	require.InDelta(t, 9-8*math.Log(2)/math.Log(3), at(3), 1e-6)
	require.Equal(t, 1.0, at(4))
	require.Equal(t, 1.0, at(5))
	require.Equal(t, time.Second, gossip.Timeout(2, 2, 2, time.Second, 9*time.Second), "the timeout must be minimal when all members agree")
	require.Equal(t, time.Second, gossip.Timeout(1, 1, 1, time.Second, 9*time.Second))
}

// This test verifies the documented crash detection times. A node crashes after one minute, and
// another marks it suspect and then down. The exact times depend on the random choice of peers.
func TestCrashDetectionTime(t *testing.T) {
	testkit.NotUnderRace(t)
	for _, c := range []struct {
		opts          []gossip.Option
		suspect, down [2]int // minimum and maximum seconds after the crash
	}{
		{nil, [2]int{19, 28}, [2]int{21, 31}},
		{[]gossip.Option{gossip.WithPhi(2), gossip.WithSuspicion(0, 0)}, [2]int{4, 10}, [2]int{6, 12}},
	} {
		for i := range testkit.Seeds(t, testkit.Size[uint64](t, 10, 40)) {
			n := []int{3, 10}[i%2]
			cluster := newCluster(t, n, c.opts...)
			cluster.rng = rand.New(rand.NewPCG(i, 1))
			cluster.rounds(60)
			cluster.dead[n-1] = true
			crashed := fmt.Sprint("node-", n-1)
			observer := cluster.tables[0]
			wait := func(want gossip.Liveness) (seconds int) {
				for observer.State(crashed).Live < want {
					cluster.rounds(1)
				}
				return int(cluster.now.Sub(noon).Seconds()) - 60
			}
			suspect, down := wait(gossip.Suspect), wait(gossip.Down)
			requireBetween(t, c.suspect, suspect)
			requireBetween(t, c.down, down)
		}
	}
}

func requireBetween(t *testing.T, limits [2]int, seconds int) {
	t.Helper()
	require.GreaterOrEqual(t, seconds, limits[0])
	require.LessOrEqual(t, seconds, limits[1])
}

// One stall among a new member's first gaps must not multiply the time to detect its crash.
func TestDetectorAfterEarlyStall(t *testing.T) {
	d := gossip.NewDetector(time.Second)
	d.Beat(noon)
	d.Beat(noon.Add(9 * time.Second))
	require.Equal(t, 1, d.Gaps())
	const mean = (9 + 7*1) / 8.0
	require.InDelta(t, 0.4343/mean, d.Phi(noon.Add(10*time.Second)), 1e-3)
}
