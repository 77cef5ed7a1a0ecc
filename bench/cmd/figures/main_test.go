package main

import (
	"path/filepath"
	"testing"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/stretchr/testify/require"
)

// The figures checked into docs must match what the current code generates.
func TestFigures(t *testing.T) {
	for path, draw := range figures {
		svg, err := draw()
		require.NoError(t, err)
		testkit.Golden(t, filepath.Join("../../../docs", path), []byte(svg))
	}
}
