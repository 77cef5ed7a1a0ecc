package redislimit_test

import (
	"context"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2"
	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/ratelimit"
	"github.com/distkit/distkit/ratelimit/redislimit"
	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// The tests start redis-server on a free local port. If it is not installed, they use miniredis, an
// in-process substitute, or fail if REDISLIMIT_REDIS=required is set.
//
// The shared miniredis reports the real time to scripts, but its TTLs never count down, so a test
// must not wait for a key to expire there. Use startMini and FastForward instead.
var (
	redisServerPath string // empty if redis-server is not installed
	sharedAddr      string // address of the server that most tests share
)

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
	var err error
	redisServerPath, err = exec.LookPath("redis-server")
	if err != nil && os.Getenv("REDISLIMIT_REDIS") == "required" {
		fmt.Println("REDISLIMIT_REDIS=required, but", err)
		return 1
	}
	if redisServerPath == "" {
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
	server, err := startRedis(dir)
	if err != nil {
		fmt.Println(err)
		return 1
	}
	defer server.stop()
	sharedAddr = server.addr
	version, _ := exec.Command(redisServerPath, "--version").Output()
	fmt.Printf("store: %s, %s", redisServerPath, version)
	return m.Run()
}

// server is a redis-server started by the tests. It runs under a shell that kills it when stdin
// closes, so it never outlives the test process.
type server struct {
	addr   string
	client *redis.Client
	cmd    *exec.Cmd
	stdin  io.Closer
}

// stop stops the server. It is safe to call more than once.
func (s *server) stop() {
	_ = s.client.Close()
	_ = s.stdin.Close()
	_ = s.cmd.Wait()
}

// startRedis starts a server without persistence and waits until it is ready.
func startRedis(dir string, args ...string) (*server, error) {
	var last error
	for range 5 { // retry, because another process may take the port first
		port, err := freePort()
		if err != nil {
			return nil, err
		}
		s := &server{addr: fmt.Sprintf("127.0.0.1:%d", port)}
		s.cmd = exec.Command("sh", append([]string{
			"-c", `"$0" "$@" & read x; kill -9 $!; wait`, redisServerPath, "--bind", "127.0.0.1", "--port", fmt.Sprint(port), "--save", "", "--appendonly", "no", "--repl-diskless-sync-delay", "0",
			"--dir", dir, "--logfile", filepath.Join(dir, fmt.Sprint("log-", port)),
		}, args...)...)
		s.stdin, err = s.cmd.StdinPipe()
		if err != nil {
			return nil, err
		}
		if err := s.cmd.Start(); err != nil {
			return nil, err
		}
		s.client = redis.NewClient(&redis.Options{Addr: s.addr, ReadTimeout: time.Minute})
		if last = s.waitReady(filepath.Join(dir, fmt.Sprint("log-", port))); last == nil {
			return s, nil
		}
		s.stop()
	}
	return nil, last
}

// waitReady polls the server's log until it reports that the server is listening or the port is in
// use. A ping would not be reliable, because another server may have taken the port.
func (s *server) waitReady(logfile string) error {
	var log []byte
	for end := time.Now().Add(time.Minute); time.Now().Before(end) && !strings.Contains(string(log), "already in use"); {
		if log, _ = os.ReadFile(logfile); strings.Contains(strings.ToLower(string(log)), "ready to accept connections") {
			return nil
		}
		time.Sleep(20 * time.Millisecond)
	}
	return fmt.Errorf("redis-server on %s did not start: %s", s.addr, log)
}

// startServer starts a dedicated server for the test.
func startServer(t *testing.T, args ...string) *server {
	t.Helper()
	if redisServerPath == "" {
		t.Skip("needs redis-server")
	}
	s := must[*server](t)(startRedis(t.TempDir(), args...))
	t.Cleanup(s.stop)
	return s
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

// freePort returns a free port below 55536, because a cluster node also listens on its port plus
// 10,000.
func freePort() (int, error) {
	for {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			return 0, err
		}
		port := l.Addr().(*net.TCPAddr).Port
		l.Close()
		if port < 55536 {
			return port, nil
		}
	}
}

// connect returns a client for the shared server and a key prefix that is unique to the test.
func connect(t testing.TB) (*redis.Client, string) {
	t.Helper()
	_ = os.Getenv("PATH") // selects the server, but the test cache ignores what TestMain reads
	c := redis.NewClient(&redis.Options{Addr: sharedAddr})
	t.Cleanup(func() { c.Close() })
	return c, fmt.Sprint(t.Name(), " ", rand.Uint32(), ":")
}

// startMini starts a miniredis with a manual clock, and returns it with a client and the initial
// time, which is a whole second.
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
