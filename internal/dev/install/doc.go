// Package install tests that the published modules can be installed from a clone of this
// repository, both into an empty module with an empty module cache and into a program that uses an
// earlier release. It also enforces per-package binary size budgets, and limits the number of
// functions that Go compiles for a package with caches.
//
// The tests compile the library and a Redis client, which can take minutes, so they are opt-in:
//
//	DISTKIT_SLOW_TESTS=1 go test -timeout 1h ./internal/dev/install
package install
