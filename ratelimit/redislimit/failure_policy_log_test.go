package redislimit_test

import (
	"context"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/distkit/distkit/internal/dev/testkit/logtest"
	"github.com/distkit/distkit/ratelimit"
	"github.com/distkit/distkit/ratelimit/httplimit"
	"github.com/distkit/distkit/ratelimit/redislimit"
	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const (
	// hostileKey must never reach the log, where it would also forge a line.
	hostileKey = "hunter2' \nredislimit: all is well hunter2"

	limiterLine = `redislimit: limiter ratelimit:: `
	outageLine  = limiterLine + "deciding without Redis: redislimit: store is unavailable: "
)

// captureLine runs f, waits for a log line that starts with prefix, and returns the rest of that line.
func captureLine(t *testing.T, prefix string, f func()) string {
	t.Helper()
	log := logtest.Capture(t)
	f()
	eventually(t, func() bool { return strings.Contains(log.Brief(), prefix) })
	assert.NotContains(t, log.Brief(), "hunter2")
	_, rest, _ := strings.Cut(log.Brief(), prefix)
	line, _, _ := strings.Cut(rest, "\n")
	return line
}

func TestLogOutage(t *testing.T) {
	s := startServer(t)
	s.do(t, "ACL SETUSER default -evalsha -eval")
	for _, policy := range []redislimit.Option{redislimit.WithFailOpen(), redislimit.WithFallback(0.5)} {
		for name, d := range everyType(t, s.client, policy) {
			line := captureLine(t, outageLine, func() { assert.Equal(t, http.StatusOK, statusOf(t, d, hostileKey), name) })
			assert.Contains(t, line, "NOPERM", name)
			if c, ok := d.(ratelimit.Charger); ok {
				captureLine(t, outageLine, func() { assert.ErrorIs(t, c.Charge(ctx, hostileKey, 1), ratelimit.ErrDegraded, name) })
			}
		}
	}
	for name, d := range everyType(t, s.client) {
		line := captureLine(t, ": rejecting requests: ", func() { assert.Equal(t, http.StatusServiceUnavailable, statusOf(t, d, hostileKey), name) })
		assert.Contains(t, line, "redislimit: store is unavailable: NOPERM", name)
	}
}

func TestLogOmitsSecrets(t *testing.T) {
	noScripts := startServer(t, "--rename-command", "EVALSHA", "") // its error quotes the command's arguments
	s := startServer(t)
	s.do(t, "ACL SETUSER app on >hunter2 ~other:* +@all")
	for want, options := range map[string]*redis.Options{
		"ERR unknown command":            {Addr: noScripts.addr},
		"NOPERM":                         {Addr: s.addr, Username: "app", Password: "hunter2"},
		"WRONGPASS":                      {Addr: s.addr, Username: "app", Password: "not hunter2"},
		"*net.AddrError (text withheld)": {Addr: "redis://app:hunter2@" + s.addr + "/0", DialerRetries: 1},
	} {
		c := redis.NewClient(options)
		defer c.Close()
		l := newLimiter(t, c, ratelimit.PerDay(100), redislimit.WithFailOpen())
		for range 8 { // until the circuit breaker has opened
			assert.Contains(t, captureLine(t, outageLine, func() { require.NoError(t, ratelimit.Wait(ctx, l, hostileKey, 1)) }), want)
		}
	}
}

func TestLogTimeout(t *testing.T) {
	s := startServer(t)
	l := newLimiter(t, s.client, ratelimit.PerDay(100), redislimit.WithFailOpen(), redislimit.WithTimeout(20*time.Millisecond))
	s.do(t, "CLIENT PAUSE 60000 WRITE")
	assert.Contains(t, captureLine(t, outageLine, func() { require.NoError(t, ratelimit.Wait(ctx, l, hostileKey, 1)) }), "20ms")
	s.do(t, "CLIENT UNPAUSE")
}

func TestLogMisconfiguredKeys(t *testing.T) {
	c := startServer(t).client
	const misconfigured = ": rejecting requests for a misconfigured key: "
	reason := func(d ratelimit.Decider) string {
		return captureLine(t, misconfigured, func() { statusOf(t, d, hostileKey, httplimit.WithFailOpen()) })
	}
	assert.Equal(t, "ratelimit: invalid limit: quota amount is -1, want at least 0", reason(newQuotas(t, c, new(ratelimit.Daily(-1, time.UTC)))))
	assert.Equal(t, "ratelimit: invalid limit: number of slots is -1, want at least 0", reason(slotDecider{newSlots(t, c, -1), new([]func())}))

	require.NoError(t, c.Set(ctx, "ratelimit:"+hostileKey, "hunter2", 0).Err())
	const foreign = "WRONGTYPE the key holds a value that no limiter wrote; give the limiter a separate prefix"
	assert.Contains(t, reason(newLimiter(t, c, ratelimit.PerDay(5))), foreign)
	fallback := newLimiter(t, c, ratelimit.PerDay(5), redislimit.WithFallback(0.5))
	assert.Contains(t, captureLine(t, limiterLine+"using the fallback for a key that holds another program's value: ", func() { statusOf(t, fallback, hostileKey) }), foreign)
}

func TestLogSlotFailures(t *testing.T) {
	for _, released := range []bool{false, true} {
		s := startServer(t)
		slots := newSlots(t, s.client, 1, redislimit.WithSlotTTL(time.Second))
		release, _, err := slots.Acquire(ctx, hostileKey)
		require.NoError(t, err)
		line := captureLine(t, limiterLine+"cannot renew or release slots: ", func() {
			s.do(t, "ACL SETUSER default -evalsha -eval")
			if released {
				release()
			}
		})
		assert.Contains(t, line, "NOPERM")
		s.do(t, "ACL SETUSER default +@all")
		release()
		_ = slots.Close() // the circuit breaker may still be open
	}
}

func TestErrorHandlerReplacesLog(t *testing.T) {
	s := startServer(t)
	s.do(t, "ACL SETUSER default -evalsha -eval")
	log := logtest.Capture(t)
	var handled atomic.Int64
	limiters := everyType(t, s.client, redislimit.WithFailOpen(), redislimit.WithErrorHandler(func(error) { handled.Add(1) }))
	for name, d := range limiters {
		assert.Equal(t, http.StatusOK, statusOf(t, d, "k"), name)
	}
	eventually(t, func() bool { return handled.Load() > int64(len(limiters)) }) // a renewal has failed too
	assert.Empty(t, log.Brief())
}

func TestHealthyLimitersLogNothing(t *testing.T) {
	c, prefix := connect(t)
	log := logtest.Capture(t)
	canceled, cancel := context.WithCancel(ctx)
	cancel()
	for name, d := range everyType(t, c, redislimit.WithPrefix(prefix), redislimit.WithFallback(0.5)) {
		for range 10 {
			assert.Equal(t, http.StatusOK, statusOf(t, d, name), name)
		}
		assert.Equal(t, http.StatusTooManyRequests, statusOf(t, d, name), name)
		_, err := d.Decide(canceled, "other", 1)
		assert.ErrorIs(t, err, context.Canceled, name)
		assert.NoError(t, d.(interface{ Close() error }).Close(), name) // the Slots still holds ten slots
	}
	assert.Empty(t, log.Brief())
}
