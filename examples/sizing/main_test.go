package main

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestSizing(t *testing.T) {
	var out strings.Builder
	require.NoError(t, run([]string{"-keys", "1000000", "-error", "0.01"}, &out))
	require.Contains(t, out.String(), "bloom.Filter                  1316864  1%\n")
	require.Contains(t, out.String(), "hll.ExaLogLog                 8192     1%\n")
	require.Contains(t, out.String(), "Bloom filters are sized for 1000000 keys")
	out.Reset()
	require.NoError(t, run([]string{"-keys", "1000000", "-bytes", "65536"}, &out))
	require.Contains(t, out.String(), "memory is 65536 bytes, want at least 406528 for 1000000 keys in a Filter")
	require.Contains(t, out.String(), "hll.Sketch                    65536  0.406%\n")
	for _, line := range []string{"cms.TopK ", "cms.Trending ", "cms.Window ", "hll.Window ", "hll.Redis "} {
		require.Contains(t, out.String(), "\n"+line)
	}
	require.ErrorContains(t, run([]string{"-keys", "1", "000", "000"}, &out), `arguments are ["000" "000"]`)
	require.Error(t, run([]string{"-keys", "many"}, &out))
}
