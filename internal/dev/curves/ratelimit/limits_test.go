// Package ratelimit contains the load curves for ratelimit, httplimit, grpclimit and redislimit.
package ratelimit

import (
	"context"
	"testing"
	"time"

	"github.com/distkit/distkit/internal/dev/curves"
	"github.com/distkit/distkit/ratelimit"
	"github.com/stretchr/testify/require"
)

const ms = time.Millisecond

// busyKey receives the test load. quietKey is its neighbor, which has the same limit and stays
// below it.
const busyKey, quietKey = "busy", "quiet"

// limitCase is a rate limit and how long to apply load to it. Bursts are small enough to be used up
// in the first quarter of the run.
type limitCase struct {
	name     string
	limit    ratelimit.Limit
	duration time.Duration
}

var limitCases = []limitCase{
	{"1 a minute", ratelimit.PerMinute(1), 8 * time.Hour},
	{"20 a minute", ratelimit.PerMinute(20).WithBurst(3), 20 * time.Minute},
	{"60 a minute", ratelimit.PerMinute(60).WithBurst(5), 8 * time.Minute},
	{"10 a second", ratelimit.PerSecond(10), 2 * time.Minute},
	{"2000 a second", ratelimit.PerSecond(2000).WithBurst(200), 4 * time.Second},
}

// Reasons for rule exceptions that apply to several scenarios.
const (
	stillFilling   = "the load is too short to fill the queue"
	nextToken      = "clients wait for the next token, which takes much longer than their own backoff"
	reservedTokens = "five seconds' worth of tokens are promised to waiting clients"
)

// program starts either distkit or the baseline with the given limit.
type program func(*testing.T, *curves.World, ratelimit.Limit) curves.Program

// check compares two programs at each limit named in curvesByName, filling in the rest of the curve
// from the limitCase.
func check(t *testing.T, distkit, plain program, curvesByName map[string]curves.Curve) {
	for _, s := range limitCases {
		curve, ok := curvesByName[s.name]
		if !ok {
			continue
		}
		t.Run(s.name, func(t *testing.T) {
			curve.Capacity = float64(s.limit.Events) / s.limit.Period.Seconds()
			curve.Duration = s.duration
			curve.Distance = max(curve.Distance, ms)
			curve.Distkit = func(t *testing.T, w *curves.World) curves.Program { return distkit(t, w, s.limit) }
			curve.Plain = func(t *testing.T, w *curves.World) curves.Program { return plain(t, w, s.limit) }
			curves.Check(t, curve)
		})
	}
}

func newKeyed(t *testing.T, limit ratelimit.Limit) *ratelimit.Keyed {
	keyed, err := ratelimit.NewKeyed(limit)
	require.NoError(t, err)
	return keyed
}

// forBothKeys returns a Program that calls request with busyKey, and with quietKey for the
// neighbor.
func forBothKeys(request func(ctx context.Context, key string) error) curves.Program {
	return curves.Program{
		Request:  func(ctx context.Context, _ int) error { return request(ctx, busyKey) },
		Neighbor: func(ctx context.Context, _ int) error { return request(ctx, quietKey) },
	}
}
