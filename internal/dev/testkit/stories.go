package testkit

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
)

// Case is one command in a story file. See [Stories] for the format.
type Case struct {
	Cmd   string   // first word of the command line
	Args  []string // the remaining words
	Input string   // the lines between the command and ----, without the final newline
	Pos   string   // file:line, for error messages
}

// Has reports whether the arguments include key, either alone or as key=value.
func (c Case) Has(key string) bool {
	_, ok := c.lookup(key)
	return ok
}

// Get returns the value of the argument key=value, or "" if it is absent.
func (c Case) Get(key string) string {
	v, _ := c.lookup(key)
	return v
}

// Int returns the value of the argument key=value as an integer, or def if it is absent. It fails
// the test if the value is not an integer.
func (c Case) Int(t testing.TB, key string, def int) int {
	t.Helper()
	v, ok := c.lookup(key)
	if !ok {
		return def
	}
	n, err := strconv.Atoi(v)
	if err != nil {
		t.Fatalf("%s: %s=%s is not a number", c.Pos, key, v)
	}
	return n
}

func (c Case) lookup(key string) (string, bool) {
	for _, a := range c.Args {
		if k, v, _ := strings.Cut(a, "="); k == key {
			return v, true
		}
	}
	return "", false
}

// Stories runs each file that matches glob as a subtest. A story file is a data-driven test that
// documents behavior through a sequence of cases:
//
//	# A sentence that explains the case. Every case must have one.
//	command word key=value
//	optional lines of input
//	----
//	the expected output, up to a blank line
//
// Stories calls start once per file, to get a function that runs a case and returns its output.
// Cases run in order, so they can share state. With -update, Stories rewrites the expected output;
// review the diff before committing it.
func Stories(t *testing.T, glob string, start func(t *testing.T) func(Case) string) {
	t.Helper()
	paths, err := filepath.Glob(glob)
	if err != nil || len(paths) == 0 {
		t.Fatalf("no golden file matches %s (%v)", glob, err)
	}
	for _, path := range paths {
		t.Run(strings.TrimSuffix(filepath.Base(path), ".txt"), func(t *testing.T) {
			text, err := os.ReadFile(path)
			if err != nil {
				t.Fatal(err)
			}
			got, err := runStory(path, string(text), start(t))
			if err != nil {
				t.Fatal(err)
			}
			Golden(t, path, []byte(got))
		})
	}
}

// runStory runs the cases in a story file, and returns its text with each expected output replaced
// by the actual one.
func runStory(path, text string, run func(Case) string) (string, error) {
	var out strings.Builder
	lines := strings.Split(strings.TrimRight(text, "\n"), "\n")
	hasComment := false
	for i := 0; i < len(lines); i++ {
		line := lines[i]
		out.WriteString(line + "\n")
		switch {
		case strings.HasPrefix(line, "#"):
			hasComment = true
			continue
		case strings.TrimSpace(line) == "":
			continue
		case !hasComment:
			return "", fmt.Errorf("%s:%d: no sentence above %q explains what it shows", path, i+1, line)
		}
		words := strings.Fields(line)
		c := Case{Cmd: words[0], Args: words[1:], Pos: fmt.Sprintf("%s:%d", path, i+1)}
		var input []string
		for i++; i < len(lines) && lines[i] != "----"; i++ {
			input = append(input, lines[i])
			out.WriteString(lines[i] + "\n")
		}
		if i == len(lines) {
			return "", fmt.Errorf("%s: no ---- after the command", c.Pos)
		}
		c.Input = strings.Join(input, "\n")
		// Skip the old expected output.
		for i++; i < len(lines) && lines[i] != ""; i++ {
		}
		result := strings.TrimRight(run(c), "\n")
		if strings.Contains(result, "\n\n") {
			return "", fmt.Errorf("%s: the output must not contain a blank line, because blank lines separate cases", c.Pos)
		}
		out.WriteString("----\n" + result + "\n")
		if i < len(lines) {
			out.WriteString("\n")
		}
		hasComment = false
	}
	return out.String(), nil
}
