//go:build darwin || dragonfly || freebsd || linux || netbsd || openbsd

package main

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

// onOutput is a writer that calls the function for each write.
type onOutput func()

func (f onOutput) Write(b []byte) (int, error) {
	f()
	return len(b), nil
}

// A run must reject a directory that another run is using, and accept it once that run has exited.
func TestDirectoryInUse(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "new", "data")
	// runWhile starts the program, calls f if the nodes start, and then interrupts the program.
	runWhile := func(f func()) (status int, errs string) {
		ctx, interrupt := context.WithCancel(t.Context())
		defer interrupt()
		out := onOutput(func() {
			if ctx.Err() == nil {
				f()
				interrupt()
			}
		})
		var stderr strings.Builder
		status = run(ctx, []string{"-dir", dir, "-input", "-", "-fsync", "off"}, strings.NewReader("to be or not to be\n"), out, &stderr)
		return status, stderr.String()
	}
	for range 2 {
		status, errs := runWhile(func() {
			status, errs := runWhile(func() {})
			assert.Equal(t, 1, status)
			assert.Equal(t, fmt.Sprintf("dynamo: -dir is %q: another process is using the directory\n", dir), errs)
		})
		assert.Equal(t, 0, status, errs)
	}
}
