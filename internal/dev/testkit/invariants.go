package testkit

import (
	"fmt"
	"strings"
	"testing"
)

// BreaksInvariant fails the test unless change panics with an invariant violation whose message
// contains want. Use it with -tags invariants, by corrupting a structure and then mutating it in
// change.
func BreaksInvariant(t testing.TB, want string, change func()) {
	t.Helper()
	defer func() {
		t.Helper()
		got := fmt.Sprint(recover())
		if !strings.Contains(got, " breaks an invariant: ") || !strings.Contains(got, want) {
			t.Errorf("recovered %q, want an invariant violation containing %q", got, want)
		}
	}()
	change()
}
