package install

import (
	"io/fs"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/distkit/distkit/internal/dev/testkit/exectest"
	"github.com/distkit/distkit/internal/dev/testkit/repo"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const (
	library = repo.Library
	branch  = "main" // the version that the tests pass to go get
)

// Each published module's package example must compile and pass when copied into a user's module.
func TestExamples(t *testing.T) {
	for _, dir := range repo.Modules(t) {
		module := path.Join(library, dir)
		t.Run(path.Base(module), func(t *testing.T) {
			u := newUser(t)
			u.run("get", module+"@"+branch)
			example, err := os.ReadFile(filepath.Join(repo.Root(t), dir, "example_test.go"))
			require.NoError(t, err)
			u.write("example_test.go", string(example))
			assert.Contains(t, u.run("test", "-mod=mod", "-v", "-run", "^Example$", "."), "--- PASS: Example ")
		})
	}
}

// A program that imports every package must download only the library, xxhash and x/exp.
func TestLibraryDependencies(t *testing.T) {
	u := newUser(t)
	u.run("get", library+"@"+branch)
	var imports strings.Builder
	for pkg := range strings.FieldsSeq(u.run("list", "-e", library+"/...")) {
		if !strings.Contains(pkg, "/internal/") && !strings.HasPrefix(pkg, library+"/examples") {
			imports.WriteString("import _ \"" + pkg + "\"\n")
		}
	}
	require.Contains(t, imports.String(), library+"/ring\"")
	u.write("main.go", "package main\n\n"+imports.String()+"\nfunc main() {}\n")
	u.run("build", "-o", "program", ".")

	var linked []string
	for _, dep := range regexp.MustCompile(`(?m)^\tdep\t(\S+)`).FindAllStringSubmatch(u.run("version", "-m", "program"), -1) {
		linked = append(linked, dep[1])
	}
	want := []string{"github.com/cespare/xxhash/v2", library, "golang.org/x/exp"}
	assert.Equal(t, want, linked)
	var zips []string
	require.NoError(t, filepath.WalkDir(u.downloads, func(name string, _ fs.DirEntry, err error) error {
		if filepath.Ext(name) == ".zip" {
			zips = append(zips, name)
		}
		return err
	}))
	assert.Len(t, zips, len(want), "test and tool dependencies must not be downloaded")
}

func TestRunExampleWithoutClone(t *testing.T) {
	assert.NotEmpty(t, newUser(t).run("run", library+"/examples/replica@"+branch))
}

// "go test all" in a user's module runs our tests from the module cache, where go.work refers to
// modules that are missing. Check the packages whose tests invoke the go command or read the
// repository.
func TestTestsPassInModuleCache(t *testing.T) {
	u := newUser(t)
	u.run("get", "-t", library+"/...@"+branch)
	u.env = append(u.env, "GOWORK=", "DISTKIT_SLOW_TESTS=", "DISTKIT_REQUIRE_PROGRAMS=") // as on a user's machine
	args := []string{"test", "-vet=off"}
	for _, dir := range []string{"examples", "internal/hash64", "internal/dev/repocheck", "internal/dev/install", "internal/dev/compat/upgrade"} {
		args = append(args, path.Join(library, dir))
	}
	u.run(args...)
}

// user simulates a library user who starts with an empty module and an empty module cache.
type user struct {
	t              *testing.T
	dir, downloads string
	env            []string
}

// newUser returns a user whose go command fetches the library from a local clone of this
// repository. Other modules come from this machine's module cache or the configured proxy.
func newUser(t *testing.T) *user {
	t.Helper()
	exectest.SkipSlow(t, "it compiles the library as a dependency")
	home := t.TempDir()
	u := &user{t: t, dir: filepath.Join(home, "module"), downloads: filepath.Join(home, "downloads")}
	cached := filepath.Join(command(t, "go", "env", "GOMODCACHE"), "cache", "download")
	u.env = append(os.Environ(),
		"GIT_CONFIG_COUNT=1", "GIT_CONFIG_KEY_0=url."+fileURL(publish(t))+".insteadOf", "GIT_CONFIG_VALUE_0=https://"+library,
		"GOPRIVATE="+library, "GONOPROXY=", "GONOSUMDB=", "GOSUMDB=off",
		"GOPROXY="+fileURL(cached)+","+command(t, "go", "env", "GOPROXY"),
		"GOMODCACHE="+u.downloads,
		// -modcacherw lets the test remove the module cache. The other flags match .ci/run, to reuse its builds.
		"GOFLAGS=-modcacherw -trimpath -gcflags=all=-dwarf=false",
		"GOWORK=off", "GOTOOLCHAIN=local",
	)
	require.NoError(t, os.Mkdir(u.dir, 0o755))
	u.write("go.mod", "module user\n\ngo 1.27.0\n")
	return u
}

// publish creates a bare clone of this repository with main pointing at HEAD, and returns its path.
// Uncommitted changes are not included.
func publish(t *testing.T) string {
	t.Helper()
	require.Equal(t, "false", command(t, "git", "rev-parse", "--is-shallow-repository"),
		"the go command needs the full history; run git fetch --unshallow")
	dir := filepath.Join(t.TempDir(), "repository")
	command(t, "git", "clone", "-q", "--bare", command(t, "git", "rev-parse", "--show-toplevel"), dir)
	command(t, "git", "-C", dir, "update-ref", "refs/heads/"+branch, command(t, "git", "rev-parse", "HEAD"))
	command(t, "git", "-C", dir, "symbolic-ref", "HEAD", "refs/heads/"+branch) // for @latest
	return dir
}

func fileURL(dir string) string { return "file:///" + strings.TrimPrefix(filepath.ToSlash(dir), "/") }

func (u *user) write(name, text string) {
	require.NoError(u.t, os.WriteFile(filepath.Join(u.dir, name), []byte(text), 0o644))
}

// run runs the go command in the user's module and returns its output.
func (u *user) run(args ...string) string {
	u.t.Helper()
	cmd := exec.Command("go", args...)
	cmd.Dir, cmd.Env = u.dir, u.env
	return repo.Output(u.t, cmd)
}

func command(t *testing.T, name string, args ...string) string {
	t.Helper()
	return repo.Output(t, exec.Command(name, args...))
}
