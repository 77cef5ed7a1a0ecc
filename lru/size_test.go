//go:build linux && amd64 && !purego

package lru_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/distkit/distkit/internal/testkit"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// maxLinked is how many bytes a Cache may add to a small program.
const maxLinked = 250_000

// A program that only needs a small cache should not become much larger by it. The size
// depends on the platform, so only one is tested.
func TestSmallProgramsStaySmall(t *testing.T) {
	if testkit.Slow() { // it would measure the same program again
		t.Skip("the linked program is the same without the race detector and invariants")
	}
	plain := linkedSize(t, `package main

import "fmt"

func main() { fmt.Println("a", 1) }
`)
	cached := linkedSize(t, `package main

import (
	"fmt"

	"github.com/distkit/distkit/lru"
)

func main() {
	c, err := lru.New[string, int](100)
	if err != nil {
		panic(err)
	}
	c.Set("a", 1)
	fmt.Println(c.Get("a"))
}
`)
	t.Logf("a cache adds %d bytes", cached-plain)
	assert.Greater(t, cached, plain)
	assert.Less(t, cached-plain, int64(maxLinked))
}

func linkedSize(t *testing.T, source string) int64 {
	t.Helper()
	dir := t.TempDir()
	file := filepath.Join(dir, "main.go")
	program := filepath.Join(dir, "program")
	require.NoError(t, os.WriteFile(file, []byte(source), 0o600))
	cmd := exec.Command("go", "build", "-ldflags=-s -w", "-o", program, file)
	cmd.Env = append(os.Environ(), "GOWORK=off", "CGO_ENABLED=0")
	out, err := cmd.CombinedOutput()
	require.NoError(t, err, "%s", out)
	info, err := os.Stat(program)
	require.NoError(t, err)
	return info.Size()
}
