package repocheck

import (
	"go/ast"
	"go/token"
	"go/types"
	"io/fs"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

// Before Go 1.27, a closure that is inlined into generic code is identified by its function's name, without
// the package, and by a number that depends on the importer. If two differ only in that number, the linker
// can pick the wrong one. Profile-guided optimization inlines even large functions.
//
// So mark a function with several closures if it is public API, generic code that users can instantiate, or
// called directly by such code. If such functions in different packages share a name and have a closure
// each, mark all but one of them.
//
// The test does not see nested closures, loops over the standard library's iterators, or a single closure
// that is compiled differently for each constant argument. lru.Grouped.UpdateStore has one, so it must stay marked.
const noinline = "//go:noinline // closure mix-up before Go 1.27"

func TestInlinableClosuresHaveUniqueNames(t *testing.T) {
	if mod, _ := fs.ReadFile(tree, "go.mod"); !regexp.MustCompile(`(?m)^go 1\.2[56]`).Match(mod) {
		t.Fatalf("delete this file and every %q line, run make fmt, and search for other mentions", noinline)
	}
	im := typeCheck(t, librarySources(t))
	seen := map[string]bool{}
	for f, decl := range exposedFunctions(im) {
		if decl == nil || decl.Doc != nil && slices.ContainsFunc(decl.Doc.List, isNoinline) {
			continue
		}
		name := strings.Replace(f.FullName(), f.Pkg().Path()+".", "", 1)
		for _, suffix := range inlinableClosures(&im.info, decl.Body) {
			if seen[name+suffix] {
				t.Errorf("%v: mark %s with %q", im.fset.Position(f.Pos()), f.Name(), noinline)
				break
			}
			seen[name+suffix] = true
		}
	}
	assert.Contains(t, seen, "WithTTL.func")
}

// exposedFunctions returns the functions that the rule covers. Those without a declaration of their own map to nil.
func exposedFunctions(im *partialImporter) map[*types.Func]*ast.FuncDecl {
	all, exposed := map[*types.Func]*ast.FuncDecl{}, map[*types.Func]*ast.FuncDecl{}
	for _, files := range im.files {
		for _, file := range files {
			for _, decl := range file.Decls {
				if decl, ok := decl.(*ast.FuncDecl); ok && decl.Body != nil {
					if f, ok := im.info.Defs[decl.Name].(*types.Func); ok {
						all[f] = decl
					}
				}
			}
		}
	}
	private := regexp.MustCompile(`/ratelimit/internal/|/internal/dev/(compat|testkit)`) // users cannot instantiate their generics
	for f, decl := range all {
		if f.Exported() && !strings.Contains(f.Pkg().Path(), "/internal") {
			exposed[f] = decl
		}
		if isGeneric(f) && !private.MatchString(f.Pkg().Path()) {
			for n := range ast.Preorder(decl) { // includes f's own name
				id, _ := n.(*ast.Ident)
				if used, ok := im.info.ObjectOf(id).(*types.Func); ok {
					exposed[used] = all[used]
				}
			}
		}
	}
	return exposed
}

// inlinableClosures returns the suffix that the compiler gives each closure directly inside body. Closures are
// function literals, the bodies of loops over iterators, and generic functions that are used as values.
func inlinableClosures(info *types.Info, body *ast.BlockStmt) (suffixes []string) {
	inlinable := true
	called := map[token.Pos]bool{} // where the names of called functions end
	ast.Inspect(body, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.DeferStmt, *ast.GoStmt:
			inlinable = false
		case *ast.FuncLit:
			suffixes = append(suffixes, ".func")
			return false
		case *ast.RangeStmt:
			if x := info.TypeOf(n.X); x != nil && strings.HasPrefix(x.Underlying().String(), "func(") {
				suffixes = append(suffixes, "-range")
			}
		case *ast.CallExpr:
			called[n.Fun.End()] = true
		case *ast.IndexExpr:
			called[n.X.End()] = called[n.End()]
		case *ast.IndexListExpr:
			called[n.X.End()] = called[n.End()]
		case *ast.Ident:
			if !called[n.End()] && isGeneric(info.Uses[n]) {
				suffixes = append(suffixes, ".func")
			}
		}
		return true
	})
	if !inlinable {
		return nil
	}
	return suffixes
}

func isGeneric(o types.Object) bool {
	f, ok := o.(*types.Func)
	return ok && (f.Signature().TypeParams() != nil || f.Origin().Signature().RecvTypeParams() != nil)
}

func isNoinline(c *ast.Comment) bool { return strings.HasPrefix(c.Text, "//go:noinline") }
