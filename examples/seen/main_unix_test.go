//go:build darwin || dragonfly || freebsd || linux || netbsd || openbsd

package main

import (
	"io"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestOverlappingRuns(t *testing.T) {
	file := filepath.Join(t.TempDir(), "seen")
	in, feed := io.Pipe()
	first := make(chan error)
	go func() { first <- run([]string{"-file", file}, in, io.Discard) }()
	_, err := io.WriteString(feed, "tea\n") // returns once the first run is reading
	require.NoError(t, err)

	var out strings.Builder
	err = run([]string{"-file", file}, strings.NewReader("milk\n"), &out)
	require.ErrorContains(t, err, "another process is using")
	require.Empty(t, out.String())

	require.NoError(t, feed.Close())
	require.NoError(t, <-first)
	require.Equal(t, "milk\n", seen(t, "tea\nmilk\n", "-file", file))
}
