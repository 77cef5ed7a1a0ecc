package quorum

import (
	"context"
	"math/rand/v2"
	"strconv"
	"testing"
	"time"

	"github.com/anishathalye/porcupine"
	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/quorum"
	"github.com/distkit/distkit/quorum/expr"
	"github.com/stretchr/testify/require"
)

// TestRegisterModel checks that the model rejects stale reads, and allows a read to return either
// the old or the new value during a pending write.
func TestRegisterModel(t *testing.T) {
	op := func(in input, out int, call, end int64) porcupine.Operation {
		return porcupine.Operation{Input: in, Output: out, Call: call, Return: end}
	}
	one, two := input{true, 1}, input{true, 2}
	require.True(t, linearizable([]porcupine.Operation{op(one, 0, 0, 1), op(two, 0, 2, 3), op(input{}, 2, 4, 5)}))
	require.False(t, linearizable([]porcupine.Operation{op(one, 0, 0, 1), op(two, 0, 2, 3), op(input{}, 1, 4, 5)}))
	require.True(t, linearizable([]porcupine.Operation{op(one, 0, 0, 1), op(two, 0, 2, 1e9), op(input{}, 1, 4, 5), op(input{}, 2, 6, 7)}))
	require.False(t, linearizable([]porcupine.Operation{op(one, 0, 0, 1), op(two, 0, 2, 1e9), op(input{}, 2, 4, 5), op(input{}, 1, 6, 7)}))
}

// TestRegister checks that the register is linearizable with N = 3, R = W = 2 and RepairBlocking,
// despite message delays, message loss and node failures. It also checks that weaker configurations
// produce violations: R = W = 1, no read repair, and sloppy quorums.
func TestRegister(t *testing.T) {
	abd := countSystem(2, 2, quorum.WithRepair(quorum.RepairBlocking))
	operations, open := 0, 0
	for seed := range testkit.Seeds(t, uint64(seeds)) {
		history := simulate(t, seed, abd, nil)
		require.True(t, linearizable(history), "seed %d", seed)
		operations += len(history)
		for _, op := range history {
			if op.Return > int64(time.Hour) {
				open++
			}
		}
	}
	t.Logf("%d operations, of which %d never returned", operations, open)
	require.Greater(t, operations, 100*seeds)
	require.Greater(t, open, 10)
	require.Less(t, countLinearizable(t, countSystem(1, 1)), seeds/2)
	require.Less(t, countLinearizable(t, countSystem(2, 2)), seeds, "without read repair, a read should sometimes miss a write that an earlier read saw")
	require.Less(t, countLinearizable(t, sloppySystem(false)), seeds, "fallbacks should sometimes acknowledge writes that the owners miss")
	require.Equal(t, seeds, countLinearizable(t, sloppySystem(true)), "WithPrimaries should restore quorum overlap")
}

// sloppySystem configures the ABD register with two fallback nodes. A fallback serves reads from
// the hints that it holds for a failed owner.
func sloppySystem(primaries bool) func() func(int) stage {
	return func() func(int) stage {
		opts := []quorum.Option{quorum.WithRepair(quorum.RepairBlocking), quorum.WithSloppy(2)}
		if primaries {
			opts = append(opts, quorum.WithPrimaries(2, 2))
		}
		c := must(quorum.New(3, 2, 2, opts...))
		return func(client int) stage { return newStage(c, append(rotatedReplicas(client), "d", "e")...) }
	}
}

// majority returns a majority expression with one node for each letter in nodes.
func majority(nodes string) expr.Expr {
	var all []expr.Expr
	for _, name := range nodes {
		all = append(all, expr.Node(string(name)))
	}
	return expr.Majority(all...)
}

// systemStage returns a stage that uses the given read and write quorum expressions. All stages
// derived from c share its state.
func systemStage(c *quorum.Coordinator, reads, writes expr.Expr) stage {
	s := must(expr.NewSystem(reads, writes))
	return newStage(must(c.With(quorum.WithSystem(s))), s.Nodes()...)
}

// reconfigure returns arguments for simulate that move the register from nodes a, b, c to b, c, d
// while it is in use. If joint is true, the move follows steps 1 to 4 in docs/ring.md.
// Otherwise it skips the steps that use joint writes.
func reconfigure(joint bool) (first func() func(int) stage, change func(*simulation)) {
	before, after := majority("abc"), majority("bcd")
	both := expr.All(before, after)
	var old, reads, writes, next stage // shared between runs, which never overlap
	first = func() func(int) stage {
		c := must(quorum.New(3, 2, 2, quorum.WithRepair(quorum.RepairBlocking)))
		old, next = systemStage(c, before, before), systemStage(c, after, after)
		reads, writes = systemStage(c, before, both), systemStage(c, after, both)
		return func(int) stage { return old }
	}
	return first, func(l *simulation) {
		rng := rand.New(rand.NewPCG(l.seed, 99))
		everywhere := func(s stage) {
			for _, i := range rng.Perm(clients) {
				time.Sleep(time.Duration(rng.Int64N(int64(25 * time.Millisecond))))
				<-l.clients[i].stage // wait for the client's current operation to finish
				l.clients[i].stage <- s
			}
		}
		time.Sleep(30 * time.Millisecond)
		if joint {
			everywhere(reads) // write to both majorities, and read from the old owners
		}
		for !l.copyTo("d", old) {
			time.Sleep(timeout)
		}
		if joint {
			everywhere(writes) // read from the new owners, and write to both majorities
		}
		everywhere(next)
	}
}

// copyTo reads the latest version from a majority of the owners and writes it to node. It reports
// whether it succeeded.
func (l *simulation) copyTo(node string, s stage) bool {
	id := uint64(time.Since(l.start))
	res, err := quorum.Read(context.Background(), s.write, s.prefs, quorum.Op[version]{Call: l.get(id), Merge: newer})
	return err == nil && l.put(id|1, quorum.Target{Node: node, Owner: node}, res.Value) == nil
}

// TestReconfiguration checks that joint writes keep the register linearizable while its owners
// change. Without joint writes, the old and new majorities may not overlap, and at least one seed
// must produce a violation.
func TestReconfiguration(t *testing.T) {
	caught := 0
	for seed := range testkit.Seeds(t, uint64(seeds)) {
		first, change := reconfigure(true)
		history := simulate(t, seed, first, change)
		require.True(t, linearizable(history), "seed %d", seed)
		require.Greater(t, len(history), 80)
		first, change = reconfigure(false)
		if !linearizable(simulate(t, seed, first, change)) {
			caught++
		}
	}
	t.Logf("%d of %d seeds produced a violation without joint writes", caught, seeds)
	require.Positive(t, caught)
}

// TestParallelSimulations runs several simulations in parallel to exercise the race detector.
func TestParallelSimulations(t *testing.T) {
	for seed := uint64(100); seed < 104; seed++ {
		t.Run(strconv.FormatUint(seed, 10), func(t *testing.T) {
			t.Parallel()
			history := simulate(t, seed, countSystem(2, 2, quorum.WithRepair(quorum.RepairBlocking)), nil)
			require.True(t, linearizable(history))
		})
	}
}
