package testkit

import (
	"errors"
	"fmt"
	"runtime"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

// errorsTB is a testing.TB that captures failures.
type errorsTB struct {
	testing.TB
	errors string
}

func (t *errorsTB) Errorf(format string, args ...any) { t.errors += fmt.Sprintf(format, args...) }

func TestLargeInputFailures(t *testing.T) {
	for name, c := range map[string]struct {
		allocate func(n int) int
		limited  bool
		err      error
		want     string
	}{
		"linear":               {func(n int) int { return 10 * n }, false, nil, "^$"},
		"quadratic":            {func(n int) int { return n / 1000 * n }, true, nil, "grow faster"},
		"expensive":            {func(n int) int { return 60 * n }, false, nil, "want less than 50"},
		"expensive but capped": {func(n int) int { return 60 * n }, true, nil, "^$"},
		"long error":           {func(n int) int { return n }, false, errors.New(strings.Repeat("x", 1000)), "error has 1000 bytes"},
	} {
		tb := &errorsTB{TB: t}
		LargeInput{N: 10_000, Limited: c.limited, Prepare: func(_ testing.TB, n int) (int, func() error) {
			return n, func() error {
				runtime.KeepAlive(make([]byte, c.allocate(n)))
				return c.err
			}
		}}.check(tb)
		assert.Regexp(t, c.want, tb.errors, name)
	}
}
