//go:build linux

package drills

import (
	"context"
	"encoding/json/v2"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/distkit/distkit/examples/service/internal/servertest"
	"github.com/distkit/distkit/internal/dev/testkit/exectest"
	"github.com/redis/go-redis/v9/logging"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// secret is part of every key, value, URL, password and error text, and must never be logged.
const secret = "5ec2e7"

// config is the configuration of a node or the service.
type config struct {
	Addr, DSN            string
	Name, URL, Seed, Dir string // for a node
	RepairSeconds        int    // a node's anti-entropy interval
	Redis                string // for the service
}

// programs run until they are killed. They set no error handlers, so their failures go to the log.
var programs = map[string]func(config){"node": runNode, "service": runService}

// TestMain runs one of the programs instead of the tests, if startProgram asks for it.
func TestMain(m *testing.M) {
	if len(os.Args) != 3 || programs[os.Args[1]] == nil {
		m.Run()
		return
	}
	slog.SetDefault(slog.New(slog.NewJSONHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelWarn})))
	logging.Disable() // go-redis has its own log
	var c config
	check(json.Unmarshal([]byte(os.Args[2]), &c))
	programs[os.Args[1]](c)
}

// beginDrill makes t a parallel test, or skips it.
func beginDrill(t *testing.T) {
	exectest.SkipSlow(t, "it takes minutes")
	t.Parallel()
}

// process is a running program.
type process struct {
	cmd     *exec.Cmd
	logFile string
}

// startProgram starts a process whose output is checked for the secret when the test ends.
func startProgram(t *testing.T, program string, c config) *process {
	output := must(os.Create(filepath.Join(t.TempDir(), "log")))
	defer output.Close()
	p := &process{logFile: output.Name()}
	t.Cleanup(func() {
		t.Logf("output of %s %s:\n%s", program, c.Name, p.output())
		assert.NotContains(t, p.output(), secret)
	})
	p.cmd = servertest.Run(t, output, must(os.Executable()), program, string(must(json.Marshal(c))))
	return p
}

func (p *process) output() string { return string(must(os.ReadFile(p.logFile))) }

func kill(t *testing.T, cmd *exec.Cmd) {
	require.NoError(t, cmd.Process.Kill())
	_ = cmd.Wait() // reports the kill
}

func startPostgres(t *testing.T) *servertest.Postgres {
	db := servertest.NewPostgres(t)
	t.Cleanup(db.Remove)
	db.Start(t)
	return db
}

// call sends a request, and returns the body of a successful response.
func call(ctx context.Context, method, url, body string) (string, error) {
	return callWithin(ctx, time.Minute, method, url, body)
}

func callWithin(ctx context.Context, timeout time.Duration, method, url, body string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	resp, err := http.DefaultClient.Do(must(http.NewRequestWithContext(ctx, method, url, strings.NewReader(body))))
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if resp.StatusCode != http.StatusOK {
		return "", fmt.Errorf("%s: %s", resp.Status, text)
	}
	return string(text), err
}

// repeat calls f in the background, at most once per interval, until the test ends.
func repeat(t *testing.T, interval time.Duration, f func()) {
	done := make(chan struct{})
	t.Cleanup(func() { <-done })
	go func() {
		defer close(done)
		for tick := time.Tick(interval); t.Context().Err() == nil; <-tick {
			f()
		}
	}()
}

// await retries f until its assertions pass. expected is how long the product takes by design, and
// the additional time only detects a hang.
func await(t *testing.T, expected time.Duration, f func(*assert.CollectT)) {
	t.Helper()
	require.EventuallyWithT(t, f, expected+3*time.Minute, 200*time.Millisecond)
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func must[T any](v T, err error) T {
	check(err)
	return v
}
