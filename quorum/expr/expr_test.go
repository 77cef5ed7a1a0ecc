package expr_test

import (
	"strings"
	"testing"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/quorum/expr"
	"github.com/stretchr/testify/require"
)

func nodes(text string) []expr.Expr {
	var out []expr.Expr
	for name := range strings.FieldsSeq(text) {
		out = append(out, expr.Node(name))
	}
	return out
}

func TestString(t *testing.T) {
	a, b, c := expr.Node("a"), expr.Node("b"), expr.Node("c")
	for want, e := range map[string]expr.Expr{
		"a":                        expr.All(a),
		"a*b":                      expr.All(a, b, a),
		"a + b":                    expr.Any(a, expr.Any(b, a)),
		"a*(b + c)":                expr.All(a, expr.Any(b, c)),
		"a*b + c":                  expr.Any(expr.All(a, b), c),
		"a*b*c":                    expr.All(a, expr.All(b, c)),
		"choose2(a, b, c)":         expr.Majority(a, b, c),
		"choose2(a, a, b)":         expr.Choose(2, a, a, b),
		"choose2(a*b, b + c, c)":   expr.Choose(2, expr.All(a, b), expr.Any(b, c), c),
		"weighted3(a=2, b=1, c=1)": expr.Weighted(3, map[string]int{"c": 1, "b": 1, "a": 2}),
		`"10 0"*"x*y"*[::1]:7`:     {},
		`"10 0"*"x*y"*10.0.0.1:7`:  expr.All(expr.Node("10 0"), expr.Node("x*y"), expr.Node("10.0.0.1:7")),
		"a*b + c*d":                expr.Grid([]string{"a", "b"}, []string{"c", "d"}),
		`"\xff"`:                   expr.Node("\xff"),
	} {
		if strings.Contains(want, "[") {
			_, err := expr.Parse(want)
			require.ErrorContains(t, err, `'[' at byte 13`)
			continue
		}
		require.Equal(t, want, e.String())
		again, err := expr.Parse(want)
		require.NoError(t, err)
		require.Equal(t, want, again.String())
		require.Equal(t, e.Nodes(), again.Nodes())
	}
}

func TestBadExpressions(t *testing.T) {
	grown := expr.Any(nodes("a b")...)
	for range 70 { // the repeated operand doubles the size on each iteration
		grown = expr.Choose(2, grown, grown, expr.Node("c"))
	}
	for want, e := range map[string]expr.Expr{
		"expression is empty":    {},
		"is empty":               expr.All(expr.Node("a"), expr.Expr{}),
		"node name is empty":     expr.Any(expr.Node("a"), expr.Node("")),
		"name":                   expr.Weighted(1, map[string]int{"": 1}),
		"no operands":            expr.All(),
		"gate has no operands":   expr.Any(),
		"gate has no":            expr.Majority(),
		"gate has":               expr.Grid(),
		"gate":                   expr.Grid(nil, []string{"a"}),
		"choose 0 of 2 operands": expr.Choose(0, nodes("a b")...),
		"choose -1 of":           expr.Choose(-1, nodes("a b")...),
		"threshold is 0":         expr.Weighted(0, map[string]int{"a": 1}),
		"sum of the weights, 0":  expr.Weighted(1, nil),
		`weight of "a" is -1`:    expr.Weighted(1, map[string]int{"a": -1}),
		"too complex":            grown,
	} {
		require.ErrorContains(t, e.Err(), want)
		require.Equal(t, e.Err(), e.Dual().Err())
		require.Empty(t, e.Nodes())
		require.Empty(t, e.String())
		require.False(t, e.Satisfied("a", "b", ""))
		require.Equal(t, expr.Lost, e.Decide([]string{"a"}, nil))
		_, err := e.Compile([]string{"a", "b"})
		require.ErrorContains(t, err, want)
		_, err = expr.NewSystem(expr.Node("a"), e)
		require.ErrorContains(t, err, want)
		_, err = expr.NewSystem(e, expr.Node("a"))
		require.ErrorContains(t, err, want)
	}
	require.ErrorIs(t, grown.Err(), expr.ErrTooComplex)
}

func TestReplicationModels(t *testing.T) {
	reads, err := expr.Parse("leader + f1 + f2")
	require.NoError(t, err)
	for writes, want := range map[string]string{
		"leader*f1*f2":       "",
		"leader*(f1+f2)":     "read quorum f2 and write quorum f1*leader",
		"leader":             "read quorum f1 and write quorum leader",
		"majority(x, f1, y)": "read quorum leader and write quorum f1*x",
	} {
		w, err := expr.Parse(writes)
		require.NoError(t, err)
		s, err := expr.NewSystem(reads, w)
		if want == "" {
			require.NoError(t, err)
			require.Equal(t, []string{"leader", "f1", "f2"}, s.Nodes())
			continue
		}
		require.ErrorIs(t, err, expr.ErrDisjoint)
		require.ErrorContains(t, err, want)
	}
}

func TestNewSystemWithManyNodes(t *testing.T) {
	testkit.NotUnderRace(t)
	var all []expr.Expr
	rows := make([][]string, 20)
	for i := range 400 {
		name := "n" + strings.Repeat("i", i)
		if i < 63 {
			all = append(all, expr.Node(name))
		}
		rows[i/20] = append(rows[i/20], name)
	}
	_, err := expr.NewSystem(expr.Majority(all...), expr.Majority(all...))
	require.NoError(t, err)
	_, err = expr.NewSystem(expr.Choose(31, all...), expr.Majority(all...))
	require.ErrorIs(t, err, expr.ErrDisjoint)
	_, err = expr.NewSystem(expr.Grid(rows...), expr.Grid(rows...).Dual())
	require.NoError(t, err)
	if !testkit.Long(t) {
		return // reaching the complexity limit takes seconds
	}
	// Nodes are ordered row by row, so the intersection check would have to track 2^20 combinations
	// of partial columns.
	columns := make([]expr.Expr, 20)
	for j := range columns {
		column := make([]expr.Expr, 20)
		for i := range column {
			column[i] = expr.Node(rows[i][j])
		}
		columns[j] = expr.All(column...)
	}
	_, err = expr.NewSystem(expr.Grid(rows...), expr.Any(columns...))
	require.ErrorIs(t, err, expr.ErrTooComplex)
}

func TestCompileErrors(t *testing.T) {
	e := expr.Majority(nodes("a b c")...)
	_, err := e.Compile([]string{"a", "b"})
	require.ErrorContains(t, err, `node "c" is in the expression but not in the node list`)
	_, err = e.Compile([]string{"a", "b", "c", "a"})
	require.ErrorContains(t, err, `node "a" is listed twice`)
	_, err = e.Compile(make([]string, 65))
	require.ErrorContains(t, err, "cannot compile for 65 nodes, want at most 64")
	_, err = expr.NewRule(0)
	require.ErrorContains(t, err, "rule needs 0 groups")
	_, err = expr.NewRule(1, expr.Group{Mask: 3})
	require.ErrorContains(t, err, "group 0 needs 0 votes")
}

func TestRule(t *testing.T) {
	require.Equal(t, expr.Lost, expr.Rule{}.Decide(1, 0))
	r, err := expr.NewRule(2, expr.Group{Mask: 0b011, Need: 1}, expr.Group{Mask: 0b100, Need: 1})
	require.NoError(t, err)
	require.Equal(t, expr.Pending, r.Decide(0b001, 0b010))
	require.Equal(t, expr.Won, r.Decide(0b101, 0b010))
	require.Equal(t, expr.Lost, r.Decide(0b011, 0b100))
	require.Equal(t, expr.Pending, r.Decide(0b1000, 0b10000), "votes from outside the groups must be ignored")
	r, err = expr.NewRule(1, expr.Group{Mask: 0b11, Need: 3})
	require.NoError(t, err)
	require.Equal(t, expr.Lost, r.Decide(0, 0), "a group that needs more votes than it has members can never win")
	deep := expr.All(expr.Choose(2, append(nodes("a b"), expr.All(nodes("c d")...))...), expr.Node("e"))
	r, err = deep.Compile(names)
	require.NoError(t, err)
	require.Zero(t, testing.AllocsPerRun(100, func() { r.Decide(0b10011, 0b100) }))
	require.Equal(t, expr.Won, r.Decide(0b11001|0b100, 0b10))
}

func TestOutcomeString(t *testing.T) {
	require.Equal(t, "pending won lost Outcome(9)", strings.Join([]string{
		expr.Pending.String(), expr.Won.String(), expr.Lost.String(), expr.Outcome(9).String(),
	}, " "))
}

func TestZeroSystem(t *testing.T) {
	var s *expr.System
	require.Empty(t, s.Nodes())
	require.Error(t, s.Reads().Err())
	require.Error(t, s.Writes().Err())
	require.Empty(t, (&expr.System{}).Nodes())
}

func TestNilOptions(t *testing.T) {
	_, err := expr.NewSystem(expr.Node("a"), expr.Node("a"), nil)
	require.EqualError(t, err, "expr: option 0 of NewSystem is nil")
	s, err := expr.NewSystem(expr.Node("a"), expr.Node("a"))
	require.NoError(t, err)
	_, err = s.Optimize(0.5, expr.WithResilience(0), nil)
	require.EqualError(t, err, "expr: option 1 of Optimize is nil")
}
