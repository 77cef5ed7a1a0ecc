package hints_test

import (
	"path/filepath"
	"testing"

	"github.com/distkit/distkit/quorum/hints"
	"github.com/stretchr/testify/require"
)

func TestNilOptions(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "hints")
	_, err := hints.Open(dir, nil)
	require.EqualError(t, err, "hints: option 0 of Open is nil")
	require.NoDirExists(t, dir)
	err = hints.Replay(t.Context(), hints.NewMemory(1), "a", nil, hints.WithRate(1), nil)
	require.EqualError(t, err, "hints: option 1 of Replay is nil")
}
