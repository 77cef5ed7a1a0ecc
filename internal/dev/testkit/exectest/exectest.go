// Package exectest supports tests that run other programs. It reads these environment variables:
//
//   - DISTKIT_REQUIRE_PROGRAMS=1 fails a test whose program is missing, instead of skipping it.
//   - DISTKIT_SLOW_TESTS=1 runs the tests that take minutes. It does not affect a test's size, which
//     DISTKIT_LONG_TESTS selects.
//   - DISTKIT_REDIS_SERVER names a program to run instead of redis-server, such as valkey-server.
//     Tests fail if it is missing.
//
// The test cache notices PATH and these variables only if they are read while a test runs, so
// reading them in TestMain is not enough.
package exectest

import (
	"os"
	"os/exec"
	"testing"
)

// LookPath returns the path of a program in PATH. If the program is missing, it skips the test, or
// fails it if DISTKIT_REQUIRE_PROGRAMS is 1.
func LookPath(t testing.TB, program string) string {
	t.Helper()
	path, err := exec.LookPath(program)
	if !found(t, err) {
		t.Skip(err)
	}
	return path
}

// found reports whether a lookup succeeded, and fails the test if it had to.
func found(t testing.TB, lookupErr error) bool {
	t.Helper()
	if enabled(t, "DISTKIT_REQUIRE_PROGRAMS") && lookupErr != nil {
		t.Fatalf("DISTKIT_REQUIRE_PROGRAMS is 1, but %v", lookupErr)
	}
	return lookupErr == nil
}

// SkipSlow skips a slow test unless DISTKIT_SLOW_TESTS is 1. The reason says why the test is slow.
func SkipSlow(t testing.TB, reason string) {
	t.Helper()
	if !enabled(t, "DISTKIT_SLOW_TESTS") {
		t.Skip(reason + ": set DISTKIT_SLOW_TESTS=1")
	}
}

func enabled(t testing.TB, variable string) bool {
	t.Helper()
	value := os.Getenv(variable)
	if value != "" && value != "1" {
		t.Fatalf("%s is %q, want \"1\" or an empty value", variable, value)
	}
	return value == "1"
}
