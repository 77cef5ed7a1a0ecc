package redislru

import (
	"errors"
	"time"

	"github.com/distkit/distkit/internal/options"
	"github.com/distkit/distkit/lru"
)

// Option configures a [Cache]. [New] returns an error for a wrong value.
type Option func(*config)

const (
	optLease options.Set = 1 << iota
	optCodec
)

type config struct {
	options.Given
	ttl, maxStaleness, timeout time.Duration
	secondTTL, lease           time.Duration // secondTTL is 0 without a second level
	negativeTTL                time.Duration
	staleIfError, staleAfter   time.Duration
	storeTimeout               time.Duration
	marshal                    func(any) ([]byte, error) // nil for the default codec
	unmarshal                  func([]byte, any) error
	onError                    func(error)
	local                      []lru.Option
}

// defaultStaleAfter is much longer than the default of lru, because here a stale value is often one
// that is known to be wrong, and a healthy load may first wait for Redis and for another process.
const defaultStaleAfter = time.Second

func newConfig(opts []Option) (*config, error) {
	c := &config{
		ttl:          5 * time.Minute,
		maxStaleness: 2 * time.Second,
		timeout:      250 * time.Millisecond,
		lease:        3 * time.Second,
		onError:      func(error) {},
	}
	if err := options.Apply("redislru", "New", c, &c.Given, nil, optLease|optCodec, opts); err != nil {
		return nil, err
	}
	switch {
	case c.secondTTL == 0 && c.Has(optLease):
		return nil, errors.New("redislru: WithLease needs WithSecondLevel")
	case c.secondTTL == 0 && c.Has(optCodec):
		return nil, errors.New("redislru: WithCodec needs WithSecondLevel")
	case c.staleIfError == 0 && c.staleAfter != 0:
		return nil, errors.New("redislru: WithStaleAfter needs WithStaleIfError")
	case c.staleIfError != 0 && c.staleAfter == 0:
		c.staleAfter = defaultStaleAfter
	}
	return c, nil
}

// maxDuration keeps sums of times from overflowing.
const maxDuration = 10 * 365 * 24 * time.Hour

func (c *config) set(field *time.Duration, option string, d, minimum time.Duration) {
	*field = d
	if d < minimum || d > maxDuration {
		c.Fail("%s is %v, want %v to ten years", option, d, minimum)
	}
}

// WithTTL sets how long a process keeps a value, at least 1 ms. It limits the staleness after a
// change that nobody announced. The default is five minutes.
func WithTTL(d time.Duration) Option {
	return func(c *config) { c.set(&c.ttl, "WithTTL", d, time.Millisecond) }
}

// WithMaxStaleness sets how long a process may go on serving a value after its invalidation, if
// the process is cut off from Redis or was paused. It is at least 100 ms, and by default two
// seconds. A process checks its subscription four times in that time. While it is cut off, it
// loads each key that it needs once in that time.
func WithMaxStaleness(d time.Duration) Option {
	return func(c *config) { c.set(&c.maxStaleness, "WithMaxStaleness", d, 100*time.Millisecond) }
}

// WithTimeout sets how long a call waits for an answer of Redis before it continues without,
// whatever the timeouts and retries of the client are. It is at least 1 ms, and by default 250 ms.
func WithTimeout(d time.Duration) Option {
	return func(c *config) { c.set(&c.timeout, "WithTimeout", d, time.Millisecond) }
}

// WithStoreTimeout limits each load and each write, as LoadTimeout and SaveTimeout of
// [lru.Backing] do. It includes the wait for Redis, and is the deadline that the store sees. The default
// is one minute, which ends the context but is not reported as a deadline.
func WithStoreTimeout(d time.Duration) Option {
	return func(c *config) { c.set(&c.storeTimeout, "WithStoreTimeout", d, time.Millisecond) }
}

// WithNegativeTTL caches for d, on each level, that the store has no value for a key. A write of
// the key ends that at once. By default absent keys are not cached.
func WithNegativeTTL(d time.Duration) Option {
	return func(c *config) { c.set(&c.negativeTTL, "WithNegativeTTL", d, time.Millisecond) }
}

// WithStaleIfError serves a value for up to d after it has expired, was invalidated, or has lost
// the trust of its process, if its load fails, takes longer than [WithStaleAfter], or outlasts the
// caller's context; see StaleIfError of [lru.Backing]. The value may be a row that another process
// has deleted. Such answers are outside the bound of [WithMaxStaleness]. By default callers get the
// error.
func WithStaleIfError(d time.Duration) Option {
	return func(c *config) { c.set(&c.staleIfError, "WithStaleIfError", d, time.Millisecond) }
}

// WithStaleAfter sets how long a load may take before its callers get the stale value of
// [WithStaleIfError], which it needs. Choose more than your slowest healthy load. It is at least 1 ms,
// and by default one second.
func WithStaleAfter(d time.Duration) Option {
	return func(c *config) { c.set(&c.staleAfter, "WithStaleAfter", d, time.Millisecond) }
}

// WithSecondLevel also keeps loaded values in Redis, for ttl, which is at least 1 ms. A process
// looks there before it asks the store, and waits if another one is loading the key. If that load
// leaves no value, all waiting processes ask the store at once.
func WithSecondLevel(ttl time.Duration) Option {
	return func(c *config) { c.set(&c.secondTTL, "WithSecondLevel", ttl, time.Millisecond) }
}

// WithLease sets how long a load waits for another process that is loading the same key into the
// second level. Choose more than the time of a slow load, because a load that outlasts its lease
// is not shared. It is at least 1 ms, and by default three seconds.
func WithLease(d time.Duration) Option {
	return func(c *config) {
		c.Note(optLease)
		c.set(&c.lease, "WithLease", d, time.Millisecond)
	}
}

// WithCodec sets the encoding of values in the second level. The functions have the signatures of
// json.Marshal and json.Unmarshal: marshal gets a value, and unmarshal a pointer to one. The cache
// trusts them, so unmarshal should return an error for a value of another version of the type. If V is a
// *Message of protobuf, unmarshal gets a **Message, and must allocate the message.
//
// The default is encoding/json with two safeguards. A value that was written for another shape of the
// type, with other fields, tags or kinds, is a miss. And a value that JSON would change stays out of
// Redis, such as one with data in an unexported field or an int in an interface. The error handler
// gets [ErrCodec] for both. Protobuf messages pass, unless they have unknown fields or a oneof that is
// set, or use the opaque API.
func WithCodec(marshal func(v any) ([]byte, error), unmarshal func(data []byte, v any) error) Option {
	return func(c *config) {
		c.Note(optCodec)
		c.marshal = marshal
		c.unmarshal = unmarshal
		if marshal == nil || unmarshal == nil {
			c.Fail("WithCodec has a nil function, want two")
		}
	}
}

// WithErrorHandler sets a function for the errors that no caller gets. Errors of Redis wrap
// [ErrUnavailable], errors of the codec wrap [ErrCodec], and the others come from loads for which a
// caller got a stale value. It runs on several goroutines at once, and must return quickly.
func WithErrorHandler(f func(error)) Option {
	return func(c *config) {
		c.onError = f
		if f == nil {
			c.Fail("WithErrorHandler is nil, want a function")
		}
	}
}

// WithLocal passes options to the cache in the process, such as [lru.WithStats], [lru.WithJitter]
// and [lru.WithWeigher]. TTLs that they set take precedence over [WithTTL]. The function of
// [lru.WithOnEvict] must not use the Cache.
func WithLocal(opts ...lru.Option) Option {
	return func(c *config) { c.local = append(c.local, opts...) }
}
