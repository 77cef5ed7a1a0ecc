package quorum_test

import (
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/distkit/distkit/quorum"
	"github.com/distkit/distkit/quorum/expr"
	"github.com/stretchr/testify/require"
)

func majority(nodes string) expr.Expr {
	var all []expr.Expr
	for _, name := range nodes {
		all = append(all, expr.Node(string(name)))
	}
	return expr.Majority(all...)
}

// TestOwnerChangeSteps checks the quorums of the procedure for changing a key's owners while clients
// keep writing. Read and write quorums must intersect within each step and between adjacent steps,
// which can be active simultaneously. The first and last steps need not intersect. Every step must
// tolerate the failure of any one node.
func TestOwnerChangeSteps(t *testing.T) {
	before, after := majority("abc"), majority("bcd")
	both := expr.All(before, after)
	steps := []struct {
		name          string
		reads, writes expr.Expr
	}{
		{"before", before, before},
		{"writes joint", before, both},
		{"reads new", after, both}, // the data has been copied and the ring lists the new owners
		{"after", after, after},
	}
	for i := range steps {
		for j := range steps {
			_, err := expr.NewSystem(steps[i].reads, steps[j].writes)
			switch near := i - j; {
			case near >= -1 && near <= 1:
				require.NoError(t, err, "%s and %s", steps[i].name, steps[j].name)
			case steps[j].writes.String() == both.String():
				require.NoError(t, err, "joint writes must intersect both old and new read quorums")
			default:
				require.ErrorIs(t, err, expr.ErrDisjoint, "%s and %s", steps[i].name, steps[j].name)
			}
		}
	}
	for _, step := range steps {
		for _, down := range []string{"a", "b", "c", "d"} {
			synctest.Test(t, func(t *testing.T) {
				sys, err := expr.NewSystem(step.reads, step.writes)
				require.NoError(t, err)
				s := newCluster()
				c := derive(t, newCoordinator(t, 3, 2, 2), quorum.WithSystem(sys), quorum.WithHealth(s.down(down)))
				require.True(t, c.Strict())
				_, err = quorum.Write(t.Context(), c, sys.Nodes(), s.writeOp())
				require.NoError(t, err, fmt.Sprint(step.name, " without ", down))
				_, err = quorum.Read(t.Context(), c, sys.Nodes(), s.op())
				require.NoError(t, err, fmt.Sprint(step.name, " without ", down))
				synctest.Wait()
				closeAndCheck(t, c)
			})
		}
	}
}
