package ratelimit

import (
	"errors"
	"fmt"
	"time"

	"github.com/distkit/distkit/internal/options"
)

// Algorithm is the way in which a limit is counted.
type Algorithm uint8

const (
	// TokenBucket lets Burst events pass at once, and then Events in each Period, evenly spaced. It
	// makes the same decisions as the generic cell rate algorithm (GCRA) and as the leaky bucket
	// that is used as a meter.
	TokenBucket Algorithm = iota
	// FixedWindow lets Events pass in each window. Around the boundary between two windows, twice
	// as many may pass.
	FixedWindow
	// SlidingWindow estimates the events of the last Period. It adds the events of this window to
	// those of the previous one, weighted by the share of the previous window that lies in the
	// last Period, as if they had been spread evenly. So a steady client just below its limit loses up
	// to one event in each window, which matters for small limits.
	SlidingWindow
)

// String returns the name of the algorithm, such as "token bucket".
func (a Algorithm) String() string {
	names := [...]string{"token bucket", "fixed window", "sliding window"}
	if int(a) < len(names) {
		return names[a]
	}
	return fmt.Sprintf("algorithm %d", uint8(a))
}

// Option configures a constructor. A constructor returns an error for an option that does not
// apply to it.
type Option func(*config)

// WithAlgorithm (Limiter, Keyed) counts with the algorithm a. The default is TokenBucket.
func WithAlgorithm(a Algorithm) Option {
	return func(c *config) {
		c.algorithm = a
		c.Note(optAlgorithm)
	}
}

// WithAlign (Limiter, Keyed) makes the windows begin at t, and at whole periods before and
// after t. It requires an algorithm with windows. The default is the Unix epoch.
func WithAlign(t time.Time) Option {
	return func(c *config) {
		c.align = t
		c.Note(optAlign)
	}
}

// WithClock (Limiter, Keyed, Multi, Plans, Queue, Quotas, SlidingLog) makes a limiter call the function
// now to read the time. The function returns the time since a starting point of its choice, and must never
// go back. Many goroutines call it at once. A decision spends most of its time on reading the clock, so a
// coarse clock that a ticker updates is much faster.
//
// The constructor calls the function once, to compare its result with the real time. After
// that, the times that you pass to methods whose names end in At match the results of the
// function, as long as its clock runs at the right speed. The default is the monotonic
// clock.
func WithClock(now func() time.Duration) Option {
	return func(c *config) {
		c.clock = now
		c.Note(optClock)
		if now == nil {
			c.Fail("clock is nil, want a function that returns the time")
		}
	}
}

// WithMaxKeys (Keyed) allows at most n keys. An inactive key makes room for a new one, and
// WithFull chooses what happens if all n are active. The default is 0, which means no limit.
func WithMaxKeys(n int) Option {
	return func(c *config) {
		c.maxKeys = n
		c.Note(optMaxKeys)
		if n < 0 {
			c.Fail("maximum number of keys is %d, want at least 1, or 0 for no limit", n)
		}
	}
}

// WithFull (Keyed) chooses what happens to a new key when there are as many keys as WithMaxKeys
// allows. It requires WithMaxKeys. The default is RefuseNew.
func WithFull(p FullPolicy) Option {
	return func(c *config) {
		c.full = p
		c.Note(optFull)
		if p > EvictLeastDebt {
			c.Fail("policy is %v, want RefuseNew, AdmitNew or EvictLeastDebt", p)
		}
	}
}

// WithSecret (Keyed) hashes the keys by SipHash-2-4 under secret, such as a distkit.Secret.
// Keys then have the same hashes in every process with that secret, which WriteTo and ReadFrom
// require. It costs about 10 ns more for each key. By default a Keyed uses hash/maphash with a
// random seed.
func WithSecret(secret [16]byte) Option {
	return func(c *config) {
		c.secret = &secret
		c.Note(optSecret)
	}
}

// WithStats (Keyed, Plans) counts Allowed and Refused of the [Stats]. That costs an atomic
// addition for each decision. By default both stay 0, and a refusal writes nothing.
func WithStats() Option { return func(c *config) { c.Note(optStats) } }

const (
	optAlgorithm options.Set = 1 << iota
	optAlign
	optClock
	optMaxKeys
	optFull
	optSecret
	optStats
)

var optionNames = options.Names{"WithAlgorithm", "WithAlign", "WithClock", "WithMaxKeys", "WithFull", "WithSecret", "WithStats"}

// config holds the values of all options.
type config struct {
	options.Given
	algorithm Algorithm
	align     time.Time
	clock     func() time.Duration
	maxKeys   int
	full      FullPolicy
	secret    *[16]byte
}

// counting returns the algorithm with its settings.
func (c *config) counting() counting {
	return counting{algorithm: c.algorithm, aligned: instant(c.align)}
}

// newConfig applies opts for the named constructor, which accepts the options in allowed.
func newConfig(constructor string, allowed options.Set, opts []Option) (config, error) {
	c := config{align: time.Unix(0, 0)}
	if err := options.Apply("ratelimit", constructor, &c, &c.Given, optionNames, allowed, opts); err != nil {
		return c, err
	}
	if c.Has(optAlign) && c.algorithm == TokenBucket {
		return c, fmt.Errorf("ratelimit: WithAlign does not apply to a %v, which has no windows", c.algorithm)
	}
	if c.Has(optFull) && c.maxKeys == 0 {
		return c, errors.New("ratelimit: WithFull does not apply without WithMaxKeys")
	}
	return c, nil
}
