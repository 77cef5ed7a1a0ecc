package repocheck

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"maps"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// loggingCode parses the library's Go files, except errlog's, and groups them by directory.
func loggingCode(t *testing.T, positions *token.FileSet) map[string][]*ast.File {
	packages := map[string][]*ast.File{}
	for name, source := range files(t, isLibraryCode) {
		if strings.HasSuffix(name, ".go") && !within(name, "internal/errlog") {
			file, err := parser.ParseFile(positions, name, source, parser.SkipObjectResolution)
			require.NoError(t, err)
			packages[path.Dir(name)] = append(packages[path.Dir(name)], file)
		}
	}
	return packages
}

func TestOnlyErrlogLogs(t *testing.T) {
	output := regexp.MustCompile(`(?m)^(?:import)?\s*"log"$|^[^/\n]*\b(?:os\.Std(?:err|out)|fmt\.Print\w*\(|slog\.(?:Debug|Info|Warn|Error|Log|Default)\w*\()`)
	for name, source := range files(t, isLibraryCode) {
		if !within(name, "internal/errlog") {
			assert.Empty(t, output.FindString(source), "%s must log through internal/errlog", name)
		}
	}
}

func TestLogMessagesAreDocumented(t *testing.T) {
	page, err := fs.ReadFile(tree, "docs/metrics.md")
	require.NoError(t, err)
	documented := map[string]bool{}
	for _, row := range regexp.MustCompile(`(?m)^\|.*`).FindAllString(string(page), -1) {
		for _, m := range regexp.MustCompile("`(\\w+: [^`]+)`").FindAllStringSubmatch(row, -1) {
			documented[m[1]] = true
		}
	}

	logged, positions := map[string]bool{}, token.NewFileSet()
	for dir, files := range loggingCode(t, positions) {
		owner, _, _ := strings.Cut(dir, "/internal/")
		if within(dir, "ratelimit/internal") { // the page says that grpclimit has the same messages
			owner = "httplimit"
		}
		finder := messageFinder{t: t, positions: positions, files: files, visited: map[sink]bool{}}
		finder.follow(sink{name: "Print", method: true, args: 3, message: 1}) // the function in package errlog
		finder.follow(sink{name: "Print", method: true, args: 2})
		finder.follow(sink{name: "PrintError", method: true, args: 2})
		finder.follow(sink{name: "PrintN", method: true, args: 3})
		for _, message := range finder.messages {
			logged[path.Base(owner)+": "+message] = true
		}
	}

	for _, message := range slices.Sorted(maps.Keys(logged)) {
		if !documented[message] {
			t.Errorf("the table in docs/metrics.md lacks this message; add it to its package's row, or add the row\n| `%s` | the component |", message)
		}
	}
	for message := range documented {
		assert.True(t, logged[message], "docs/metrics.md lists `%s`, which nothing logs", message)
	}
}

// A sink is a function that logs one of its arguments as a message.
type sink struct {
	name     string
	method   bool // it is called through a selector
	args     int
	variadic bool
	message  int // the argument's index
}

// A messageFinder traces a package's messages back to their string literals. It matches names instead of
// checking types, which would need the nested modules' dependencies, and fails on what it cannot trace.
type messageFinder struct {
	t         *testing.T
	positions *token.FileSet
	files     []*ast.File
	visited   map[sink]bool
	messages  []string
}

// inspect calls f for each node of type N in the package, with the function that contains it, if any.
func inspect[N ast.Node](files []*ast.File, f func(node N, in *ast.FuncDecl)) {
	for _, file := range files {
		for _, decl := range file.Decls {
			in, _ := decl.(*ast.FuncDecl)
			for node := range ast.Preorder(decl) {
				if node, ok := node.(N); ok {
					f(node, in)
				}
			}
		}
	}
}

func (m *messageFinder) follow(s sink) {
	if m.visited[s] {
		return
	}
	m.visited[s] = true
	inspect(m.files, func(call *ast.CallExpr, in *ast.FuncDecl) {
		callee := call.Fun
		selector, method := callee.(*ast.SelectorExpr)
		if method {
			callee = selector.Sel
		}
		if fmt.Sprint(callee) == s.name && method == s.method && (len(call.Args) == s.args || s.variadic && len(call.Args) >= s.args-1) {
			m.trace(call.Args[s.message], in)
		}
	})
}

// trace finds the values of an expression in the function in.
func (m *messageFinder) trace(e ast.Expr, in *ast.FuncDecl) {
	found := false
	switch e := e.(type) {
	case *ast.BasicLit:
		text, err := strconv.Unquote(e.Value)
		if found = err == nil; text != "" {
			m.messages = append(m.messages, text)
		}
	case *ast.CallExpr:
		inspect(m.files, func(result *ast.ReturnStmt, callee *ast.FuncDecl) {
			if callee != nil && callee.Name.Name == fmt.Sprint(e.Fun) && len(result.Results) == 1 {
				found = true
				m.trace(result.Results[0], callee)
			}
		})
	case *ast.Ident:
		found = m.traceName(e.Name, in)
	}
	if !found {
		m.t.Errorf("%v: a log message must be a constant, or a parameter or result that is always one", m.positions.Position(e.Pos()))
	}
}

// traceName is like trace for a parameter, a local variable or a constant. It reports whether there is one.
func (m *messageFinder) traceName(name string, in *ast.FuncDecl) (found bool) {
	if in != nil {
		var params []string
		variadic := false
		for _, field := range in.Type.Params.List {
			_, variadic = field.Type.(*ast.Ellipsis)
			for _, param := range field.Names {
				params = append(params, param.Name)
			}
		}
		if i := slices.Index(params, name); i >= 0 {
			found = true
			m.follow(sink{in.Name.Name, in.Recv != nil, len(params), variadic, i})
		}
	}
	inspect(m.files, func(assign *ast.AssignStmt, scope *ast.FuncDecl) {
		if scope == in && len(assign.Lhs) == 1 && fmt.Sprint(assign.Lhs[0]) == name {
			found = true
			m.trace(assign.Rhs[0], in)
		}
	})
	inspect(m.files, func(spec *ast.ValueSpec, scope *ast.FuncDecl) {
		for i, value := range spec.Values {
			if spec.Names[i].Name == name && (scope == in || scope == nil && !found) {
				found = true
				m.trace(value, scope)
			}
		}
	})
	return found
}
