package install

import (
	"os/exec"
	"regexp"
	"testing"

	"github.com/distkit/distkit/internal/dev/testkit/exectest"
	"github.com/distkit/distkit/internal/dev/testkit/repo"
	"github.com/stretchr/testify/assert"
)

// functionBudgets is the maximum number of functions that Go may compile for each package in
// testdata/build. Each store package creates four caches, and the program above it only imports it.
var functionBudgets = map[string]int{
	"memory/store": 850,
	"memory":       450,
	"redis/store":  4800, // a go-redis client alone needs more than 3,000
	"redis":        600,
}

// Compile time is roughly proportional to the number of functions. If generic code can reach a cache's
// engine, or a cache's fields lead to a Redis client, each package gets thousands more. See "Code that is
// compiled once" in ARCHITECTURE.md.
func TestCompiledFunctionBudgets(t *testing.T) {
	exectest.SkipSlow(t, "it compiles programs with caches")
	requirePinnedGo(t)
	for name, budget := range functionBudgets {
		functions := compiledFunctions(t, "./testdata/build/"+name)
		t.Logf("%s has %d functions of %d", name, functions, budget)
		assert.LessOrEqual(t, functions, budget, "%s exceeds its function budget", name)
		assert.Greater(t, functions, budget*3/4, "%s has shrunk, so lower its budget", name)
	}
}

// compiledFunctions returns the number of functions in a package's object file for linux/amd64. It uses
// the workspace, which includes redislru.
func compiledFunctions(t *testing.T, pkg string) int {
	t.Helper()
	list := exec.Command("go", "list", "-export", "-f", "{{.Export}}", pkg)
	// CI's own flags disable inlining in go-redis, which would lower the count.
	list.Env = append(list.Environ(), "GOWORK=", "GOOS=linux", "GOARCH=amd64", "GOFLAGS=-trimpath -gcflags=all=-dwarf=false")
	symbols := repo.Go(t, ".", "tool", "nm", repo.Output(t, list))
	return len(regexp.MustCompile(`(?m)^ *[0-9a-f]+ [Tt] `).FindAllStringIndex(symbols, -1))
}
