package redislimit

import (
	"fmt"
	"testing"
	"time"

	"github.com/distkit/distkit/bench/bar"
	"github.com/distkit/distkit/internal/dev/testkit/exectest"
	"github.com/distkit/distkit/ratelimit"
	"github.com/distkit/distkit/ratelimit/redislimit"
)

// Every limiter in the comparison must allow a key's first event and reject its second.
func TestLimitersEnforceLimit(t *testing.T) {
	if !exectest.HasRedis(t) {
		t.Skip("redis-server is not installed")
	}
	defer bar.CleanUp()
	for name, l := range map[string]limiter{
		"distkit": ours(onePerDay), "redis_rate": redisRate(onePerDay), "throttled": throttled(onePerDay),
		"ulule": ulule(onePerDay), pipelinedPeer: pipelinedUlule(onePerDay),
		"plans": ourPlans(allowAll, onePerDay), "sequence": inSequence(ulule, allowAll, onePerDay),
		"rolling": ourRolling(ratelimit.PerDay(5), 3), "sorted set": sortedSet(ratelimit.PerDay(5), 3),
	} {
		decide := l("test-" + name + ":")
		if !decide(ctx, "a") || decide(ctx, "a") || !decide(ctx, "b") {
			t.Errorf("%s does not enforce a limit of 1 per day", name)
		}
	}
}

// A Redis key must not expire before its debt is repaid, that is, before its bucket is full again.
// The rates are chosen so that this rarely falls on a whole millisecond.
func TestKeyTTLCoversDebt(t *testing.T) {
	if !exectest.HasRedis(t) {
		t.Skip("redis-server is not installed")
	}
	for i := range 1000 {
		limit := ratelimit.Limit{Events: int64(1 + i%7), Period: 10*time.Second + time.Duration(i*7919*997)}
		prefix := fmt.Sprintf("age-%d-%d:", time.Now().UnixNano(), i)
		bar.Must(bar.Must(redislimit.New(client(), limit, redislimit.WithPrefix(prefix))).Decide(ctx, "key", 1))
		var end int64 // the stored value starts with the repayment time, in microseconds
		bar.Must(fmt.Sscanf(bar.Must(client().Get(ctx, prefix+"key").Result()), "%d", &end))
		if early := time.Duration(end)*time.Microsecond - bar.Must(client().PExpireTime(ctx, prefix+"key").Result()); early > 0 {
			t.Errorf("limit %v: key expires %v before its debt is repaid", limit, early)
		}
	}
}
