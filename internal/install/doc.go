// Package install tests that users can install the published modules. It installs
// them from a clone of this repository into an empty module, with an empty module
// cache, and into a program with older dependencies, which must keep their versions.
// It also holds the size that each package adds to a user's binary within a budget.
//
// Its tests compile the library and a Redis client as dependencies, which takes
// minutes on a slow machine, so they run only with this command:
//
//	INSTALL=required go test -timeout 1h ./internal/install
package install
