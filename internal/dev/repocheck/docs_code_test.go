package repocheck

import (
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// normalizeCode strips indentation and blank lines so that source fragments can be compared.
func normalizeCode(source string) string {
	var b strings.Builder
	for line := range strings.Lines(source) {
		if line = strings.TrimSpace(line); line != "" {
			b.WriteString(line + "\n")
		}
	}
	return b.String()
}

// goBlock matches a Go code block, and optionally a following text block that shows its output.
var goBlock = regexp.MustCompile("(?s)```go\n(.*?)```(?:\n\n(?:Output:\n\n)?```text\n(.*?)```)?")

// tutorial is exempt from the code checks because examples/service/tutorial assembles and runs its code.
const tutorial = "docs/tutorial.md"

// Every Go snippet in the documentation must appear in a test file or example program, which
// ensures that it compiles and runs. Any output shown after it must be part of that Example's
// output. Complete programs are checked by TestQuickStarts instead.
func TestCodeInDocs(t *testing.T) {
	sources := files(t, func(path string) bool {
		return strings.HasSuffix(path, "_test.go") || within(path, "examples") && strings.HasSuffix(path, ".go")
	})
	for path, source := range sources {
		sources[path] = normalizeCode(source)
	}
	paths := slices.Sorted(maps.Keys(sources))
	blocks := 0
	for page, text := range pages(t) {
		if page == tutorial {
			continue
		}
		for _, m := range goBlock.FindAllStringSubmatch(text, -1) {
			if isProgram(m[1]) {
				continue
			}
			blocks++
			block := normalizeCode(m[1])
			at := slices.IndexFunc(paths, func(path string) bool { return strings.Contains(sources[path], block) })
			if !assert.GreaterOrEqual(t, at, 0, "%s contains code that is not in any test or example:\n%s", page, m[1]) {
				continue
			}
			_, after, _ := strings.Cut(sources[paths[at]], block)
			if m[2] != "" {
				example, _, _ := strings.Cut(after, "\nfunc ")
				assert.Contains(t, normalizeCode(strings.ReplaceAll(example, "//", "")), normalizeCode(m[2]), "the output shown in %s does not match %s", page, paths[at])
			}
		}
	}
	assert.NotZero(t, blocks)
}

// Package paths used by go commands in the documentation must exist.
func TestCommandsInDocs(t *testing.T) {
	command := regexp.MustCompile("(?m)(?:GOWORK=off )?go(?: -C (\\S+))? (?:run|test|vet)((?: [^`\n]*)?)")
	for page, text := range pages(t) {
		for _, m := range command.FindAllStringSubmatch(text, -1) {
			for word := range strings.FieldsSeq(m[2]) {
				if dir, ok := strings.CutPrefix(strings.Trim(word, "`.,;:)"), "./"); ok {
					_, err := os.Stat(filepath.Join(root, m[1], strings.TrimSuffix(dir, "/...")))
					assert.NoError(t, err, "%s: %s", page, m[0])
				}
			}
		}
	}
}

// Output shown after `$ go run ./examples/x` in the documentation must match what the program
// prints. The dynamo and cluster examples are nondeterministic, so their own tests check the stable
// parts of their output.
func TestOutputInDocs(t *testing.T) {
	if testkit.Slow() {
		t.Skip("building the example programs is too slow for -short and -race")
	}
	testkit.SkipUnlessLong(t, "builds and runs the example programs")
	dir := t.TempDir()
	built := map[string]bool{}
	block := regexp.MustCompile(`(?m)^    \$ go run \./(examples/(\w+))(.*)\n((?:(?:    .*)?\n)*)`)
	for page, text := range pages(t) {
		for _, m := range block.FindAllStringSubmatch(text, -1) {
			if m[2] == "dynamo" || m[2] == "cluster" {
				continue
			}
			binary := filepath.Join(dir, m[2]+".exe") // Windows requires the suffix
			if !built[binary] {
				build(t, binary, "./"+m[1])
				built[binary] = true
			}
			var want strings.Builder
			for line := range strings.Lines(strings.TrimRight(m[4], "\n") + "\n") {
				want.WriteString(strings.TrimRight(strings.TrimPrefix(line, "    "), " \n") + "\n")
			}
			out, err := exec.Command(binary, strings.Fields(m[3])...).Output()
			require.NoError(t, err, "%s: %s: %s", page, m[0], out)
			got := regexp.MustCompile(`(?m)[ ]+$`).ReplaceAllString(string(out), "")
			assert.Equal(t, want.String(), got, "the output shown in %s does not match %s", page, m[1])
		}
	}
	assert.NotEmpty(t, built)
}
