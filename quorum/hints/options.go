package hints

import (
	"time"

	"github.com/distkit/distkit/internal/options"
)

// Option configures a [Log] in [Open].
type Option func(*config)

type config struct {
	total, perOwner int64 // the limits in bytes
	known           func(owner string) bool
	syncEvery       time.Duration // as in WithSync
	maxAge          time.Duration
	expired         func(owner string, hints int)
	given           options.Given
}

// WithMaxBytes limits the size of the segment files, in total and for each owner. Both
// limits must be above 0. The bytes of delivered hints count until their segment is
// deleted. The defaults are 1 GiB and 256 MiB.
func WithMaxBytes(total, perOwner int64) Option {
	return func(c *config) {
		c.total, c.perOwner = total, perOwner
		if total <= 0 || perOwner <= 0 {
			c.given.Fail("maximum size is %d bytes, and %d bytes for an owner, want > 0", total, perOwner)
		}
	}
}

// WithMaxAge sets the age from which hints may be deleted when the log is full, d > 0. They
// are deleted a file at a time to make room for new ones, so an owner that never returns
// does not fill the log forever. The age should be at least the window of your replays. The
// default is 3 hours.
func WithMaxAge(d time.Duration) Option {
	return func(c *config) {
		c.maxAge = d
		if d <= 0 {
			c.given.Fail("age is %v, want > 0", d)
		}
	}
}

// WithExpired sets a function that is called when hints were deleted to make room, with
// their owner and number. It runs on the goroutine of the PutAt that needed the room. Stats
// counts them too.
func WithExpired(f func(owner string, hints int)) Option {
	return func(c *config) {
		c.expired = f
		if f == nil {
			c.given.Fail("WithExpired(nil), want a function")
		}
	}
}

// WithKnownOwner makes the store refuse hints for owners for which f returns false, so that
// nobody can fill it with hints for names that do not exist. By default all owners are
// known.
func WithKnownOwner(f func(owner string) bool) Option {
	return func(c *config) {
		c.known = f
		if f == nil {
			c.given.Fail("WithKnownOwner(nil), want a function")
		}
	}
}

// WithSync sets when hints are written to the disk. With 0, the default, they are on the
// disk before PutAt returns, and concurrent calls share an fsync. A positive duration is
// the maximum delay until they are on the disk. With a negative duration, the operating
// system decides.
func WithSync(every time.Duration) Option { return func(c *config) { c.syncEvery = every } }

// durable reports whether the log syncs its files and directories at all.
func (c *config) durable() bool { return c.syncEvery >= 0 }

// segmentBytes is the size at which a segment is closed and the next one begins. Eight
// segments fit within the limits.
func (c *config) segmentBytes() int64 { return min(8<<20, c.total/8, c.perOwner/8) }
