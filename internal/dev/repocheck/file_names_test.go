package repocheck

import (
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// testKinds lists the prefixes that a test file may have instead of a source file's name. Each is a
// kind of file that recurs in many packages, and testFileAdvice explains it.
var testKinds = []string{
	"accuracy", "bench", "decode", "example", "export", "fuzz", "helpers", "large_input", "reference", "reused_buffers",
}

const maxTestFileLines = 800

const testFileAdvice = `Name a test file after the source file that it mainly tests, as in lease_test.go. To split a long
one, add a topic, as in lease_starvation_test.go. A scenario that spans several files goes with its
entry point, and a test of all the package's types with its main file, as in bloom_reset_test.go.
The only other prefixes are:

	accuracy             statistical error bounds
	bench, export, fuzz  as usual in Go
	decode               decoders' errors and memory use
	example              Examples, and tests of an Example or a guide's code
	helpers              shared fixtures
	large_input          testkit.TestLargeInputs
	reference            a simple implementation to compare with
	reused_buffers       testkit.TestReusedBuffers`

// testFileProblems describes each test file in dir that is misnamed or too long. It ignores build
// constraints, so that the result is the same on every platform.
func testFileProblems(t *testing.T, fsys fs.FS, dir string) []string {
	t.Helper()
	paths, err := fs.Glob(fsys, path.Join(dir, "*.go"))
	require.NoError(t, err)
	require.NotEmpty(t, paths, "%s has no Go files", dir)
	subjects := slices.Clone(testKinds)
	var tests []string
	for _, p := range paths {
		if strings.HasSuffix(p, "_test.go") {
			tests = append(tests, p)
		} else {
			subjects = append(subjects, strings.TrimSuffix(path.Base(p), ".go"))
		}
	}

	var problems []string
	for _, p := range tests {
		namedAfter := func(subject string) bool { return strings.HasPrefix(path.Base(p), subject+"_") }
		if !slices.ContainsFunc(subjects, namedAfter) {
			problems = append(problems, fmt.Sprintf("%s is not named after a source file", p))
		}
		data, err := fs.ReadFile(fsys, p)
		require.NoError(t, err)
		if lines := strings.Count(string(data), "\n"); lines > maxTestFileLines {
			problems = append(problems, fmt.Sprintf("%s has %d lines, want at most %d", p, lines, maxTestFileLines))
		}
	}
	return problems
}

// A maintainer must be able to find a source file's tests beside it.
func TestTestFiles(t *testing.T) {
	for _, dir := range append(publicPackages(t), ".") {
		for _, problem := range testFileProblems(t, tree, dir) {
			t.Error(problem)
		}
	}
	if t.Failed() {
		t.Log(testFileAdvice)
	}
}

func TestTestFileProblems(t *testing.T) {
	withLines := func(n int) *fstest.MapFile { return &fstest.MapFile{Data: []byte(strings.Repeat("\n", n))} }
	fsys := fstest.MapFS{
		"p/lease.go":                 withLines(900),
		"p/lease_test.go":            withLines(800),
		"p/lease_starvation_test.go": withLines(801),
		"p/leases_test.go":           {},
		"p/deny_cache.go":            {},
		"p/deny_cache_test.go":       {},
		"p/deny_test.go":             {},
		"p/decode_memory_test.go":    {},
		"p/large_input_test.go":      {},
		"p/ring_test.go":             {},
		"p/sub/ring.go":              {},
	}
	assert.Equal(t, []string{
		"p/deny_test.go is not named after a source file",
		"p/lease_starvation_test.go has 801 lines, want at most 800",
		"p/leases_test.go is not named after a source file",
		"p/ring_test.go is not named after a source file",
	}, testFileProblems(t, fsys, "p"))
}
