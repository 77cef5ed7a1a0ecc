package main

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/distkit/distkit/internal/testkit/repo"
	"github.com/stretchr/testify/require"
)

// Every program in the folder is in the list, and the other way round.
func TestList(t *testing.T) {
	if !repo.IsClone("..") {
		t.Skip("a copy of the root module lacks the examples that are modules of their own")
	}
	var out strings.Builder
	list(&out)
	folders, err := os.ReadDir(".")
	require.NoError(t, err)
	programs := 1 // gateway/redis
	for _, f := range folders {
		if f.IsDir() && f.Name() != "internal" {
			require.Regexp(t, `(?m)^(go run \./|GOWORK=off go -C )examples/`+regexp.QuoteMeta(f.Name())+` +\S`, out.String())
			programs++
		}
	}
	require.Equal(t, programs, strings.Count(out.String(), "\n"))
}
