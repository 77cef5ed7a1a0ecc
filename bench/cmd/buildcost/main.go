// Command buildcost measures how long Go takes to recompile a package with four caches after an edit, and
// a package that only imports it. It prints the build cost table in docs/benchmarks.md. Run it on an idle
// machine:
//
//	go -C bench run ./cmd/buildcost [-runs 5]
package main

import (
	"crypto/rand"
	"encoding/json"
	"flag"
	"fmt"
	"log"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"time"
)

// Each program's directory has a main package and a store package. distkit's are those whose compiled
// functions CI counts.
var programs = []struct{ name, dir string }{
	{"`lru.Backed` and `Grouped`", "../internal/dev/install/testdata/build/memory"},
	{"`redislru.Cache` and `Grouped`", "../internal/dev/install/testdata/build/redis"},
	{"otter", "cmd/buildcost/testdata/otter"},
	{"golang-lru, which has no loader", "cmd/buildcost/testdata/golang-lru"},
}

func main() {
	log.SetFlags(0)
	log.SetPrefix("buildcost: ")
	runs := flag.Int("runs", 5, "`number` of compilations per package; the table shows the median")
	flag.Parse()
	if *runs < 1 {
		log.Fatalf("-runs is %d, want at least 1", *runs)
	}

	fmt.Println("| four caches | their package | an importer | stripped binary |\n|---|---|---|---|")
	for _, p := range programs {
		c, err := measure(p.dir, *runs)
		if err != nil {
			log.Fatalf("%s: %v", p.dir, err)
		}
		fmt.Printf("| %s | %.1f s | %.1f s | %.1f MB |\n", p.name, c.store.Seconds(), c.importer.Seconds(), float64(c.bytes)/1e6)
	}
}

// cost holds a program's CPU time to compile each package, and its size.
type cost struct {
	store, importer time.Duration
	bytes           int64
}

func measure(dir string, runs int) (c cost, err error) {
	tmp, err := os.MkdirTemp("", "buildcost-")
	if err != nil {
		return c, err
	}
	defer os.RemoveAll(tmp)

	// This also compiles the dependencies, which the timed builds find in the build cache.
	binary := filepath.Join(tmp, "program")
	if _, err := runGo(dir, "build", "-ldflags=-s -w", "-o", binary, "."); err != nil {
		return c, err
	}
	info, err := os.Stat(binary)
	if err != nil {
		return c, err
	}
	c.bytes = info.Size()

	if c.store, err = medianCompileTime(filepath.Join(dir, "store"), tmp, runs); err != nil {
		return c, err
	}
	c.importer, err = medianCompileTime(dir, tmp, runs)
	return c, err
}

// medianCompileTime compiles the package in dir without linking it. To simulate an edit, it overlays a
// file whose contents are new each time.
func medianCompileTime(dir, tmp string, runs int) (time.Duration, error) {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return 0, err
	}
	pkg := "main"
	if filepath.Base(dir) == "store" {
		pkg = "store"
	}
	edit, overlay := filepath.Join(tmp, "edit.go"), filepath.Join(tmp, "overlay.json")
	data, err := json.Marshal(map[string]any{"Replace": map[string]string{filepath.Join(dir, "edit.go"): edit}})
	if err != nil {
		return 0, err
	}
	if err := os.WriteFile(overlay, data, 0o600); err != nil {
		return 0, err
	}

	times := make([]time.Duration, runs)
	for i := range times {
		if err := os.WriteFile(edit, fmt.Appendf(nil, "package %s\nconst _ = %q\n", pkg, rand.Text()), 0o600); err != nil {
			return 0, err
		}
		if times[i], err = runGo(dir, "list", "-export", "-overlay", overlay, "."); err != nil {
			return 0, err
		}
	}
	slices.Sort(times)
	return times[runs/2], nil
}

// runGo runs the go command in dir, and returns the CPU time that it and its children used.
func runGo(dir string, args ...string) (time.Duration, error) {
	cmd := exec.Command("go", args...)
	cmd.Dir = dir
	cmd.Stderr = os.Stderr
	if err := cmd.Run(); err != nil {
		return 0, fmt.Errorf("go %s: %w", args[0], err)
	}
	return cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime(), nil
}
