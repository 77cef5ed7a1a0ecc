package httpgossip_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/quorum/gossip"
	"github.com/stretchr/testify/require"
)

// conflicts returns the name conflict errors reported so far.
func (n *network) conflicts() (reports []string) {
	n.withLock(func() { reports = slices.Clone(n.errors) })
	return slices.DeleteFunc(reports, func(err string) bool { return !strings.Contains(err, "has used this node's name") })
}

func TestNameConflictReports(t *testing.T) {
	intervals := []time.Duration{time.Second, 250 * time.Millisecond}
	for _, interval := range testkit.Size(t, intervals[:1], intervals) {
		simulate(t, func(t *testing.T, n *network) {
			all := n.cluster("abc", gossip.WithInterval(interval))
			all = append(all, n.start("c", "c2", []string{"a"}, gossip.WithInterval(interval)))
			time.Sleep(29 * time.Second)
			require.Empty(t, n.conflicts())

			time.Sleep(26 * time.Second)
			reports := n.conflicts()
			slices.Sort(reports)
			require.Len(t, reports, 2, "both processes must report the conflict")
			require.Contains(t, reports[0], `httpgossip: another process at "http://c/gossip" has used this node's name "c" for `)
			require.Contains(t, reports[1], `another process at "http://c2/gossip"`)

			time.Sleep(25 * time.Second)
			require.Len(t, n.conflicts(), 2, "each process may report at most once per minute")
			time.Sleep(time.Minute)
			require.Len(t, n.conflicts(), 4)
			for _, p := range all {
				require.Zero(t, p.Stats().Failures)
			}

			all[2].kill()
			time.Sleep(10 * time.Second)
			before := n.conflicts()
			time.Sleep(3 * time.Minute)
			require.Equal(t, before, n.conflicts(), "reports must stop once the conflict ends")
		})
	}
}

// The second process has the same settings as the first, so only their heartbeats differ.
func TestNameConflictWithSameAddress(t *testing.T) {
	simulate(t, func(t *testing.T, n *network) {
		n.cluster("abc")
		n.start("c", "c", []string{"a"})
		time.Sleep(50 * time.Second)
		require.Len(t, n.conflicts(), 2)
		require.Contains(t, n.conflicts()[0], `another process has used this node's name "c"`)
	})
}

func TestNoNameConflictOnRestart(t *testing.T) {
	const s = time.Second
	for _, x := range []struct{ interval, overlap, alone time.Duration }{
		{s, 0, 20 * s},
		{s, 5 * s, 20 * s},
		{s, 20 * s, 30 * s},
		{s, 10 * s, 15 * s},
		{5 * s, 10 * s, 60 * s},
		{30 * s, 20 * s, 300 * s},
	} {
		simulate(t, func(t *testing.T, n *network) {
			interval := gossip.WithInterval(x.interval)
			var old *process
			for _, name := range []string{"a", "b", "c"} {
				old = n.start(name, name, []string{"a"}, interval)
			}
			time.Sleep(5 * x.interval)
			for i := range 4 {
				next := n.start("c", fmt.Sprint("c", i), []string{"a"}, interval)
				time.Sleep(x.overlap)
				old.kill()
				old = next
				time.Sleep(x.alone)
			}
			time.Sleep(time.Minute)
			require.Empty(t, n.conflicts(), "%+v", x)
		})
	}
}

// A node also raises its incarnation to refute a suspicion, which happens every ten seconds in this
// test. That must not be reported as a conflict.
func TestNoNameConflictOnRepeatedSuspicion(t *testing.T) {
	simulate(t, func(t *testing.T, n *network) {
		all := n.cluster("abc")
		for range 12 {
			n.withLock(func() { n.cut = func(from, to string) bool { return from == "c" || to == "c" } })
			time.Sleep(4 * time.Second)
			n.withLock(func() { n.cut = nil })
			time.Sleep(6 * time.Second)
		}
		require.Empty(t, n.conflicts())
		require.Equal(t, gossip.Member, all[0].table.State("c").Status)
	})
}
