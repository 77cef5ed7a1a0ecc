package redislru

import (
	"crypto/fips140"
	"os"
	"os/exec"
	"testing"

	"github.com/distkit/distkit/internal/testkit"
	"github.com/stretchr/testify/require"
)

// Every script must run under GODEBUG=fips140=only, even if Redis has not cached it. The mode is
// fixed at startup, so the test reruns itself in a subprocess.
func TestStrictFIPSMode(t *testing.T) {
	t.Parallel()
	if !fips140.Enforced() {
		cmd := exec.CommandContext(t.Context(), testkit.Executable(t), "-test.v", "-test.run=^"+t.Name()+"$")
		cmd.Env = append(os.Environ(), "GODEBUG=fips140=only")
		out, err := cmd.CombinedOutput()
		require.NoError(t, err, "%s", out)
		require.NotContains(t, string(out), "no tests to run")
		return
	}

	s := startRedis(t)
	db := newTable("a", "b")
	reader := open(t, s.client(), db, withL2)
	writer := open(t, s.client(), db, withL2)
	for _, key := range []string{"a", "b"} {
		require.Equal(t, "old", get(t, reader, key))
		waitForL2(t, s.admin, key)
		require.NoError(t, writer.Set(t.Context(), key, "new"))
		waitForValue(t, reader, key, "new")
		s.do("SCRIPT", "FLUSH")
	}
}
