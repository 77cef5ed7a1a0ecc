//go:build linux

package drills

import (
	"encoding/json/v2"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/distkit/distkit/examples/service/internal/servertest"
	"github.com/distkit/distkit/internal/dev/testkit/exectest"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// Patterns for the causes that a line can give.
const (
	noDatabase = `dial unix .*PGSQL.*: connect: (no such file or directory|connection refused)`
	refused    = `dial tcp 127\.[0-9.:]+: connect: connection refused`
	deadline   = `context deadline exceeded`
)

// An outage affects either a database or another process.
type outage func(t *testing.T, db *servertest.Postgres, pid int)

func crashDatabase(_ *testing.T, db *servertest.Postgres, _ int) { db.Crash() }
func pauseDatabase(t *testing.T, db *servertest.Postgres, _ int) { db.Pause(t) }

func sendSignal(signal syscall.Signal) outage {
	return func(t *testing.T, _ *servertest.Postgres, pid int) { require.NoError(t, syscall.Kill(pid, signal)) }
}

func TestServiceLog(t *testing.T) {
	beginDrill(t)
	for name, drill := range map[string]struct {
		outage outage
		want   []line
	}{
		"database killed": {crashDatabase, []line{
			{"lru: a save failed in the background", `Backed\[string, string\]`, noDatabase},
			{"lru: a load failed in the background", "cache items", noDatabase},
			{"httplimit: rejecting requests after a failed lookup", "policy default", noDatabase},
		}},
		"database paused": {pauseDatabase, []line{
			{"lru: a save failed in the background", `Backed\[string, string\]`, "timed out after 5s"},
			{"lru: serving stale values", "cache items", "the store did not respond"},
			{"httplimit: rejecting requests after a failed lookup", "policy default", deadline},
		}},
		"Redis killed": {sendSignal(syscall.SIGKILL), []line{
			{"redislru: cannot receive invalidations", "cache items", refused},
			{"redislimit: deciding without Redis", "limiter api:", refused},
		}},
		"Redis paused": {sendSignal(syscall.SIGSTOP), []line{
			{"redislru: cannot receive invalidations", "cache items", "Redis is unavailable: .*(" + deadline + "|i/o timeout)"},
			{"redislimit: deciding without Redis", "limiter api:", "no response within 5s|i/o timeout"},
		}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			db, addr := startPostgres(t), servertest.UnusedAddr(t)
			redis := exectest.StartRedis(t, "--requirepass", secret)
			service := startProgram(t, "service", config{Addr: addr, DSN: db.DSN(), Redis: redis.Addr})
			for _, path := range []string{"/local/", "/shared/", "/limited/"} {
				sendRequests(t, "PUT", "http://"+addr+path+secret)
			}
			require.Empty(t, service.output(), "a healthy service prints nothing")

			drill.outage(t, db, redis.PID)
			service.awaitLines(t, 0, drill.want...)
		})
	}
}

// Node c or its database fails, which the quorum of a and b hides from clients. Only a coordinates
// requests, so b can learn of an outage only through gossip.
func TestStoreLog(t *testing.T) {
	beginDrill(t)
	const down, missing = "httpgossip: a storage member has been down for five minutes", "quorum: a node keeps missing writes"
	for name, drill := range map[string]struct {
		outage outage
		delay  time.Duration
		want   map[string][]line // by node
	}{
		"database killed": {crashDatabase, 0, map[string][]line{
			"c": {{"httpquorum: the store failed", "node c", noDatabase}},
		}},
		"database paused": {pauseDatabase, 0, map[string][]line{
			"c": {{"httpquorum: the store failed", "node c", "did not respond"}},
		}},
		"node killed": {sendSignal(syscall.SIGKILL), 6 * time.Minute, map[string][]line{
			"a": {{down, "node a calling c", refused}, {missing, "node c", "node is down"}},
			"b": {{down, "node b calling c", refused}},
		}},
		"node paused": {sendSignal(syscall.SIGSTOP), 6 * time.Minute, map[string][]line{
			"a": {{down, "node a calling c", deadline}, {missing, "node c", "node is down"}},
			"b": {{down, "node b calling c", deadline}},
		}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c, db := newCluster(t, startPostgres(t)), startPostgres(t)
			c.dsns["c"] = db.DSN()
			c.start("a", "b", "c")
			for _, method := range []string{"PUT", "GET"} {
				sendRequests(t, method, c.url("a")+"/keys/"+secret)
			}
			c.awaitSettled()
			for name, node := range c.nodes {
				require.Empty(t, node.output(), "healthy node %s prints nothing", name)
			}

			drill.outage(t, db, c.nodes["c"].cmd.Process.Pid)
			for name, want := range drill.want {
				c.nodes[name].awaitLines(t, drill.delay, want...)
			}
		})
	}
}

// sendRequests repeats a request until the test ends. It returns once enough have succeeded to span
// several TTLs and flushes.
func sendRequests(t *testing.T, method, url string) {
	var succeeded atomic.Int64
	repeat(t, 200*time.Millisecond, func() {
		if _, err := call(t.Context(), method, withCredentials(url), secret); err == nil {
			succeeded.Add(1)
		}
	})
	await(t, 0, func(c *assert.CollectT) {
		assert.Greater(c, succeeded.Load(), int64(20), "successful requests to %s", url)
	})
}

// line is a line of the log. In an expected line, Component and Cause are regular expressions.
type line struct {
	Msg       string `json:"msg"`
	Component string `json:"component"`
	Cause     string `json:"cause"`
}

// awaitLines waits until p has printed all the wanted lines, and nothing but JSON.
func (p *process) awaitLines(t *testing.T, expected time.Duration, want ...line) {
	t.Helper()
	await(t, expected, func(c *assert.CollectT) {
		missing := slices.Clone(want)
		for text := range strings.Lines(p.output()) {
			var got line
			require.NoError(c, json.Unmarshal([]byte(text), &got), text)
			missing = slices.DeleteFunc(missing, func(l line) bool {
				return got.Msg == l.Msg && regexp.MustCompile(l.Component).MatchString(got.Component) && regexp.MustCompile(l.Cause).MatchString(got.Cause)
			})
		}
		assert.Empty(c, missing, "missing lines")
	})
}
