package main

import (
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// warningFor returns what the program writes to standard error for the given trace.
func warningFor(t *testing.T, flags, text string) string {
	var stderr strings.Builder
	require.NoError(t, run(strings.Fields(flags+" -"), strings.NewReader(text), io.Discard, &stderr), "%.60q", text)
	return stderr.String()
}

// The warning must name the first line that looks like a title, header or comment but is not skipped.
func TestStrayLineWarning(t *testing.T) {
	const (
		header = "time,key,size\n"
		rows   = "1,a,512\n2,b,512\n3,a,512\n"
		spaced = "1 a\n2 b\n3 a\n"
	)
	for _, c := range []struct {
		flags, text string
		line        int
	}{
		{"-column 2", "Requests in May,,\n" + header + rows, 1},
		{"-column 2", "Requests in May,,\n,,\n" + header + rows, 1},
		{"-column 2", "Requests in May;\nuser;page\nann;a\nbob;b\n", 1},
		{"-column 2", "\"Requests, May\"\t\t\ntime\tkey\tsize\n1\ta\t512\n", 1},
		{"-column 1", "Requests in May 2026,,\n" + header + rows, 1},
		{"-column 2", "Requests,May,all hosts\n" + header + rows, 2},
		{"-column 2", "Requests,May\nuser,page\nu1,p1\nu2,p2\n", 2},
		{"-column 2", "Report 2026\ntime key\n" + spaced, 1},
		{"-column 2", "# Exported today\n# All hosts\n" + spaced, 2},
		{"-column 2", "#Exported today\n#All hosts\nann a\nbob b\n", 2},
		{"-column 2", "# Exported 2026-05-01\n" + spaced, 1},
		{"-column 2", "# Exported today\ntime key\n" + spaced, 2},
		{"-column 2", "# a, b, c\n# d, e, f\n" + rows, 2},
		{"-column 2", "time,key,p99\n" + rows, 1},
		{"-column key", header + rows + header + rows, 5},
		{"-column 2", strings.Repeat(spaced, sampleLines) + "# End of log\n", 3*sampleLines + 1},
		{"", "# Exported today\na\nb\n", 1},
		{"", "7 2 0 1\n# Second run\n7 2 0 2\n", 2},
	} {
		want := fmt.Sprintf("cachesim: warning: -:%d: line %q looks like", c.line, strings.Split(c.text, "\n")[c.line-1])
		assert.Contains(t, warningFor(t, c.flags, c.text), want, "%.60q", c.text)
	}
}

func TestNoStrayLines(t *testing.T) {
	for text, flags := range map[string]string{
		table:                            "-column 2",
		"# time key\n1 a\n2 b\n":         "-column 2",
		"user,page\nann,a\nbob,b\n":      "-column 2",
		"tag,n\n#go,1\nc,2\n#zig,3\n":    "-column 1",
		"#go,1\n#zig,2\n":                "-column 1",
		"key,note\na,\nb,slow\nc,\n":     "-column key",
		"key,note\na,\nb,\nc,slow\n":     "-column key",
		"1,,a\n2,7,b\n3,8,a\n":           "-column 3",
		"1,af\n2,3b\n3,9d\n4,c0\n":       "-column 2",
		"key\n/\n/item/1\n/item/2\n/\n":  "-column key",
		"key\nkey\nvalue\n":              "-column key",
		"1,a,-\n2,b,512\n3,a,512\n":      "-column 2",
		"key,size\n/,NA\n/1,5\n/2,7\n":   "-column key",
		"#go\nc\n#zig\n":                 "",
		"# not a comment\n# nor is this": "-format keys",
	} {
		assert.Empty(t, warningFor(t, flags, text), "%q", text)
	}
}
