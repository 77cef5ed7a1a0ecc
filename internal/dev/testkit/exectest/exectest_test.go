package exectest

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// recorder records how a helper ends a test.
type recorder struct {
	testing.TB
	outcome string
}

func (r *recorder) Skip(...any)           { r.end("skip") }
func (r *recorder) Fatalf(string, ...any) { r.end("fail") }

func (r *recorder) end(outcome string) {
	r.outcome = outcome
	runtime.Goexit()
}

func TestVariables(t *testing.T) {
	lookPath := func(t testing.TB) { LookPath(t, "missing") }
	startRedis := func(t testing.TB) { StartRedis(t) }
	slow := func(t testing.TB) { SkipSlow(t, "it is slow") }
	for i, c := range []struct {
		helper        func(testing.TB)
		setting, want string
	}{
		{lookPath, "DISTKIT_SLOW_TESTS=1", "skip"},
		{lookPath, "DISTKIT_REQUIRE_PROGRAMS=1", "fail"},
		{lookPath, "DISTKIT_REQUIRE_PROGRAMS=required", "fail"},
		{startRedis, "DISTKIT_REQUIRE_PROGRAMS=", "skip"},
		{startRedis, "DISTKIT_REQUIRE_PROGRAMS=1", "fail"},
		{startRedis, "DISTKIT_REDIS_SERVER=valkey-server", "fail"},
		{slow, "DISTKIT_LONG_TESTS=1", "skip"},
		{slow, "DISTKIT_SLOW_TESTS=1", "run"},
		{slow, "DISTKIT_SLOW_TESTS=0", "fail"},
	} {
		for _, variable := range []string{"PATH", "DISTKIT_REQUIRE_PROGRAMS", "DISTKIT_SLOW_TESTS", "DISTKIT_REDIS_SERVER"} {
			t.Setenv(variable, "")
		}
		variable, value, _ := strings.Cut(c.setting, "=")
		t.Setenv(variable, value)

		r := &recorder{TB: t, outcome: "run"}
		var wg sync.WaitGroup
		wg.Go(func() { c.helper(r) })
		wg.Wait()
		assert.Equal(t, c.want, r.outcome, "case %d, with %s", i, c.setting)
	}
}

func TestRedisWithBadArgument(t *testing.T) {
	if !HasRedis(t) {
		t.Skip("redis-server is not in PATH")
	}
	_, err := NewRedis(t.TempDir(), "--databases", "many")
	assert.ErrorContains(t, err, "FATAL CONFIG FILE ERROR")
}

// A server exits with the process that started it, even if it is paused and no cleanup runs.
func TestRedisWithKilledParent(t *testing.T) {
	if dir := os.Getenv("EXECTEST_CHILD_DIR"); dir != "" {
		r, err := NewRedis(dir)
		require.NoError(t, err)
		defer r.Close()
		require.NoError(t, exec.Command("sh", "-c", fmt.Sprint("kill -STOP ", r.PID)).Run())
		fmt.Println(r.Addr)
		_, _ = io.Copy(io.Discard, os.Stdin) // waits to be killed
		return
	}
	if !HasRedis(t) {
		t.Skip("redis-server is not in PATH")
	}
	child := exec.CommandContext(t.Context(), testkit.Executable(t), "-test.run=^"+t.Name()+"$")
	child.Env = append(child.Environ(), "EXECTEST_CHILD_DIR="+t.TempDir())
	_, err := child.StdinPipe()
	require.NoError(t, err)
	out, err := child.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, child.Start())
	addr, err := bufio.NewReader(out).ReadString('\n')
	require.NoError(t, err)
	conn, err := net.Dial("tcp", strings.TrimSpace(addr))
	require.NoError(t, err)
	defer conn.Close()

	require.NoError(t, child.Process.Kill())
	_ = child.Wait() // reports the kill
	require.NoError(t, conn.SetDeadline(time.Now().Add(time.Minute)))
	_, err = conn.Read(make([]byte, 1))
	assert.NotErrorIs(t, err, os.ErrDeadlineExceeded, "the server is still running")
}
