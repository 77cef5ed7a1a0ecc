package redislimit_test

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2"
	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/internal/dev/testkit/exectest"
	"github.com/distkit/distkit/ratelimit"
	"github.com/distkit/distkit/ratelimit/redislimit"
	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// sharedAddr is the address of the server that most tests share. If redis-server is not installed, that
// is miniredis, an in-process substitute.
//
// The shared miniredis reports the real time to scripts, but its TTLs never count down, so a test
// must not wait for a key to expire there. Use startMini and FastForward instead.
var sharedAddr string

func TestMain(m *testing.M) { os.Exit(run(m)) }

// childMain runs a subprocess started by a test and returns true. In the main test process, it
// returns false.
var childMain = func() bool { return false }

// quietLogger discards the go-redis log messages about servers that the tests stop on purpose.
type quietLogger struct{}

func (quietLogger) Printf(context.Context, string, ...any) {}

func run(m *testing.M) int {
	redis.SetLogger(quietLogger{})
	if childMain() {
		return 0
	}
	_ = flag.Set("test.parallel", "32") // the parallel tests mostly wait; the command line overrides this
	program, err := exectest.RedisPath()
	if err != nil {
		mini, err := miniredis.Run()
		if err != nil {
			fmt.Println(err)
			return 1
		}
		defer mini.Close()
		fmt.Println("store: miniredis, because redis-server is not installed")
		sharedAddr = mini.Addr()
		return m.Run()
	}
	dir, err := os.MkdirTemp("", "redislimit")
	if err != nil {
		fmt.Println(err)
		return 1
	}
	defer os.RemoveAll(dir)
	server, err := exectest.NewRedis(dir)
	if err != nil {
		fmt.Println(err)
		return 1
	}
	defer server.Close()
	sharedAddr = server.Addr
	version, _ := exec.Command(program, "--version").Output()
	fmt.Printf("store: %s, %s", program, version)
	return m.Run()
}

// server is a redis-server that a test has to itself.
type server struct {
	*exectest.Redis
	addr   string
	client *redis.Client
}

func startServer(t *testing.T, args ...string) *server {
	t.Helper()
	r := exectest.StartRedis(t, append(args, "--repl-diskless-sync-delay", "0")...)
	client := redis.NewClient(&redis.Options{Addr: r.Addr, ReadTimeout: time.Minute})
	t.Cleanup(func() { client.Close() })
	return &server{Redis: r, addr: r.Addr, client: client}
}

// stop kills the server and closes its client. It is safe to call more than once.
func (s *server) stop() {
	_ = s.client.Close()
	s.Kill()
}

// do sends a space-separated command and returns the reply.
func (s *server) do(t *testing.T, command string) any {
	t.Helper()
	var words []any
	for word := range strings.FieldsSeq(command) {
		words = append(words, word)
	}
	return must[any](t)(s.client.Do(ctx, words...).Result())
}

// scaleDown returns n/4, or n for a full-size run without -short, -race or -tags invariants.
func scaleDown(t *testing.T, n int) int {
	if testkit.Slow() || !testkit.Long(t) {
		return n / 4
	}
	return n
}

// longTimeout is long enough not to expire even on a very busy machine.
var longTimeout = redislimit.WithTimeout(time.Minute)

// testPrefix is for tests that have a server to themselves, or that set another prefix after it.
var testPrefix = redislimit.WithPrefix("ratelimit:")

// prefixed returns opts after testPrefix.
func prefixed(opts []redislimit.Option) []redislimit.Option {
	return append([]redislimit.Option{testPrefix}, opts...)
}

func eventually(t *testing.T, condition func() bool) {
	t.Helper()
	require.Eventually(t, condition, time.Minute, 50*time.Millisecond)
}

// connect returns a client for the shared server and a key prefix that is unique to the test.
func connect(t testing.TB) (*redis.Client, string) {
	t.Helper()
	exectest.HasRedis(t) // fails if Redis is required, and shows the test cache what TestMain read
	c := redis.NewClient(&redis.Options{Addr: sharedAddr})
	t.Cleanup(func() { c.Close() })
	return c, fmt.Sprint(t.Name(), " ", rand.Uint32(), ":")
}

// startMini starts a miniredis with a manual clock, and returns it with a client and the initial
// time, which is a whole second. Keys expire only when the test calls FastForward.
func startMini(t testing.TB) (*miniredis.Miniredis, *redis.Client, time.Time) {
	t.Helper()
	m := miniredis.RunT(t)
	now := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	m.SetTime(now)
	c := redis.NewClient(&redis.Options{Addr: m.Addr()})
	t.Cleanup(func() { c.Close() })
	return m, c, now
}

// parallelUnlessShort marks a test that spends most of its time waiting for a real server. It runs
// the test in parallel, or skips it with -short.
func parallelUnlessShort(t *testing.T) {
	t.Helper()
	if testing.Short() {
		t.Skip("skipping in short mode: waits several seconds for a real server")
	}
	t.Parallel()
}

func must[T any](t testing.TB) func(v T, err error) T {
	return func(v T, err error) T {
		t.Helper()
		require.NoError(t, err)
		return v
	}
}

// modes lists option sets that take different paths to the store.
var modes = map[string][]redislimit.Option{
	"plain":   {redislimit.WithoutDenyCache(), redislimit.WithoutBatching()},
	"default": nil,
	"leased":  {redislimit.WithLease(5, time.Hour)}, // a long TTL, so that leases do not expire on a busy machine
}

// newLimiter returns a limiter that uses longTimeout unless opts override it.
func newLimiter(t testing.TB, c redis.Scripter, limit ratelimit.Limit, opts ...redislimit.Option) *redislimit.Limiter {
	t.Helper()
	l := must[*redislimit.Limiter](t)(redislimit.New(c, limit, append([]redislimit.Option{testPrefix, longTimeout}, opts...)...))
	t.Cleanup(func() { assert.NoError(t, l.Close()) })
	return l
}
