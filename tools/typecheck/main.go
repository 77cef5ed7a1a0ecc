// Command typecheck type-checks packages and their dependencies for another platform, about 10
// times faster than cross-compiling them.
//
//	typecheck [-tags list] [-test] GOOS/GOARCH package...
package main

import (
	"flag"
	"fmt"
	"os"
	"strings"

	"golang.org/x/tools/go/packages"
)

func main() {
	tags := flag.String("tags", "", "build `tags`, separated by commas")
	tests := flag.Bool("test", false, "check the tests too")
	flag.Parse()
	goos, goarch, ok := strings.Cut(flag.Arg(0), "/")
	if !ok || flag.NArg() < 2 {
		fmt.Fprintln(os.Stderr, "usage: typecheck [-tags list] [-test] GOOS/GOARCH package...")
		os.Exit(2)
	}
	found, err := packages.Load(&packages.Config{
		Mode:       packages.LoadAllSyntax,
		Env:        append(os.Environ(), "GOOS="+goos, "GOARCH="+goarch, "CGO_ENABLED=0"),
		BuildFlags: []string{"-tags=" + *tags},
		Tests:      *tests,
	}, flag.Args()[1:]...)
	if err != nil {
		fmt.Fprintln(os.Stderr, "typecheck:", err)
		os.Exit(1)
	}
	if packages.PrintErrors(found) > 0 || len(found) == 0 {
		fmt.Fprintf(os.Stderr, "typecheck: %d packages do not compile on %s\n", len(found), flag.Arg(0))
		os.Exit(1)
	}
}
