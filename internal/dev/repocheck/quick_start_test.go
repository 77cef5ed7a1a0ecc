package repocheck

import (
	"context"
	"go/format"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/internal/dev/testkit/exectest"
	"github.com/distkit/distkit/internal/dev/testkit/repo"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// Every complete program in the documentation is built and run as printed, and its stdout must match
// the text block that follows it. A program that reads REDIS_ADDR gets a fresh Redis server.
// Linking is slow, so only the README's programs are built at the default size.
func TestQuickStarts(t *testing.T) {
	if testkit.Slow() {
		t.Skip("building the programs is too slow for -short and -race")
	}
	programs := 0
	for page, text := range pages(t) {
		if page == tutorial {
			continue
		}
		before := programs
		for _, m := range goBlock.FindAllStringSubmatch(text, -1) {
			if isProgram(m[1]) {
				programs++
				t.Run(page, func(t *testing.T) {
					checkListing(t, m[1], m[2])
					if page == "README.md" || testkit.Long(t) {
						checkProgram(t, m[1], m[2])
					}
				})
			}
		}
		if strings.Contains(text, "# Quick start\n") && !within(page, "examples") {
			assert.Greater(t, programs, before, "the quick start in %s is not a complete program", page)
		}
	}
	assert.NotZero(t, programs)
}

var isProgram = regexp.MustCompile(`(?m)^package main$`).MatchString

func checkListing(t *testing.T, source, output string) {
	require.NotEmpty(t, output, "the page does not show the program's output")
	formatted, err := format.Source([]byte(source))
	require.NoError(t, err)
	assert.Equal(t, string(formatted), source, "the program is not formatted")
}

func checkProgram(t *testing.T, source, output string) {
	dir := t.TempDir()
	file := filepath.Join(dir, "main.go")
	binary := filepath.Join(dir, "main.exe")
	require.NoError(t, os.WriteFile(file, []byte(source), 0o600))
	build(t, binary, file)

	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, binary)
	cmd.Dir = dir
	if strings.Contains(source, "go-redis") {
		require.Contains(t, source, "REDIS_ADDR", "the program must use the test's Redis server")
		cmd.Env = append(cmd.Environ(), "REDIS_ADDR="+exectest.StartRedis(t).Addr)
	}
	assert.Equal(t, strings.TrimSpace(output), repo.Output(t, cmd))
}

// build compiles a program whose speed does not matter. Omitting debug information, and inlining in the main
// package, more than halves the build time of a program that instantiates a cache.
func build(t *testing.T, binary, source string) {
	t.Helper()
	repo.Go(t, root, "build", "-gcflags=-l -dwarf=false", "-ldflags=-s -w", "-o", binary, source)
}
