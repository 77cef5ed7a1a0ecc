package redislru_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2"
	"github.com/distkit/distkit/lru"
	"github.com/distkit/distkit/lru/redislru"
	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// These tests cover the recipe in ExampleShared_sessions.

// sessionProcess is a sessionStore whose Redis client counts renewals, and can fail renewals and deletions.
type sessionProcess struct {
	*sessionStore
	renewals, renewalsToFail, deletionsToFail atomic.Int32
}

func (*sessionProcess) DialHook(next redis.DialHook) redis.DialHook          { return next }
func (*sessionProcess) ProcessHook(next redis.ProcessHook) redis.ProcessHook { return next }

func (p *sessionProcess) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return func(ctx context.Context, cmds []redis.Cmder) error {
		switch first := cmds[0]; {
		case first.Name() == "eval" && strings.Contains(first.String(), "PTTL"):
			p.renewals.Add(1)
			if p.renewalsToFail.Add(-1) >= 0 {
				return io.ErrClosedPipe
			}
		case first.Name() == "del" && cmds[len(cmds)-1].Name() == "evalsha" && p.deletionsToFail.Add(-1) >= 0:
			return io.ErrClosedPipe
		}
		return next(ctx, cmds)
	}
}

func startSessionProcess(t *testing.T, server *miniredis.Miniredis) *sessionProcess {
	p := new(sessionProcess)
	client := redis.NewClient(&redis.Options{Addr: server.Addr()})
	client.AddHook(p)
	t.Cleanup(func() { client.Close() })

	var err error
	p.sessionStore, err = newSessionStore(client, redislru.WithTimeout(time.Minute))
	require.NoError(t, err)
	t.Cleanup(func() { assert.NoError(t, p.sessions.Close(context.Background())) })
	return p
}

func (p *sessionProcess) check(t *testing.T, token string) error {
	_, err := p.authenticate(t.Context(), token)
	return err
}

func TestSessionIdleTimeout(t *testing.T) {
	t.Parallel()
	server := miniredis.RunT(t)
	p := startSessionProcess(t, server)
	token, err := p.logIn(t.Context(), "Ada")
	require.NoError(t, err)
	wait := func(d time.Duration) {
		server.FastForward(d)
		p.renewed.Clear()
	}

	for range 3 {
		wait(idleTimeout)
		for range 10 {
			require.NoError(t, p.check(t, token))
		}
	}
	assert.EqualValues(t, 3, p.renewals.Load())
	wait(idleTimeout + renewInterval)
	assert.ErrorIs(t, p.check(t, token), lru.ErrNotFound)
}

// A failed renewal does not fail the request, and the next request repeats it.
func TestSessionRenewalAfterError(t *testing.T) {
	t.Parallel()
	server := miniredis.RunT(t)
	p := startSessionProcess(t, server)
	token, err := p.logIn(t.Context(), "Ada")
	require.NoError(t, err)

	server.FastForward(idleTimeout)
	p.renewalsToFail.Store(1)
	for range 3 {
		require.NoError(t, p.check(t, token))
	}
	assert.EqualValues(t, 2, p.renewals.Load())
	assert.Equal(t, idleTimeout+renewInterval, server.TTL("redislru:1:sessions="+sessionID(token)))
}

// Each request goes to another process, whose local copy may be stale.
func TestSessionCart(t *testing.T) {
	t.Parallel()
	server := miniredis.RunT(t)
	processes := []*sessionProcess{startSessionProcess(t, server), startSessionProcess(t, server)}
	token, err := processes[0].logIn(t.Context(), "Ada")
	require.NoError(t, err)
	items := []string{"tea", "milk", "sugar", "cup"}
	for i, item := range items {
		p := processes[i%2]
		require.NoError(t, p.check(t, token))
		cart, err := p.addToCart(t.Context(), token, item)
		require.NoError(t, err)
		assert.Equal(t, items[:i+1], cart)
	}

	require.NoError(t, processes[0].logOut(t.Context(), token))
	_, err = processes[1].addToCart(t.Context(), token, "spoon")
	assert.ErrorIs(t, err, lru.ErrNotFound)
	assert.False(t, server.Exists("redislru:1:sessions="+sessionID(token)))
}

func TestSessionAbsoluteLimit(t *testing.T) {
	t.Parallel()
	p := startSessionProcess(t, miniredis.RunT(t))
	require.NoError(t, p.sessions.Set(t.Context(), sessionID("token"), session{User: "Ada", Expires: time.Now()}))
	assert.ErrorIs(t, p.check(t, "token"), lru.ErrNotFound)
	assert.Zero(t, p.renewals.Load())
}

func TestSessionLogoutAfterError(t *testing.T) {
	t.Parallel()
	server := miniredis.RunT(t)
	a, b := startSessionProcess(t, server), startSessionProcess(t, server)
	token, err := a.logIn(t.Context(), "Ada")
	require.NoError(t, err)
	require.NoError(t, b.check(t, token))

	a.deletionsToFail.Store(2)
	disconnected, cancel := context.WithCancel(t.Context())
	cancel()
	require.NoError(t, a.logOut(disconnected, token))
	assert.EqualValues(t, -1, a.deletionsToFail.Load(), "the third attempt should succeed")
	assert.ErrorIs(t, a.check(t, token), lru.ErrNotFound)
	assert.Eventually(t, func() bool { return errors.Is(b.check(t, token), lru.ErrNotFound) }, time.Minute, time.Millisecond)
}

// Neither a real token nor a long invented one may reach Redis.
func TestSessionTokensStayOutOfRedis(t *testing.T) {
	t.Parallel()
	server := miniredis.RunT(t)
	p := startSessionProcess(t, server)
	token, err := p.logIn(t.Context(), "Ada")
	require.NoError(t, err)
	require.NoError(t, p.check(t, token))
	invented := strings.Repeat("x", 500_000)
	assert.ErrorIs(t, p.check(t, invented), lru.ErrNotFound)
	assert.NoError(t, p.logOut(t.Context(), invented))

	stream, err := server.Stream("redislru:1:{sessions}:log")
	require.NoError(t, err)
	contents := fmt.Sprint(server.Keys(), stream)
	assert.Contains(t, contents, sessionID(token))
	assert.Contains(t, contents, sessionID(invented))
	assert.NotContains(t, contents, token)
	assert.Less(t, len(contents), 10_000)
}
