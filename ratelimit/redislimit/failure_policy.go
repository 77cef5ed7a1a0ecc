package redislimit

import (
	"math/rand/v2"
	"time"

	"github.com/distkit/distkit/ratelimit"
)

// report returns the error of a call for which the store has failed with err. applied is true if the
// call has had its effect nevertheless, as a cost of 0 does under every policy.
func (c *config) report(err error, applied bool) error {
	switch {
	case c.handler != nil:
		c.handler(err)
		return nil
	case applied || c.has(optFallback|optFailOpen):
		return degraded{err}
	}
	return err
}

// degraded adds ratelimit.ErrDegraded to an error, and keeps its text.
type degraded struct{ error }

func (d degraded) Unwrap() []error { return []error{d.error, ratelimit.ErrDegraded} }

// afterOutage returns the RetryAfter of a refusal while the store is down. It is later than the next
// probe, and random, so that clients do not retry together.
func afterOutage() time.Duration { return time.Second + rand.N(4*time.Second) }

// shareOf returns the share of WithFallback of an amount or a number of slots. It is at least 1, unless
// n is 0.
func (c *config) shareOf(n int64) int64 {
	return min(n, max(1, int64(min(float64(n)*c.share, 1<<62))))
}
