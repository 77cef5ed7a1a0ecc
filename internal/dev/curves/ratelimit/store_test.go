package ratelimit

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/distkit/distkit/internal/dev/curves"
	"github.com/distkit/distkit/internal/dev/testkit/exectest"
	"github.com/distkit/distkit/internal/sleep"
	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"
)

// virtualTime is a prelude added to each script. It makes TIME return the values of two extra keys,
// and ignores TTLs so that keys do not expire in real time.
const virtualTime = `local redis = {call = function(command, ...)
  if command == 'TIME' then return {KEYS[2], KEYS[3]} end
  if command == 'SET' then return redis.call(command, select(1, ...), (select(2, ...))) end
  if command == 'PEXPIRE' then return 1 end
  return redis.call(command, ...)
end}
`

// realRedis runs scripts on a real Redis server. Virtual time does not advance while a goroutine is
// blocked on its socket.
type realRedis struct {
	mu      sync.Mutex
	conn    *bufio.ReadWriter
	scripts map[string]any // maps a script's hash to the hash of its virtual-time version
}

// startRedis starts redis-server on a Unix socket. It must be called outside a synctest bubble.
func startRedis(t *testing.T) *realRedis {
	server := exectest.StartRedis(t, "--unixsocket", "socket")
	conn, err := net.Dial("unix", filepath.Join(server.Dir, "socket"))
	require.NoError(t, err)
	t.Cleanup(func() { conn.Close() })
	return &realRedis{conn: bufio.NewReadWriter(bufio.NewReader(conn), bufio.NewWriter(conn)), scripts: map[string]any{}}
}

// run executes a single-key EVAL or EVALSHA command at the current virtual time.
func (r *realRedis) run(words []any) (any, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	hash := words[1].(string)
	if words[0] == "eval" {
		loaded, err := r.do("script", "load", virtualTime+hash)
		if err != nil {
			return nil, err
		}
		hash = redis.NewScript(hash).Hash()
		r.scripts[hash] = loaded
	}
	if r.scripts[hash] == nil {
		return nil, errNoScript
	}
	now := time.Now()
	// Virtual time starts in 2000. Shift it so that microsecond timestamps have a realistic 16
	// digits instead of 15.
	seconds := now.AddDate(26, 0, 0).Unix()
	return r.do(append([]any{"evalsha", r.scripts[hash], 3, words[3], seconds, now.Nanosecond() / 1000}, words[4:]...)...)
}

var errNoScript = errors.New("NOSCRIPT No matching script")

func (r *realRedis) do(words ...any) (any, error) {
	fmt.Fprintf(r.conn, "*%d\r\n", len(words))
	for _, word := range words {
		text := fmt.Sprint(word)
		fmt.Fprintf(r.conn, "$%d\r\n%s\r\n", len(text), text)
	}
	if err := r.conn.Flush(); err != nil {
		return nil, err
	}
	return r.reply()
}

func (r *realRedis) reply() (any, error) {
	line, err := r.conn.ReadString('\n')
	if err != nil {
		return nil, err
	}
	text := strings.TrimSpace(line[1:])
	n, _ := strconv.ParseInt(text, 10, 64)
	switch line[0] {
	case '+':
		return text, nil
	case ':':
		return n, nil
	case '$':
		data := make([]byte, n+2)
		_, err := io.ReadFull(r.conn, data)
		return string(data[:n]), err
	case '*':
		list := make([]any, n)
		for i := 0; i < len(list) && err == nil; i++ {
			list[i], err = r.reply()
		}
		return list, err
	}
	return nil, errors.New(text)
}

// store is a fake Redis client. It simulates the World's network latency, a single-threaded server,
// and a pool of 20 connections (the go-redis default on two cores). Once sent, a command runs even
// if its caller has given up.
type store struct {
	redis.Scripter
	redis       *realRedis
	world       *curves.World
	thread      *curves.Pool
	service     time.Duration // service time per command
	connections chan struct{} // semaphore for the connection pool
}

func (r *realRedis) newStore(t *testing.T, w *curves.World, service time.Duration) *store {
	_, err := r.do("flushall")
	require.NoError(t, err)
	return &store{redis: r, world: w, thread: w.NewPool(1, 1<<20), service: service, connections: make(chan struct{}, 20)}
}

// roundTrip sends commands on one connection and waits for their replies.
func (s *store) roundTrip(ctx context.Context, cmds ...redis.Cmder) {
	fail := func() {
		for _, cmd := range cmds {
			cmd.SetErr(ctx.Err())
		}
	}
	select {
	case s.connections <- struct{}{}:
		defer func() { <-s.connections }()
	case <-ctx.Done():
		fail()
		return
	}

	replies := make([]*redis.Cmd, len(cmds))
	for i, cmd := range cmds {
		replies[i] = redis.NewCmd(ctx, cmd.Args()...)
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		s.serve(replies)
	}()
	select {
	case <-done:
		for i, cmd := range cmds {
			cmd.(interface{ SetVal(any) }).SetVal(replies[i].Val())
			cmd.SetErr(replies[i].Err())
		}
	case <-ctx.Done():
		fail()
	}
}

func (s *store) serve(cmds []*redis.Cmd) {
	ctx := context.Background()
	sleep.For(ctx, s.world.Network.RoundTrip/2)
	s.thread.Do(ctx, time.Duration(len(cmds))*s.service)
	for _, cmd := range cmds {
		if len(cmd.Args()) > 1 { // skip the PING that replaces an expired command
			reply, err := s.redis.run(cmd.Args())
			cmd.SetVal(reply)
			cmd.SetErr(err)
		}
	}
	sleep.For(ctx, s.world.Network.RoundTrip/2)
}

func (s *store) Eval(ctx context.Context, text string, keys []string, args ...any) *redis.Cmd {
	cmd := redis.NewCmd(ctx, append([]any{"eval", text, 1, keys[0]}, args...)...)
	s.roundTrip(ctx, cmd)
	return cmd
}

func (s *store) EvalSha(ctx context.Context, hash string, keys []string, args ...any) *redis.Cmd {
	cmd := redis.NewCmd(ctx, append([]any{"evalsha", hash, 1, keys[0]}, args...)...)
	s.roundTrip(ctx, cmd)
	return cmd
}

func (s *store) Pipelined(ctx context.Context, fill func(redis.Pipeliner) error) ([]redis.Cmder, error) {
	p := new(pipeline)
	if err := fill(p); err != nil {
		return nil, err
	}
	s.roundTrip(ctx, p.cmds...)
	return p.cmds, nil
}

// pipeline collects the commands for one round trip.
type pipeline struct {
	redis.Pipeliner
	cmds []redis.Cmder
}

func (p *pipeline) Process(_ context.Context, cmd redis.Cmder) error {
	p.cmds = append(p.cmds, cmd)
	return nil
}
