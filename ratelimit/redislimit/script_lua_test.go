package redislimit_test

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os/exec"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/internal/dev/testkit/exectest"
	"github.com/distkit/distkit/ratelimit"
	"github.com/distkit/distkit/ratelimit/redislimit"
	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// luaStore is a Scripter that runs scripts in Lua 5.4, the version that Dragonfly uses. Like
// clients other than go-redis, it reports NOSCRIPT with its own error type.
type luaStore struct {
	redis.Scripter
	now     time.Time
	in      io.Writer
	out     *bufio.Scanner
	scripts map[string]string // by hash
}

func startLua(t *testing.T, now time.Time) *luaStore {
	t.Helper()
	cmd := exec.Command(exectest.LookPath(t, "lua5.4"), "testdata/store.lua")
	in := must[io.WriteCloser](t)(cmd.StdinPipe())
	out := must[io.ReadCloser](t)(cmd.StdoutPipe())
	require.NoError(t, cmd.Start())
	t.Cleanup(func() { assert.NoError(t, errors.Join(in.Close(), cmd.Wait())) })
	return &luaStore{now: now, in: in, out: bufio.NewScanner(out), scripts: map[string]string{}}
}

func (s *luaStore) EvalSha(ctx context.Context, hash string, keys []string, args ...any) *redis.Cmd {
	if text, ok := s.scripts[hash]; ok {
		return s.Eval(ctx, text, keys, args...)
	}
	return redis.NewCmdResult(nil, errors.New("NOSCRIPT No matching script. Please use EVAL."))
}

func (s *luaStore) Eval(_ context.Context, text string, keys []string, args ...any) *redis.Cmd {
	s.scripts[redis.NewScript(text).Hash()] = text
	var line []byte
	for _, field := range append([]any{s.now.UnixMicro(), text, keys[0]}, args...) {
		line = fmt.Appendf(line, "%x ", fmt.Sprint(field))
	}
	if _, err := s.in.Write(append(line, '\n')); err != nil || !s.out.Scan() {
		return redis.NewCmdResult(nil, errors.Join(err, io.ErrUnexpectedEOF))
	}
	var values []any
	for word := range strings.FieldsSeq(s.out.Text()) {
		switch word[0] {
		case 'i':
			n, _ := strconv.ParseInt(word[1:], 10, 64)
			values = append(values, n)
		case 's':
			values = append(values, word[1:])
		case 'f', 'e':
			return redis.NewCmdResult(nil, fmt.Errorf("script returned %s, want no floats or errors", s.out.Text()))
		}
	}
	if strings.HasPrefix(s.out.Text(), "l") {
		return redis.NewCmdResult(values, nil)
	}
	return redis.NewCmdResult(values[0], nil)
}

// The scripts must return the same results in Lua 5.4, which distinguishes integers from floats, as
// in Lua 5.1.
func TestLua54(t *testing.T) {
	testkit.NotUnderRace(t)
	m, c, now := startMini(t)
	lua := startLua(t, now)
	rnd := rand.New(rand.NewPCG(5, 4))
	limits := [][]ratelimit.Limit{{ratelimit.PerSecond(10)}, {ratelimit.PerSecond(7)}, {ratelimit.PerSecond(7), ratelimit.PerMinute(30)}}
	for round := range testkit.Cases(t, 9) {
		var both []*redislimit.Limiter
		for _, store := range []redis.Scripter{c, lua} {
			both = append(both, must[*redislimit.Limiter](t)(redislimit.NewMulti(store, limits[round/3], redislimit.WithPrefix(fmt.Sprint(round)),
				redislimit.WithAlgorithm(ratelimit.Algorithm(round%3)), redislimit.WithoutDenyCache(), redislimit.WithTimeout(time.Minute))))
		}
		for step := range 30 {
			x := rnd.IntN(10)
			n := rnd.Int64N(5)
			next := limits[rnd.IntN(3)]
			var results []ratelimit.Result
			for _, l := range both {
				switch {
				case x == 0:
					require.NoError(t, l.Refund(ctx, "alice", n))
				case x == 1 && step > 15:
					require.NoError(t, l.SetLimit(next...))
				case step == 29:
					require.NoError(t, l.Reset(ctx, "alice"))
				}
				results = append(results, must[ratelimit.Result](t)(l.Decide(ctx, "alice", n)))
			}
			require.Equal(t, results[0], results[1], "round %d, step %d", round, step)
			lua.now = lua.now.Add(time.Duration(rnd.IntN(400)) * time.Millisecond)
			m.SetTime(lua.now)
		}
	}
}

// Like TestLua54, for rolling.lua. The log grows long enough for a refund to merge entries.
func TestRollingLua54(t *testing.T) {
	testkit.NotUnderRace(t)
	m, c, now := startMini(t)
	lua := startLua(t, now)
	limits := []ratelimit.Limit{ratelimit.Per(1<<35, 20*time.Hour), ratelimit.Per(1<<40, 120*time.Hour)}
	both := []*redislimit.Rolling{newRolling(t, c, limits, redislimit.WithoutDenyCache()), newRolling(t, lua, limits, redislimit.WithoutDenyCache())}
	rnd := rand.New(rand.NewPCG(5, 4))
	for step := range 160 {
		x := rnd.IntN(4)
		n := 1 + rnd.Int64N(1<<rnd.IntN(37))
		var results []ratelimit.Result
		for _, l := range both {
			switch {
			case step < 115:
				require.NoError(t, l.Charge(ctx, "k", n))
				continue
			case step == 115:
				require.NoError(t, l.RefundCharge(ctx, "k", n, time.Now().Add(-110*time.Hour-30*time.Minute)))
			case x == 0:
				require.NoError(t, l.RefundCharge(ctx, "k", n, time.Now().Add(-5*time.Hour-30*time.Minute)))
			case x == 1:
				require.NoError(t, l.Refund(ctx, "k", n))
			}
			results = append(results, takeK(t, l, n))
		}
		if len(results) > 0 {
			require.Equal(t, results[0], results[1], "step %d", step)
		}
		lua.now = lua.now.Add(time.Hour)
		m.SetTime(lua.now)
	}
}
