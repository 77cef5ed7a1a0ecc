package repocheck

import (
	"go/ast"
	"go/doc"
	"go/parser"
	"go/token"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/distkit/distkit/internal/dev/testkit/repo"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// Every exported identifier must have a doc comment.
func TestDocComments(t *testing.T) {
	for _, pkg := range publicPackages(t) {
		d := parseAPI(t, pkg)
		assert.NotEmpty(t, d.Doc, "%s has no package comment", pkg)
		for _, ty := range d.Types {
			assert.NotEmpty(t, ty.Doc, "%s.%s has no comment", pkg, ty.Name)
			for _, m := range ty.Methods {
				assert.NotEmpty(t, m.Doc, "%s.%s.%s has no comment", pkg, ty.Name, m.Name)
			}
			for _, f := range ty.Funcs {
				assert.NotEmpty(t, f.Doc, "%s.%s has no comment", pkg, f.Name)
			}
		}
		for _, f := range d.Funcs {
			assert.NotEmpty(t, f.Doc, "%s.%s has no comment", pkg, f.Name)
		}
		for _, v := range append(d.Vars, d.Consts...) {
			assert.True(t, v.Doc != "" || allCommented(v), "%s: %v has no comment", pkg, v.Names)
		}
	}
}

// If any struct in a package embeds error, the go doc command mistakes error for one of the package's
// types, and stops listing constructors that return one under their own types.
func TestConstructorsAreListed(t *testing.T) {
	for _, pkg := range publicPackages(t) {
		listed := constructors(parseAPI(t, pkg, doc.AllDecls)) // the mode that go doc uses
		assert.Subset(t, listed, constructors(parseAPI(t, pkg)), pkg)
	}
}

func constructors(d *doc.Package) (names []string) {
	for _, ty := range d.Types {
		for _, f := range ty.Funcs {
			names = append(names, f.Name)
		}
	}
	return names
}

// pkg.go.dev can run an Example only if it needs nothing from another test file.
func TestExamplesAreSelfContained(t *testing.T) {
	for _, pkg := range publicPackages(t) {
		paths, err := filepath.Glob(filepath.Join(root, pkg, "*_test.go"))
		require.NoError(t, err)
		for _, path := range paths {
			f, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.ParseComments)
			require.NoError(t, err)
			for _, e := range doc.Examples(f) {
				assert.NotNil(t, e.Play, "Example%s in %s is not self-contained", e.Name, path)
			}
		}
	}
}

// The overview of the root package and of each top-level package must have an Example that
// go test runs.
func TestOverviewExamples(t *testing.T) {
	for _, pkg := range append(publicPackages(t), ".") {
		if strings.Contains(pkg, "/") {
			continue
		}
		paths, err := filepath.Glob(filepath.Join(root, pkg, "example*_test.go"))
		require.NoError(t, err)
		found := false
		for _, path := range paths {
			f, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.ParseComments)
			require.NoError(t, err)
			for _, e := range doc.Examples(f) {
				found = found || e.Name == "" && e.Output != "" && e.Play != nil
			}
		}
		assert.True(t, found, "%s has no self-contained func Example with output", pkg)
	}
}

// allCommented reports whether every spec in a const or var block has its own comment.
func allCommented(v *doc.Value) bool {
	for _, s := range v.Decl.Specs {
		if spec := s.(*ast.ValueSpec); spec.Doc == nil && spec.Comment == nil {
			return false
		}
	}
	return true
}

// parsePackage returns a package's documentation, including its Examples.
func parsePackage(t *testing.T, pkg string, mode ...any) *doc.Package {
	t.Helper()
	return parseFiles(t, pkg, goFilesOf(t, pkg), mode...)
}

// parseAPI is like parsePackage, but omits the Examples, which saves parsing the test files.
func parseAPI(t *testing.T, pkg string, mode ...any) *doc.Package {
	t.Helper()
	isTest := func(path string) bool { return strings.HasSuffix(path, "_test.go") }
	return parseFiles(t, pkg, slices.DeleteFunc(goFilesOf(t, pkg), isTest), mode...)
}

func goFilesOf(t *testing.T, pkg string) []string {
	t.Helper()
	paths, err := filepath.Glob(filepath.Join(root, pkg, "*.go"))
	require.NoError(t, err)
	return paths
}

func parseFiles(t *testing.T, pkg string, paths []string, mode ...any) *doc.Package {
	t.Helper()
	fset := token.NewFileSet()
	var files []*ast.File
	for _, path := range paths {
		f, err := parser.ParseFile(fset, path, nil, parser.ParseComments)
		require.NoError(t, err)
		files = append(files, f)
	}
	d, err := doc.NewFromFiles(fset, files, repo.Library+"/"+pkg, mode...)
	require.NoError(t, err)
	return d
}
