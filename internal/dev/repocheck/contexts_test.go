package repocheck

import (
	"errors"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"maps"
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/distkit/distkit/internal/dev/testkit/repo"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// Loggers and mocks print contexts. Without a String method, package fmt reads every field, which
// races with the library and can reveal an API key.
func TestContextsHaveString(t *testing.T) {
	printable := contextTypes(t, librarySources(t))
	require.Contains(t, printable, "quorum.callContext")
	for name, ok := range printable {
		assert.True(t, ok, "%s implements context.Context, so it needs a String method", name)
	}
}

func TestContextTypes(t *testing.T) {
	got := contextTypes(t, map[string]string{
		"a/a.go": `package a
			import std "context"
			type Embeds struct{ std.Context }
			type holds struct{ ctx std.Context }
			type extends interface{ std.Context }
			type prints[T any] struct{ std.Context }
			func (*prints[T]) String() string
			type declares int
			func (*declares) Deadline()
			func (*declares) Done()
			func (*declares) Err()
			func (*declares) Value()`,
		"b/b.go": `package b
			import "` + repo.Library + `/a"
			func f() { type local struct{ *a.Embeds } }`,
	})
	assert.Equal(t, map[string]bool{"a.Embeds": false, "a.prints": true, "a.declares": false, "b.local": false}, got)
}

// contextTypes finds the concrete types in sources that have a context's methods, and reports whether
// each has a String method. sources maps file paths to their contents.
func contextTypes(t *testing.T, sources map[string]string) map[string]bool {
	printable := map[string]bool{}
	for _, def := range typeCheck(t, sources).info.Defs {
		if _, isType := def.(*types.TypeName); !isType {
			continue
		}
		methods := types.NewMethodSet(types.NewPointer(def.Type()))
		has := func(method string) bool { return methods.Lookup(nil, method) != nil }
		if has("Deadline") && has("Done") && has("Err") && has("Value") {
			printable[strings.TrimPrefix(def.Pkg().Path(), repo.Library+"/")+"."+def.Name()] = has("String")
		}
	}
	return printable
}

// librarySources returns the Go files of the library, including its nested modules, but not its tests.
func librarySources(t *testing.T) map[string]string {
	return files(t, func(name string) bool {
		outside := slices.ContainsFunc([]string{"bench", "examples", "tools"}, func(dir string) bool { return within(name, dir) })
		forTests := strings.HasSuffix(name, "_test.go") || strings.Contains(name, "testdata/")
		return strings.HasSuffix(name, ".go") && !outside && !forTests
	})
}

// typeCheck parses and type-checks sources, which maps file paths to their contents.
func typeCheck(t *testing.T, sources map[string]string) *partialImporter {
	im := &partialImporter{
		fset:    token.NewFileSet(),
		files:   map[string][]*ast.File{},
		checked: map[string]*types.Package{},
		info: types.Info{
			Defs:  map[*ast.Ident]types.Object{},
			Uses:  map[*ast.Ident]types.Object{},
			Types: map[ast.Expr]types.TypeAndValue{},
		},
	}
	im.add(t, "context", "context.go", "package context; type Context interface{ Deadline(); Done(); Err(); Value() }")
	im.add(t, "iter", "iter.go", "package iter; type Seq[V any] func(func(V) bool); type Seq2[K, V any] func(func(K, V) bool)")
	for _, name := range slices.Sorted(maps.Keys(sources)) {
		im.add(t, path.Join(repo.Library, path.Dir(name)), name, sources[name])
	}
	for pkg := range im.files {
		_, err := im.Import(pkg)
		require.NoError(t, err)
	}
	return im
}

// partialImporter type-checks only the packages that were added to it, and ignores the resulting
// errors. That is enough to list a type's methods without building its dependencies.
type partialImporter struct {
	fset    *token.FileSet
	files   map[string][]*ast.File
	checked map[string]*types.Package
	info    types.Info
}

func (im *partialImporter) add(t *testing.T, pkg, name, source string) {
	f, err := parser.ParseFile(im.fset, name, source, parser.ParseComments|parser.SkipObjectResolution)
	require.NoError(t, err)
	if f.Name.Name != "main" { // a generator beside a library package
		im.files[pkg] = append(im.files[pkg], f)
	}
}

func (im *partialImporter) Import(pkg string) (*types.Package, error) {
	if im.files[pkg] == nil {
		return nil, errors.ErrUnsupported
	}
	if im.checked[pkg] == nil {
		config := types.Config{Importer: im, Error: func(error) {}}
		im.checked[pkg], _ = config.Check(pkg, im.fset, im.files[pkg], &im.info)
	}
	return im.checked[pkg], nil
}
