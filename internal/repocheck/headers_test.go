package repocheck

import (
	"go/ast"
	"go/parser"
	"go/token"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// A reader takes the header of an if or a switch for a question, and skips it on the main path. So
// its statement may only compute what the question is about, as in "if v, ok := f(); ok".
func TestHeadersOnlyAsk(t *testing.T) {
	isGo := func(path string) bool { return strings.HasSuffix(path, ".go") && !strings.Contains(path, "testdata/") }
	for path, source := range files(t, isGo) {
		for _, position := range busyHeaders(t, path, source) {
			t.Errorf("%s: give the statement of this header a line of its own", position)
		}
	}
}

func TestBusyHeaders(t *testing.T) {
	for statement, busy := range map[string]bool{
		"if v, ok := f(); ok {}":               false,
		"if _, err = f(); err != nil {}":       false,
		"switch v := f(); { case v > 0: }":     false,
		"switch v := f(); v.(type) {}":         false,
		"if mu.Lock(); closed {}":              true,
		"if n++; n > 3 {}":                     true,
		"if n += 2; n > 3 {}":                  true,
		"if <-done; closed {}":                 true,
		"if s.n = f(); s.n > 3 {}":             true,
		"if v := f(); ok {}":                   true,
		"if n = f(); s.n > 3 {}":               true,
		"if ok {} else if mu.Lock(); ready {}": true,
		"switch mu.Lock(); state {}":           true,
	} {
		found := busyHeaders(t, "sample.go", "package p; func _() {"+statement+"}")
		assert.Equal(t, busy, len(found) > 0, statement)
	}
}

// busyHeaders returns the positions of the headers that do more than ask a question.
func busyHeaders(t *testing.T, path, source string) []token.Position {
	fset := token.NewFileSet()
	file, err := parser.ParseFile(fset, path, source, parser.SkipObjectResolution)
	require.NoError(t, err)
	var busy []token.Position
	for node := range ast.Preorder(file) {
		var init ast.Stmt
		var question ast.Node
		switch n := node.(type) {
		case *ast.IfStmt:
			init, question = n.Init, n.Cond
		case *ast.TypeSwitchStmt:
			init, question = n.Init, n.Assign
		case *ast.SwitchStmt:
			init, question = n.Init, n.Tag
			if n.Tag == nil {
				question = n.Body
			}
		}
		if init != nil && !prepares(init, question) {
			busy = append(busy, fset.Position(init.Pos()))
		}
	}
	return busy
}

// prepares reports whether init only assigns to plain variables, one of which question uses.
func prepares(init ast.Stmt, question ast.Node) bool {
	assign, ok := init.(*ast.AssignStmt)
	if !ok || assign.Tok != token.DEFINE && assign.Tok != token.ASSIGN {
		return false
	}
	used := false
	for _, target := range assign.Lhs {
		variable, ok := target.(*ast.Ident)
		if !ok {
			return false
		}
		used = used || uses(question, variable.Name)
	}
	return used
}

// uses reports whether node refers to the variable name. A field of that name does not count.
func uses(node ast.Node, name string) bool {
	found := false
	ast.Inspect(node, func(node ast.Node) bool {
		switch n := node.(type) {
		case *ast.Ident:
			found = found || n.Name == name
		case *ast.SelectorExpr:
			found = found || uses(n.X, name)
			return false
		}
		return true
	})
	return found
}
