package gateway

import (
	"flag"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestRulesErrorLine(t *testing.T) {
	for text, want := range map[string]string{
		"[x]":                      "line 1: ",
		"\n\n[\n{}\n{}\n]":         "line 5: ",
		"[\n{},\n{'name': 1}\n]":   "line 3: ",
		"[\n{\"name\": \"a\n}\n]":  "line 2: ",
		"[\n{},\n{\"name\": 1}\n]": "line 3: ",
		"[\n{},\n{}\n":             "line 3: ",
		"[\n]\n\n]\n":              "line 4: ",
	} {
		for _, ending := range []string{"\n", "\r\n", "\r"} {
			text := strings.ReplaceAll(text, "\n", ending)
			_, err := parseRules([]byte(text))
			assert.ErrorContains(t, err, want, "%q", text)
		}
	}
}

func TestHelpShowsValidRules(t *testing.T) {
	var help strings.Builder
	require.ErrorIs(t, new(options).parse([]string{"-h"}, &help), flag.ErrHelp)
	sample := regexp.MustCompile(`(?ms)^\[$.*^\]$`).FindString(help.String())
	require.NotEmpty(t, sample)
	g, _ := newTestGateway(t, sample)
	assert.Positive(t, g.limits.count())
}
