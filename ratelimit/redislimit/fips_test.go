package redislimit_test

import (
	"crypto/fips140"
	"os"
	"os/exec"
	"testing"
	"time"

	"github.com/distkit/distkit/internal/testkit"
	"github.com/distkit/distkit/ratelimit"
	"github.com/distkit/distkit/ratelimit/redislimit"
	"github.com/stretchr/testify/require"
)

// Every script must run under GODEBUG=fips140=only, even if Redis has not cached it. The mode is
// fixed at startup, so the test reruns itself in a subprocess.
func TestStrictFIPSMode(t *testing.T) {
	if !fips140.Enforced() {
		cmd := exec.CommandContext(t.Context(), testkit.Executable(t), "-test.v", "-test.run=^"+t.Name()+"$")
		cmd.Env = append(os.Environ(), "GODEBUG=fips140=only")
		out, err := cmd.CombinedOutput()
		require.NoError(t, err, "%s", out)
		require.NotContains(t, string(out), "no tests to run")
		return
	}

	c := startServer(t).client
	limit := ratelimit.PerDay(10)
	bucket := newLimiter(t, c, limit)
	window := newLimiter(t, c, limit, redislimit.WithPrefix("window:"), redislimit.WithAlgorithm(ratelimit.SlidingWindow))
	quotas := must[*redislimit.Quotas](t)(redislimit.NewQuotas(c, func(string) ratelimit.Quota { return ratelimit.Daily(10, time.UTC) }, longTimeout))
	defer quotas.Close()
	slots := newSlots(t, c, 1)
	for range 2 {
		for _, d := range []ratelimit.Decider{bucket, window, quotas} {
			require.True(t, must[ratelimit.Result](t)(d.Decide(ctx, "alice", 1)).Allowed)
		}
		acquire(t, slots)()
		require.NoError(t, c.ScriptFlush(ctx).Err())
	}
}
