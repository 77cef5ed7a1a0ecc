package testkit

import (
	"os"
	"testing"
)

// Long reports whether DISTKIT_LONG_TESTS is 1, which runs sweeps and simulations at full size, as
// CI does. Otherwise they use fewer seeds or smaller inputs. It is independent of [Slow] and
// [SkipIfShortOrInstrumented], which shrink or skip a test at either size.
//
// It takes t because the test cache notices only the variables that are read while tests run, and
// not those read during package initialization.
func Long(t testing.TB) bool {
	t.Helper()
	value := os.Getenv("DISTKIT_LONG_TESTS")
	if value != "" && value != "1" {
		t.Fatalf("DISTKIT_LONG_TESTS is %q, want \"1\" or an empty value", value)
	}
	return value == "1"
}

// Size returns long if [Long] is true, and normal otherwise. Use it for a seed count, an input size
// or a list of cases.
func Size[T any](t testing.TB, normal, long T) T {
	t.Helper()
	if Long(t) {
		return long
	}
	return normal
}

// SkipUnlessLong skips a test that has no smaller size, unless [Long] is true. Prefer [Size].
func SkipUnlessLong(t testing.TB, reason string) {
	t.Helper()
	if !Long(t) {
		t.Skip(reason + ": set DISTKIT_LONG_TESTS=1")
	}
}
