package grpclimit_test

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distkit/distkit/ratelimit"
	"github.com/distkit/distkit/ratelimit/grpclimit"
	"github.com/stretchr/testify/assert"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
)

// withRetries configures a client to make up to the given number of attempts per call, with
// exponential backoff.
func withRetries(attempts int, backoff time.Duration) grpc.DialOption {
	return grpc.WithDefaultServiceConfig(fmt.Sprintf(`{"methodConfig": [{"name": [{}], "retryPolicy": {"maxAttempts": %d,
		"initialBackoff": "%gs", "maxBackoff": "60s", "backoffMultiplier": 2, "retryableStatusCodes": ["RESOURCE_EXHAUSTED", "UNAVAILABLE"]}}]}`,
		attempts, backoff.Seconds()))
}

// A burstScenario describes calls that all start simultaneously, against servers that share one
// limiter.
type burstScenario struct {
	limiter                  func() ratelimit.Decider
	calls, servers, attempts int
	backoff, deadline        time.Duration
}

// succeeded runs the scenario with the given server options, and returns the number of successful
// calls.
func (c burstScenario) succeeded(t *testing.T, opts ...grpc.ServerOption) int64 {
	var allowed atomic.Int64
	synctest.Test(t, func(t *testing.T) {
		limiter := c.limiter()
		var clients []client
		for range c.servers {
			clients = append(clients, inMemoryServer(t, must(grpclimit.New(limiter, byPeer)), opts...).dial(t, withRetries(c.attempts, c.backoff)))
		}
		var calls sync.WaitGroup
		for i := range c.calls {
			calls.Go(func() {
				if clients[i%c.servers].call(withTimeout(t, c.deadline), get, 1).code == codes.OK {
					allowed.Add(1)
				}
			})
		}
		calls.Wait()
	})
	return allowed.Load()
}

// withoutTrailers drops a server's trailers, so that rejections carry no pushback.
var withoutTrailers = grpc.ChainUnaryInterceptor(func(ctx context.Context, req any, _ *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (any, error) {
	return handler(grpc.NewContextWithServerTransportStream(ctx, nil), req)
})

// In a burst, about as many calls must succeed with pushback as with the client's own backoff
// alone.
func TestPushbackSuccessRate(t *testing.T) {
	hundred := ratelimit.PerSecond(100)
	bucket := func() ratelimit.Decider { return keyed(hundred) }
	window := func() ratelimit.Decider {
		return must(ratelimit.NewKeyed(hundred, ratelimit.WithAlgorithm(ratelimit.FixedWindow)))
	}
	const half = 500 * time.Millisecond
	for name, c := range map[string]burstScenario{
		"a bucket":         {bucket, 300, 1, 5, half, time.Hour},
		"a burst of 1":     {func() ratelimit.Decider { return plans(hundred.WithBurst(1)) }, 300, 1, 5, half, time.Hour},
		"a window":         {window, 300, 1, 5, half, time.Hour},
		"unknown limits":   {func() ratelimit.Decider { return struct{ ratelimit.Decider }{bucket()} }, 300, 1, 5, half, time.Hour},
		"two attempts":     {bucket, 300, 1, 2, half, time.Hour},
		"a short backoff":  {bucket, 300, 1, 5, 10 * time.Millisecond, time.Hour},
		"a short deadline": {bucket, 300, 1, 5, half, 2 * time.Second},
		"twenty servers":   {bucket, 300, 20, 5, half, time.Hour},
	} {
		bare := c.succeeded(t, withoutTrailers)
		with := c.succeeded(t)
		t.Logf("%s: %d of %d calls succeeded with pushback, %d without", name, with, c.calls, bare)
		assert.GreaterOrEqual(t, with, bare*95/100, name)
	}
}

// A single sequential client loses no throughput: each call is rejected once, and retries just as
// its token becomes available.
func TestPushbackForSingleClient(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := inMemoryServer(t, must(grpclimit.New(keyed(ratelimit.Every(time.Second)), byPeer)))
		c := s.dial(t, withRetries(5, 10*time.Millisecond))
		start := time.Now()
		for range 21 {
			assert.Zero(t, c.call(t.Context(), get, 1))
		}
		assert.InDelta(t, 20, time.Since(start).Seconds(), 0.05)
		assert.EqualValues(t, 41, s.attempts.Load())
	})
}

// A client's backoff would not last the minute until the next token, so every rejected call must
// get that time as its pushback.
func TestPushbackWithSlowLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := inMemoryServer(t, must(grpclimit.New(keyed(ratelimit.PerMinute(1)), byPeer))).dial(t)
		assert.Zero(t, c.call(t.Context(), get, 1))
		for range 10 {
			assert.Equal(t, "60000", c.call(t.Context(), get, 1).pushback)
		}
	})
}

// Rejected callers that never retry delay other calls for the same key by at most a few seconds,
// and never past their deadline. Other keys are unaffected.
func TestPushbackAfterFlood(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		limit := must(grpclimit.New(keyed(ratelimit.Every(100*time.Millisecond)), grpclimit.WithKey(grpclimit.KeyByMetadata("account"))))
		c := inMemoryServer(t, limit).dial(t)
		pushback := func(ctx context.Context) int { return must(strconv.Atoi(c.call(ctx, get, 1).pushback)) }
		ann := withAccount(t.Context(), "ann")
		assert.Zero(t, c.call(ann, get, 1))
		for range 2 {
			assert.InDelta(t, 200, pushback(withAccount(withTimeout(t, 300*time.Millisecond), "ann")), 100)
		}
		assert.Empty(t, c.call(withAccount(withTimeout(t, 300*time.Millisecond), "ann"), get, 1).pushback, "the third token is due after the deadline")
		forged := metadata.AppendToOutgoingContext(ann, "grpc-previous-rpc-attempts", "99999999999")
		assert.InDelta(t, 4300, pushback(forged), 4001, "want the third token plus at most 8 s of jitter")
		for token := 4; token <= 50; token++ {
			assert.InDelta(t, 100*token, pushback(ann), 1)
		}
		for _, ctx := range []context.Context{ann, forged} {
			assert.Equal(t, outcome{code: codes.ResourceExhausted, retryInfo: 100 * time.Millisecond}, c.call(ctx, get, 1), "want no pushback once all tokens are promised")
		}

		bob := withAccount(t.Context(), "bob")
		assert.Zero(t, c.call(bob, get, 1))
		assert.InDelta(t, 100, pushback(bob), 1)
	})
}

// A client's backoff would run out long before the window ends, so every rejected call must get a
// pushback, however many there are.
func TestPushbackUntilNextWindow(t *testing.T) {
	window := func() ratelimit.Decider {
		return must(ratelimit.NewKeyed(ratelimit.PerMinute(200), ratelimit.WithAlgorithm(ratelimit.FixedWindow), ratelimit.WithAlign(time.Now())))
	}
	assert.EqualValues(t, 350, burstScenario{window, 350, 1, 5, 100 * time.Millisecond, time.Hour}.succeeded(t))
}

// The length of an outage is unknown, so a call with a short deadline is left to its own backoff
// instead of being marked as non-retryable.
func TestOutageWithShortDeadline(t *testing.T) {
	c := loopbackServer(t, must(grpclimit.New(stubDecider{err: errors.New("down")}, byPeer))).dial(t)
	assert.NotEmpty(t, c.call(withTimeout(t, time.Hour), get, 1).pushback)
	synctest.Test(t, func(t *testing.T) {
		s := inMemoryServer(t, must(grpclimit.New(stubDecider{err: errors.New("down")}, byPeer)))
		o := s.dial(t, withRetries(5, 10*time.Millisecond)).call(withTimeout(t, 900*time.Millisecond), get, 1)
		assert.Equal(t, codes.Unavailable, o.code)
		assert.EqualValues(t, 5, s.attempts.Load())
	})
}

// The pushback trailer is a signed 32-bit count of milliseconds, so a delay above about 24 days is
// sent as "do not retry".
func TestPushbackOverflow(t *testing.T) {
	c := loopbackServer(t, must(grpclimit.New(keyed(ratelimit.Every(30*24*time.Hour)), byPeer))).dial(t)
	assert.Zero(t, c.call(t.Context(), get, 1))
	assert.Equal(t, "-1", c.call(t.Context(), get, 1).pushback)
}

// With its own 1 ms backoff, the client would use up all three attempts too early, so success shows
// that it honored the pushback. gRPC retries only if the server sent no headers before the
// rejection.
func TestClientHonorsPushback(t *testing.T) {
	s := loopbackServer(t, must(grpclimit.New(keyed(ratelimit.Every(100*time.Millisecond)), byPeer)))
	c := s.dial(t, grpc.WithDefaultServiceConfig(retryPolicy))
	assert.Zero(t, c.call(t.Context(), get, 1))
	assert.Zero(t, c.call(t.Context(), get, 1))
	assert.Zero(t, c.upload(t.Context(), 1))
	assert.EqualValues(t, 3, s.handled.Load())
}

func TestNonRetryableRejections(t *testing.T) {
	s := loopbackServer(t, must(grpclimit.New(keyed(ratelimit.PerDay(2)), byPeer, costOfValue)))
	c := s.dial(t, grpc.WithDefaultServiceConfig(retryPolicy))
	assert.Equal(t, outcome{exhausted, "-1", 0}, c.call(t.Context(), get, 3), "the cost exceeds the burst")
	assert.Zero(t, c.call(t.Context(), get, 2))
	o := c.call(withTimeout(t, time.Hour), get, 1)
	assert.Equal(t, outcome{exhausted, "-1", o.retryInfo}, o, "the next token is due after the deadline")
	assert.Greater(t, o.retryInfo, time.Hour)
	assert.Equal(t, outcome{code: codes.InvalidArgument}, c.call(t.Context(), get, -1))
	assert.EqualValues(t, 4, s.attempts.Load())
}

func TestRollingPushback(t *testing.T) {
	stopped := ratelimit.WithClock(func() time.Duration { return 0 })
	l := must(ratelimit.NewRolling([]ratelimit.Limit{ratelimit.PerMinute(2)}, stopped))
	c := loopbackServer(t, must(grpclimit.New(l, byPeer))).dial(t)
	for range 2 {
		assert.Equal(t, codes.OK, c.call(t.Context(), get, 1).code)
	}
	assert.Equal(t, outcome{codes.ResourceExhausted, "60000", time.Minute}, c.call(t.Context(), get, 1))
}

func TestPushbackForLongWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := inMemoryServer(t, must(grpclimit.New(keyed(ratelimit.Every(30*time.Minute)), byPeer)))
		c := s.dial(t, grpc.WithDefaultServiceConfig(retryPolicy))
		start := time.Now()
		assert.Zero(t, c.call(t.Context(), get, 1))
		assert.Equal(t, outcome{exhausted, "-1", 30 * time.Minute}, c.call(t.Context(), get, 1))
		assert.Equal(t, outcome{exhausted, "-1", 30 * time.Minute}, c.upload(t.Context()))
		assert.Zero(t, time.Since(start))

		assert.Zero(t, c.call(withTimeout(t, time.Hour), get, 1), "a deadline permits a long wait")
		time.Sleep(29 * time.Minute)
		assert.Zero(t, c.call(t.Context(), get, 1), "a call without a deadline waits for a minute")
	})
}
