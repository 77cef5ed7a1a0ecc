// Package repocheck tests repository-wide rules: allowed imports, module requirements, zero-value
// behavior, printable contexts, test file names and lengths, the library's line budgets,
// and consistency between the documentation and the code.
//
// With -short it builds no programs and takes a few seconds. By default, it builds only the README's
// quick start, so after you change another one, or an example program's output, run:
//
//	DISTKIT_LONG_TESTS=1 go test ./internal/dev/repocheck
//
// # Code and tables in the documentation
//
// A quick start is a complete program followed by its output. Any other Go snippet must also appear in
// a test or an example program.
//
// Library tests never read the documentation. To document behavior in a table, have a test compare it
// with a golden file in testdata/tables, and copy that file into a page; this package checks the copy.
// If most rows have the same result, use testdata/failures instead, and state only the rule and its
// exceptions on the page.
package repocheck
