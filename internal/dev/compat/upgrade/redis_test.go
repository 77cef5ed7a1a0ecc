package upgrade

import (
	"fmt"
	"os/exec"
	"strings"
	"testing"

	"github.com/distkit/distkit/internal/dev/testkit/exectest"
	"github.com/distkit/distkit/internal/dev/testkit/repo"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// Old and new servers alternately consume from a shared limit, quota or slot pool of size 100 in
// Redis. Each must account for the other's usage.
func TestLimitsInRedis(t *testing.T) {
	p, addr := build(t, "ratelimit/redislimit/testdata/peer", "build"), exectest.StartRedis(t).Addr
	kinds := strings.Fields(repo.Output(t, exec.Command(p.old, "list")))
	require.NotEmpty(t, kinds)
	for _, kind := range kinds {
		for direction, pair := range p.pairs() {
			var allowed []string
			for turn := range 5 {
				allowed = append(allowed, repo.Output(t, exec.Command(pair[turn%2], addr, kind, kind+" "+direction, "request", "30")))
			}
			assert.Equal(t, []string{"30", "30", "30", "10", "0"}, allowed, "%s, %s", kind, direction)
		}
	}
}

// A key uses 30 events of a 100-event plan. The other server then falls back to a 10-event plan, as
// it would after a stale plan lookup, and allows 5 more. The larger plan must count those too,
// leaving 65.
func TestPlanSwitchInRedis(t *testing.T) {
	p, addr := build(t, "ratelimit/redislimit/testdata/peer", "build"), exectest.StartRedis(t).Addr
	for direction, pair := range p.pairs() {
		request := func(program, plan, n string) string {
			return repo.Output(t, exec.Command(program, addr, "plan-of-"+plan, direction, "request", n))
		}
		assert.Equal(t, "30", request(pair[0], "100", "30"), direction)
		assert.Equal(t, "5", request(pair[1], "10", "5"), direction)
		assert.Equal(t, "65", request(pair[0], "100", "100"), direction)
	}
}

// During a deploy that changes the algorithm, a token bucket and a window share a key, and each allows
// 100 events. Both servers use both, so each must read and preserve the parts that the other wrote.
func TestBucketAndWindowInRedis(t *testing.T) {
	p, addr := build(t, "ratelimit/redislimit/testdata/peer", "build"), exectest.StartRedis(t).Addr
	for _, kinds := range [][2]string{
		{"bucket", "fixed-window"},
		{"sliding-window", "fraction"},
		{"several", "sliding-window"},
		{"fixed-window", "plans"},
	} {
		for direction, pair := range p.pairs() {
			key := fmt.Sprint(kinds, " ", direction)
			request := func(program, kind string) string {
				return repo.Output(t, exec.Command(program, addr, kind, key, "request", "30"))
			}
			for turn, want := range []string{"30", "30", "30", "10", "0"} {
				assert.Equal(t, want, request(pair[turn%2], kinds[0]), "%s, turn %d", key, turn)
				assert.Equal(t, want, request(pair[1-turn%2], kinds[1]), "%s, turn %d", key, turn)
			}
		}
	}
}

// One server overdraws a limit of 100 by 50. The other must reject requests without reducing the
// overdraft, so that a refund of 60 leaves exactly 10.
func TestOverdraftsInRedis(t *testing.T) {
	p, addr := build(t, "ratelimit/redislimit/testdata/peer", "build"), exectest.StartRedis(t).Addr
	for _, kind := range []string{"bucket", "fraction", "several", "plans", "quota"} {
		for direction, pair := range p.pairs() {
			do := func(program, action, n string) string {
				return repo.Output(t, exec.Command(program, addr, kind, kind+" "+direction, action, n))
			}
			do(pair[0], "charge", "150")
			assert.Equal(t, "0", do(pair[1], "request", "30"), "%s, %s", kind, direction)
			do(pair[1], "refund", "60")
			assert.Equal(t, "10", do(pair[0], "request", "30"), "%s, %s", kind, direction)
		}
	}
}

// One server overdraws a rolling window of 100 by 50. The other refunds events from both ends of the log,
// and the first must then allow exactly what the refunds freed.
func TestRollingRefundsInRedis(t *testing.T) {
	p, addr := build(t, "ratelimit/redislimit/testdata/peer", "build"), exectest.StartRedis(t).Addr
	for direction, pair := range p.pairs() {
		do := func(program, action, n string) string {
			return repo.Output(t, exec.Command(program, addr, "rolling", direction, action, n))
		}
		assert.Equal(t, "100", do(pair[0], "request", "100"), direction)
		do(pair[0], "charge", "50")
		assert.Equal(t, "0", do(pair[1], "request", "30"), direction)
		do(pair[1], "refund-oldest", "60")
		assert.Equal(t, "10", do(pair[0], "request", "30"), direction)
		do(pair[1], "refund", "15")
		assert.Equal(t, "15", do(pair[0], "request", "30"), direction)
	}
}
