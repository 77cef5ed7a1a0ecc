// Package repocheck tests repository-wide rules: allowed imports, module requirements, zero-value
// behavior, printable contexts, test file names and lengths, the library's line budgets,
// and consistency between the documentation and the code.
//
// With -short it builds no programs and takes a few seconds.
package repocheck
