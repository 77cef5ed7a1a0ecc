// Package ratelimit compares the local limiters of distkit with those of other libraries. Unless a row
// refuses, its limit is so high that every event passes.
package ratelimit

import (
	"time"

	"github.com/distkit/distkit/bench/bar"
	"github.com/distkit/distkit/ratelimit"
	"github.com/distkit/distkit/ratelimit/grpclimit"
	"github.com/failsafe-go/failsafe-go/ratelimiter"
	"golang.org/x/time/rate"
)

// Suite returns the comparisons for packages ratelimit, httplimit and grpclimit.
func Suite() bar.Suite {
	contended := single("`Allow`, 2 goroutines", plenty, 2)
	contended.Note = "distkit takes no lock, so no caller waits for an interrupted goroutine; on shared cores, runs give either about 0.7x or 1.2x"
	return bar.Suite{Package: "ratelimit", Tables: []bar.Table{memory}, Rows: []bar.Row{
		single("`Allow`", plenty, 1),
		single("`Allow` that refuses", 1, 1),
		contended,
		keyed("`Keyed.AllowString`, 1 million keys, skewed", 1, known),
		keyed("the same, 2 goroutines", 2, known),
		keyed("`Keyed.AllowString`, a new key each time", 1, strangers),
		slots("`Slots.Acquire` and release, 1 million keys, skewed"),
		request("`httplimit`, an allowed request", plenty),
		request("`httplimit`, a refused request", 1),
		interceptor("`grpclimit`, an allowed call, a limit for each peer", forEachPeer),
		interceptor("the same with one limit for all peers", forAllPeers, grpclimit.WithKey(grpclimit.KeyByMethod())),
	}}
}

// plenty is a burst that no row uses up.
const plenty = 1 << 30

func single(name string, perHour, goroutines int) bar.Row {
	repeat := func(allow func() bool) bar.Op { return func(int) uint64 { return bar.Count(allow()) } }
	return bar.Row{Name: name, Goroutines: goroutines, Ours: func() bar.Op {
		return repeat(bar.Must(ratelimit.New(ratelimit.PerHour(int64(perHour)))).Allow)
	}, Peers: bar.Peers{"x/time/rate": func() bar.Op {
		return repeat(rate.NewLimiter(rate.Limit(perHour)/3600, perHour).Allow)
	}, "failsafe-go": func() bar.Op {
		return repeat(ratelimiter.NewBursty[any](uint(perHour), time.Hour).TryAcquirePermit)
	}}}
}
