package redislimit

import (
	"context"
	"math/rand/v2"

	"github.com/distkit/distkit/bench/bar"
	"github.com/distkit/distkit/ratelimit"
	"github.com/distkit/distkit/ratelimit/redislimit"
	"github.com/redis/go-redis/v9"
)

// rollingRows compares Rolling with the usual sorted-set script. The period is short, so that calls
// also trim expired entries, and the baseline's keys do not fill the server's memory.
func rollingRows() []bar.Row {
	limit := ratelimit.PerSecond(1 << 30)
	row := func(name string, goroutines, keys int, cost int64, note string) bar.Row {
		return bar.Row{
			Name:       name,
			Goroutines: goroutines,
			Ours:       decideSetup(requestCtx, ourRolling(limit, cost), keys),
			Peers: bar.Peers{
				"baseline (sorted-set script)":                 decideSetup(requestCtx, sortedSet(limit, cost), keys),
				"baseline (sorted-set script, `AutoPipeline`)": decideSetup(requestCtx, pipelinedSortedSet(limit, cost), keys),
			},
			Note: note,
		}
	}
	return []bar.Row{
		row("`Rolling.Decide`, cost 1, 1 goroutine", 1, 1000, 1, "distkit's script also supports costs, several limits and refunds, and returns retry times"),
		row("`Rolling.Decide`, cost 1, 64 goroutines", callers, 1000, 1, "as above"),
		row("`Rolling.Decide`, cost 5,000, 1 goroutine", 1, 10, 5000, "distkit stores an entry per call; the baseline stores one per event"),
	}
}

func ourRolling(limit ratelimit.Limit, cost int64) limiter {
	return func(prefix string) decision {
		l := bar.Must(redislimit.NewRolling(client(), []ratelimit.Limit{limit}, redislimit.WithPrefix(prefix)))
		return func(ctx context.Context, key string) bool { return bar.Must(l.Decide(ctx, key, cost)).Allowed }
	}
}

// sortedSetScript keeps a member per event. Its arguments are the period in milliseconds, the limit,
// the cost and a unique ID.
var sortedSetScript = redis.NewScript(`local time = redis.call('TIME')
local now = time[1] * 1000 + math.floor(time[2] / 1000)
redis.call('ZREMRANGEBYSCORE', KEYS[1], 0, now - ARGV[1])
if redis.call('ZCARD', KEYS[1]) + ARGV[3] > tonumber(ARGV[2]) then
  return 0
end
for i = 1, tonumber(ARGV[3]) do
  redis.call('ZADD', KEYS[1], now, ARGV[4] .. ':' .. i)
end
redis.call('PEXPIRE', KEYS[1], ARGV[1])
return 1`)

func sortedSet(limit ratelimit.Limit, cost int64) limiter {
	return func(prefix string) decision { return sortedSetDecision(client(), limit, cost, prefix) }
}

func pipelinedSortedSet(limit ratelimit.Limit, cost int64) limiter {
	return func(prefix string) decision {
		pipeliner := bar.Must(client().AutoPipeline())
		bar.Defer(func() { bar.Check(pipeliner.Close()) })
		return sortedSetDecision(pipeliner, limit, cost, prefix)
	}
}

func sortedSetDecision(c redis.Scripter, limit ratelimit.Limit, cost int64, prefix string) decision {
	return func(ctx context.Context, key string) bool {
		keys := []string{prefix + key}
		return bar.Must(sortedSetScript.Run(ctx, c, keys, limit.Period.Milliseconds(), limit.Events, cost, rand.Int64()).Bool())
	}
}
