package gossip_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/quorum/gossip"
	"github.com/stretchr/testify/require"
)

// busyCluster simulates a cluster on a loaded machine. Members tick every 50 ms at different
// offsets, and occasionally pause for 100 ms.
type busyCluster struct {
	t            testing.TB
	rng          *rand.Rand
	now          time.Time
	tables       []*gossip.Table
	next         []time.Time // when each node ticks next
	paused       []time.Time
	dead         int
	pausePercent int // percentage of ticks that start a 100 ms pause
}

const busyInterval = 50 * time.Millisecond

func newBusyCluster(t testing.TB, n int, seed uint64) *busyCluster {
	b := &busyCluster{t: t, rng: rand.New(rand.NewPCG(seed, 9)), now: noon, dead: -1, pausePercent: 5}
	for i := range n {
		tab := newTable(t, fmt.Sprint("n", i), gossip.WithInterval(busyInterval),
			gossip.WithSuspicion(4*busyInterval, 20*busyInterval))
		for j := range n {
			require.NoError(t, tab.Join(fmt.Sprint("n", j), 1, ""))
		}
		b.tables = append(b.tables, tab)
		b.next = append(b.next, noon.Add(time.Duration(b.rng.Int64N(int64(busyInterval)))))
	}
	b.paused = make([]time.Time, n)
	return b
}

func (b *busyCluster) up(i int) bool { return i != b.dead && !b.now.Before(b.paused[i]) }

// run advances time by d in 5 ms steps, and calls each after every step.
func (b *busyCluster) run(d time.Duration, each func()) {
	for end := b.now.Add(d); b.now.Before(end); {
		b.now = b.now.Add(busyInterval / 10)
		for i, tab := range b.tables {
			if !b.up(i) || b.now.Before(b.next[i]) {
				continue
			}
			b.next[i] = b.now.Add(busyInterval)
			if b.rng.IntN(100) < b.pausePercent {
				b.paused[i] = b.now.Add(100 * time.Millisecond)
				continue
			}
			tab.TickAt(b.now)
			if j := b.rng.IntN(len(b.tables)); j != i && b.up(j) {
				pushPull(b.t, b.now, tab, b.tables[j])
			}
		}
		each()
	}
}

// detectionTimes runs simulations in which one of five nodes crashes. It returns the times until
// all survivors had marked the node down, in ascending order.
func detectionTimes(t testing.TB, pausePercent int) []time.Duration {
	var took []time.Duration
	for seed := range testkit.Size[uint64](t, 10, 40) {
		b := newBusyCluster(t, 5, seed)
		b.pausePercent = pausePercent
		b.run(5*time.Second, func() {})
		b.dead = int(seed % 5)
		killed := b.now
		last := b.now
		name := fmt.Sprint("n", b.dead)
		b.run(5*time.Second, func() {
			for i, tab := range b.tables {
				if i != b.dead && tab.Up(name) {
					last = b.now
				}
			}
		})
		took = append(took, last.Sub(killed))
	}
	slices.Sort(took)
	return took
}

// TestDetectionLatencyUnderLoad bounds the crash detection time with the settings of
// examples/dynamo. Pauses lengthen the mean gap between heartbeats, so it takes a longer silence to
// suspect a node.
func TestDetectionLatencyUnderLoad(t *testing.T) {
	testkit.NotUnderRace(t)
	idle, loaded := detectionTimes(t, 0), detectionTimes(t, 5)
	median, worst := len(idle)/2, len(idle)-1
	t.Logf("idle: median %v, worst %v; loaded: median %v, worst %v", idle[median], idle[worst], loaded[median], loaded[worst])
	require.LessOrEqual(t, idle[worst], 2500*time.Millisecond)
	require.LessOrEqual(t, loaded[worst], 2500*time.Millisecond)
}

// No running node may be marked down during minutes of frequent short pauses.
func TestNoFalsePositivesUnderLoad(t *testing.T) {
	testkit.NotUnderRace(t)
	b := newBusyCluster(t, 5, 77)
	down, suspect := 0, 0
	b.run(testkit.Size(t, 3*time.Minute, 10*time.Minute), func() {
		for _, tab := range b.tables {
			s := tab.Stats()
			down += s.Down
			suspect += s.Suspect
		}
	})
	t.Logf("%d suspect members summed over all samples", suspect)
	require.Zero(t, down)
}

// If fewer nodes remain than WithObservers requires, the remaining ones can mark a node down.
func TestFewObservers(t *testing.T) {
	two := newBusyCluster(t, 2, 1)
	two.run(3*time.Second, func() {})
	two.dead = 1
	two.run(3*time.Second, func() {})
	require.False(t, two.tables[0].Up("n1"))

	b := newBusyCluster(t, 3, 2)
	b.run(3*time.Second, func() {})
	b.dead = 2
	b.run(3*time.Second, func() {})
	require.False(t, b.tables[0].Up("n2"))
	for range 60 { // n1 also fails, leaving n0 alone
		b.now = b.now.Add(busyInterval)
		b.tables[0].TickAt(b.now)
	}
	require.False(t, b.tables[0].Up("n1"))
	require.False(t, b.tables[0].Up("n2"), "a node must stay down after one of its observers fails")
	checkTable(t, b.tables[0])
}
