package quorum_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/quorum"
	"github.com/distkit/distkit/quorum/expr"
	"github.com/distkit/distkit/ring"
	"github.com/stretchr/testify/require"
)

// These tests follow "Move data to a new ring" and "Restore a lost disk" in docs/ring.md.

// record is one key's replicas, together with its last acknowledged write.
type record struct {
	*store
	key   string
	acked version
}

func newRecords(n int) (all []*record) {
	for i := range n {
		all = append(all, &record{store: newStore(), key: fmt.Sprint("key-", i)})
	}
	return all
}

// copy gives each node in to the newest version that it or any node in from holds.
func (k *record) copy(from, to []string) {
	for _, dst := range to {
		for _, src := range from {
			k.nodes[dst] = newer(k.nodes[dst], k.nodes[src])
		}
	}
}

// write stores the next version on a random write quorum, leaving the other owners stale.
func (k *record) write(t *testing.T, rng *rand.Rand, c *quorum.Coordinator, prefs []string) {
	k.acked.at++
	withOutages(t, rng, c, prefs, func(c *quorum.Coordinator) error {
		_, err := quorum.Write(t.Context(), c, prefs, quorum.WriteOp{Call: k.put(k.acked)})
		return err
	})
}

// check requires a random read quorum to return the last acknowledged write.
func (k *record) check(t *testing.T, rng *rand.Rand, c *quorum.Coordinator, prefs []string) {
	withOutages(t, rng, c, prefs, func(c *quorum.Coordinator) error {
		res, err := quorum.Read(t.Context(), c, prefs, quorum.Op[version]{Call: k.get, Merge: newer})
		if err == nil {
			require.Equal(t, k.acked, res.Value, k.key)
		}
		return err
	})
}

// withOutages calls op with random nodes down until enough of them are up.
func withOutages(t *testing.T, rng *rand.Rand, c *quorum.Coordinator, prefs []string, op func(*quorum.Coordinator) error) {
	err := quorum.ErrUnavailable
	for errors.Is(err, quorum.ErrUnavailable) {
		up := slices.DeleteFunc(slices.Clone(prefs), func(string) bool { return rng.IntN(2) == 0 })
		err = op(derive(t, c, quorum.WithHealth(func(node string) bool { return slices.Contains(up, node) })))
	}
	require.NoError(t, err)
	synctest.Wait()
}

func choose(k int, nodes []string) expr.Expr {
	var all []expr.Expr
	for _, name := range nodes {
		all = append(all, expr.Node(name))
	}
	return expr.Choose(k, all...)
}

// Reads must see every acknowledged write during a ring change, although some owners are stale and
// processes start each step at different times.
func TestRingChange(t *testing.T) {
	before, err := ring.New(ring.Nodes(abcde...))
	require.NoError(t, err)
	joined, err := before.Add(ring.Node{ID: "f"})
	require.NoError(t, err)
	left, err := before.Remove("e")
	require.NoError(t, err)
	zoned, err := before.Update(ring.Node{ID: "a", Zone: "x"}, ring.Node{ID: "b", Zone: "x"}, ring.Node{ID: "c", Zone: "x"},
		ring.Node{ID: "d", Zone: "y"}, ring.Node{ID: "e", Zone: "z"})
	require.NoError(t, err)
	for name, after := range map[string]*ring.Ring{"join": joined, "leave": left, "zones": zoned} {
		for _, w := range testkit.Size(t, []int{2}, []int{1, 2, 3}) {
			t.Run(fmt.Sprint(name, "/W=", w), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) { changeRing(t, before, after, 4-w, w) })
			})
		}
	}
}

// The same must hold while N changes on one ring. Lowering N adds no owners, but the remaining ones
// can be stale.
func TestReplicaCountChange(t *testing.T) {
	r, err := ring.New(ring.Nodes(abcde...))
	require.NoError(t, err)
	one, three, five := layout{r, 1, 1, 1}, layout{r, 3, 2, 2}, layout{r, 5, 3, 3}
	for _, change := range [][2]layout{{one, three}, {three, one}, {three, five}} {
		before, after := change[0], change[1]
		t.Run(fmt.Sprint(before.n, " to ", after.n), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				migrate(t, before, after, func(step int, k *record) {
					from, to := before.owners(k.key), after.owners(k.key)
					switch step {
					case 2:
						k.copy(from[:before.n-before.w+1], to)
					case 5:
						maps.DeleteFunc(k.nodes, func(node string, _ version) bool { return !slices.Contains(to, node) })
					}
				})
			})
		})
	}
}

// This test follows "Change R or W" in docs/quorum.md, from every setting to each one with
// R + W = N + 1.
func TestQuorumSizeChange(t *testing.T) {
	const n = 3
	for oldR := 1; oldR <= n; oldR++ {
		for oldW := 1; oldW <= n; oldW++ {
			for newR := 1; newR <= n; newR++ {
				newW := n + 1 - newR
				t.Run(fmt.Sprintf("R%dW%d to R%dW%d", oldR, oldW, newR, newW), func(t *testing.T) {
					synctest.Test(t, func(t *testing.T) { changeQuorumSizes(t, oldR, oldW, newR, newW) })
				})
			}
		}
	}
}

// changeQuorumSizes takes keys with three replicas through the steps, with traffic during each deploy.
func changeQuorumSizes(t *testing.T, oldR, oldW, newR, newW int) {
	rng := rand.New(rand.NewPCG(1, 2))
	before := newCoordinator(t, 3, oldR, oldW)
	both := newCoordinator(t, 3, max(oldR, newR), max(oldW, newW))
	after := newCoordinator(t, 3, newR, newW)
	repairAll := newCoordinator(t, 3, 3, 3, quorum.WithRepair(quorum.RepairBlocking))
	for _, k := range newRecords(20) {
		deploy := func(from, to *quorum.Coordinator) {
			running := []*quorum.Coordinator{from, to}
			for range rng.IntN(3) { // some keys stay idle
				k.write(t, rng, running[rng.IntN(2)], abc)
			}
			if from.Strict() {
				k.check(t, rng, from, abc)
				k.check(t, rng, to, abc)
			}
		}
		k.write(t, rng, before, abc)

		deploy(before, both)
		if !before.Strict() || newR < oldR {
			_, err := quorum.Read(t.Context(), repairAll, abc, quorum.Op[version]{
				Call:   k.get,
				Merge:  newer,
				Same:   func(a, b version) bool { return a == b },
				Repair: func(ctx context.Context, target quorum.Target, v version) error { return k.put(v)(ctx, target) },
			})
			require.NoError(t, err)
		}
		deploy(both, after)
	}
}

// layout is a ring with its replica count and quorum sizes.
type layout struct {
	ring    *ring.Ring
	n, r, w int
}

func (l layout) owners(key string) []string { return l.ring.AppendOwnersString(nil, key, l.n) }

func changeRing(t *testing.T, before, after *ring.Ring, r, w int) {
	const n = 3
	seq, err := ring.Moves(before, after, n)
	require.NoError(t, err)
	moves := slices.Collect(seq)
	migrate(t, layout{before, n, r, w}, layout{after, n, r, w}, func(step int, k *record) {
		h := before.HashString(k.key)
		for _, m := range moves {
			moved := m.Range.Contains(h)
			if moved && step == 2 {
				k.copy(m.From[:n-w+1], m.Gained())
			} else if moved && step == 5 {
				for _, node := range m.Lost() {
					delete(k.nodes, node)
				}
			}
		}
	})
}

// migrate reads and writes keys during each of the five steps. At the start of a step, it calls move
// to copy or delete each key's data.
func migrate(t *testing.T, before, after layout, move func(step int, k *record)) {
	rng := rand.New(rand.NewPCG(1, 2))
	old := newCoordinator(t, before.n, before.r, before.w)
	next := newCoordinator(t, after.n, after.r, after.w)
	// view returns the coordinator and preference list of a process that has reached the step.
	view := func(step int, key string) (*quorum.Coordinator, []string) {
		from, to := before.owners(key), after.owners(key)
		reads := choose(before.r, from)
		switch {
		case step < 1:
			return old, from
		case step == 3:
			reads = choose(after.r, to)
		case step > 3:
			return next, to
		}
		sys, err := expr.NewSystem(reads, expr.All(choose(before.w, from), choose(after.w, to)))
		require.NoError(t, err)
		return derive(t, old, quorum.WithSystem(sys)), sys.Nodes()
	}
	records := newRecords(200)
	for step := range 6 {
		for _, k := range records {
			move(step, k)
		}
		for _, k := range records {
			if step == 0 || rng.IntN(4) == 0 {
				writer, prefs := view(step-rng.IntN(2), k.key)
				k.write(t, rng, writer, prefs)
			}
			reader, prefs := view(step-rng.IntN(2), k.key)
			k.check(t, rng, reader, prefs)
		}
	}
}

// A write that reached only the lost disk and one other owner must survive the restore.
func TestRestoreLostDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, err := ring.New(ring.Nodes(abcde...))
		require.NoError(t, err)
		rng := rand.New(rand.NewPCG(1, 2))
		c := newCoordinator(t, 3, 2, 2)
		ranges := slices.Collect(r.Ranges("a", 3))
		for _, k := range newRecords(200) {
			owners := r.AppendOwnersString(nil, k.key, 3)
			k.write(t, rng, c, owners)
			delete(k.nodes, "a")
			if slices.ContainsFunc(ranges, func(x ring.Range) bool { return x.Contains(r.HashString(k.key)) }) {
				k.copy(owners, []string{"a"})
			}
			k.check(t, rng, c, owners)
		}
	})
}
