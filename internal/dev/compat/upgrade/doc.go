// Package upgrade tests rolling upgrades. It builds the latest release from that release's own sources,
// and checks that it interoperates with the current code. Older releases are covered only by their
// stored data, in package compat.
//
// The tests take minutes with an empty build cache, so they are skipped by default. This command
// runs them, and fails if the release or redis-server is unavailable:
//
//	DISTKIT_SLOW_TESTS=1 DISTKIT_REQUIRE_PROGRAMS=1 go test ./internal/dev/compat/...
package upgrade
