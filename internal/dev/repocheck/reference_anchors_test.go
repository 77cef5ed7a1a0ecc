package repocheck

import (
	"go/ast"
	"go/doc"
	"go/doc/comment"
	"strings"
)

// referenceAnchors is the set of anchors on a package's pkg.go.dev page.
type referenceAnchors map[string]bool

func newReferenceAnchors(pkg *doc.Package) referenceAnchors {
	a := referenceAnchors{}
	for _, section := range []string{"overview", "index", "constants", "variables", "functions", "types"} {
		a["pkg-"+section] = true
	}
	a["section-documentation"] = true
	a.addHeadings(pkg.Doc, "")
	a.addExamples("package", pkg.Examples)
	a.addValues(pkg.Consts)
	a.addValues(pkg.Vars)
	a.addFuncs("", pkg.Funcs)
	for _, ty := range pkg.Types {
		a[ty.Name] = true
		a.addHeadings(ty.Doc, "-"+ty.Name)
		a.addExamples(ty.Name, ty.Examples)
		a.addValues(ty.Consts)
		a.addValues(ty.Vars)
		a.addFuncs("", ty.Funcs)
		a.addFuncs(ty.Name+".", ty.Methods)
		a.addMembers(ty)
	}
	return a
}

func (a referenceAnchors) addValues(values []*doc.Value) {
	for _, v := range values {
		for _, name := range v.Names {
			a[name] = true
		}
	}
}

func (a referenceAnchors) addFuncs(prefix string, funcs []*doc.Func) {
	for _, f := range funcs {
		a[prefix+f.Name] = true
		a.addExamples(prefix+f.Name, f.Examples)
		if f.Recv == "" {
			a.addHeadings(f.Doc, "-"+f.Name)
		}
	}
}

// addMembers adds a struct's named fields or an interface's methods. Package doc has already removed
// the unexported ones.
func (a referenceAnchors) addMembers(ty *doc.Type) {
	var members []*ast.Field
	switch t := ty.Decl.Specs[0].(*ast.TypeSpec).Type.(type) {
	case *ast.StructType:
		members = t.Fields.List
	case *ast.InterfaceType:
		members = t.Methods.List
	}
	for _, member := range members {
		for _, name := range member.Names {
			a[ty.Name+"."+name.Name] = true
		}
	}
}

// addHeadings adds the headings in a doc comment. Outside the package comment, an anchor ends with
// the symbol's name, as in net/http's hdr-Patterns-ServeMux.
func (a referenceAnchors) addHeadings(text, suffix string) {
	for _, block := range new(comment.Parser).Parse(text).Content {
		if h, ok := block.(*comment.Heading); ok {
			a[h.DefaultID()+suffix] = true
		}
	}
}

// addExamples adds a symbol's examples. ExampleClient_Read_manyKeys has the anchor
// example-Client.Read-ManyKeys.
func (a referenceAnchors) addExamples(symbol string, examples []*doc.Example) {
	for _, e := range examples {
		anchor := "example-" + symbol
		if e.Suffix != "" {
			anchor += "-" + strings.ToUpper(e.Suffix[:1]) + e.Suffix[1:]
		}
		a[anchor] = true
		a["pkg-examples"] = true
	}
}
