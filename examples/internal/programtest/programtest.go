// Package programtest runs an example program from a test and compares its output with the report
// shown in its README.
package programtest

import (
	"bytes"
	"context"
	"io"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// Program is an example program's run function, which returns the exit status.
type Program func(ctx context.Context, args []string, stdin io.Reader, out, errs io.Writer) int

// Run runs the program, and checks that it leaves no temporary files.
func Run(t *testing.T, ctx context.Context, program Program, stdin string, args ...string) (status int, out, errs string) {
	t.Helper()
	t.Setenv("TMPDIR", t.TempDir())
	t.Setenv("TMP", os.Getenv("TMPDIR")) // for Windows
	var o, e bytes.Buffer
	status = program(ctx, args, strings.NewReader(stdin), &o, &e)
	left, err := os.ReadDir(os.Getenv("TMPDIR"))
	require.NoError(t, err)
	assert.Empty(t, left, "the program left temporary files behind")
	return status, o.String(), e.String()
}

// SameReport checks that report matches the output shown after command in the current directory's
// README, ignoring numbers.
func SameReport(t *testing.T, command, report string) {
	t.Helper()
	readme, err := os.ReadFile("README.md")
	require.NoError(t, err)
	_, shown, ok := strings.Cut(string(readme), "    $ "+command+"\n")
	require.True(t, ok, "the README does not show the command")
	shown, _, _ = strings.Cut(shown, "\n\n")
	assert.Equal(t, maskNumbers(shown), maskNumbers(report))
}

func maskNumbers(report string) string {
	for _, mask := range []struct{ pattern, with string }{
		{`[0-9]+([.,][0-9]+)*`, "#"},
		{`#/#|#%`, "#"},
		{`(?m) -( |\)|$)`, " #$1"}, // a metric without samples, such as write latency when all writes failed
		{`hot keys .*`, "hot keys"},
		{`\b[kM]B\b`, "B"},
		{`(?m)^ +`, ""},
		{`[ \t]+`, " "},
	} {
		report = regexp.MustCompile(mask.pattern).ReplaceAllString(report, mask.with)
	}
	return strings.TrimSpace(report)
}
