// Package redislimit compares distkit's Redis limiter with redis_rate, the usual choice
// in Go programs, and with throttled and ulule. All of them use the same client library
// and one local redis-server, which shares the machine's cores with its clients. If
// redis-server is not installed, Suite prints a message and measures nothing.
//
// In the row that refuses, no event passes. In all others every event passes, and
// the debt of a key lasts as long as the run.
package redislimit

import (
	"fmt"
	"os"
	"sync"
	"time"

	"github.com/distkit/distkit/bench/bar"
	"github.com/distkit/distkit/bench/redisserver"
	"github.com/distkit/distkit/ratelimit"
	"github.com/distkit/distkit/ratelimit/redislimit"
)

const (
	callers = 64
	many    = 10_000 // number of keys
)

var (
	plenty = ratelimit.PerSecond(1000).WithBurst(1 << 30)
	scarce = ratelimit.PerDay(1)
)

// Suite returns the comparisons for package redislimit.
func Suite() bar.Suite {
	s := bar.Suite{Package: "redislimit"}
	if redisserver.Installed() == "" {
		missing()
		return s
	}
	row := func(name string, goroutines, keys int, limit ratelimit.Limit, opts ...redislimit.Option) bar.Row {
		return bar.Row{Name: name, Goroutines: goroutines, Ours: deciding(ours(limit, opts...), keys), Peers: bar.Peers{
			"redis_rate": deciding(redisRate(limit), keys), "throttled": deciding(throttled(limit), keys), "ulule": deciding(ulule(limit), keys),
		}}
	}
	one := row("`Decide`, 1 goroutine", 1, many, plenty)
	one.Note = "distkit uses GCRA and deduplicates client retries; ulule uses fixed windows"
	s.Rows = []bar.Row{
		one,
		row("`Decide`, 64 goroutines", callers, many, plenty),
		row("`Decide`, denied, 64 goroutines, 1 key", callers, 1, scarce),
		row("`Decide` with `WithLease`, 64 goroutines, 1 key", callers, 1, plenty, redislimit.WithLease(10_000, 100*time.Millisecond)),
	}
	return s
}

var missing = sync.OnceFunc(func() {
	fmt.Fprintln(os.Stderr, "bench: redislimit: redis-server is not installed, nothing is measured")
})

// limiter returns a function that decides about one event of a key. Its keys in Redis have that prefix.
type limiter func(prefix string) decision

type decision func(key string) (passed bool)

var prefixes int

// deciding goes through that many keys in turn.
func deciding(l limiter, n int) bar.Setup {
	return func() bar.Op {
		prefixes++
		decide, keys := l(fmt.Sprintf("%04d:", prefixes)), bar.Sequence(n)
		return func(i int) uint64 { return bar.Count(decide(keys.String(i % n))) }
	}
}
