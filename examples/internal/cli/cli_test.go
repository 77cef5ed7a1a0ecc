package cli_test

import (
	"os"
	"strings"
	"testing"

	"github.com/distkit/distkit/examples/internal/cli"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestParse(t *testing.T) {
	t.Chdir(t.TempDir())
	require.NoError(t, os.WriteFile("-real", nil, 0o600))
	parse := func(line string) ([]string, error) {
		flags := cli.Flags("program", "")
		flags.Int("n", 0, "")
		flags.Bool("real", false, "")
		err := cli.Parse(flags, strings.Fields(line))
		return flags.Args(), err
	}
	for line, want := range map[string]string{
		"":                 "",
		"-n 1 a b":         "a b",
		"a - b":            "a - b",
		"a -1":             "a -1",
		"a -real":          "a -real",
		"-n 1 -- a -later": "a -later",
	} {
		args, err := parse(line)
		assert.NoError(t, err, line)
		assert.Equal(t, want, strings.Join(args, " "), line)
	}
	for line, want := range map[string]string{
		"a -n 1":          `flag -n follows "a", but flags come first`,
		"-real a b --n=1": `flag --n=1 follows "a", but flags come first`,
		"- -h":            `flag -h follows "-", but flags come first`,
	} {
		_, err := parse(line)
		assert.EqualError(t, err, want, line)
	}
}

// The caller prints the error, so Parse must print only the usage.
func TestParseOutput(t *testing.T) {
	for _, arg := range []string{"-h", "-unknown", "-n", "-n=x"} {
		var out strings.Builder
		flags := cli.Flags("program", "[flags]")
		flags.SetOutput(&out)
		flags.Int("n", 0, "count")
		assert.Error(t, cli.Parse(flags, []string{arg}))
		assert.Equal(t, "usage: program [flags]\n  -n int\n    \tcount\n", out.String(), arg)
	}
}
