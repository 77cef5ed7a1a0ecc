package upgrade

import (
	"bufio"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/distkit/distkit/internal/dev/testkit/exectest"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// startCache starts the program built from lru/redislru/testdata/peer or a sibling. It returns a
// function that sends the process a command and returns its response.
func startCache(t *testing.T, program string, args ...string) func(command string) string {
	cmd := exec.Command(program, args...)
	cmd.Stderr = os.Stderr
	stdin, err := cmd.StdinPipe()
	require.NoError(t, err)
	stdout, err := cmd.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, cmd.Start())
	t.Cleanup(func() {
		assert.NoError(t, stdin.Close())
		assert.NoError(t, cmd.Wait())
	})
	responses := bufio.NewScanner(stdout)
	return func(command string) string {
		_, err := fmt.Fprintln(stdin, command)
		require.NoError(t, err)
		require.True(t, responses.Scan(), "no response to %q", command)
		return responses.Text()
	}
}

// awaitResponse repeats a command until it has a single result that starts with want.
func awaitResponse(t *testing.T, peer func(command string) string, command, want string) {
	t.Helper()
	deadline := time.Now().Add(time.Minute)
	for got := peer(command); !strings.HasPrefix(got, want) || strings.Contains(got, ","); got = peer(command) {
		require.True(t, time.Now().Before(deadline), "%s returned %q, want %q", command, got, want)
		time.Sleep(5 * time.Millisecond)
	}
}

// Old and new processes share a cache. Each must apply the other's invalidations without dropping
// unrelated keys, and read the values that the other stores in the L2 cache.
func TestCachesInRedis(t *testing.T) {
	p := build(t, "lru/redislru/testdata/peer", "build")
	addr := exectest.StartRedis(t).Addr
	for _, kind := range []string{"local", "second-level", "codec"} {
		for direction, pair := range p.pairs() {
			t.Run(kind+" "+direction, func(t *testing.T) {
				database := t.TempDir()
				writer := startCache(t, pair[0], addr, kind, database)
				reader := startCache(t, pair[1], addr, kind, database)
				testInvalidations(t, writer, reader)

				writer("set 3 shared")
				require.Equal(t, "shared loaded", writer("get 3"))
				require.Equal(t, "absent loaded", writer("get 4"))
				writer("burst set 5 batched")
				require.Equal(t, "batched loaded", writer("burst get 5"))
				switch {
				case kind != "local":
					assert.Equal(t, "shared cached", reader("get 3"))
					assert.Equal(t, "absent cached", reader("get 4"))
					assert.Equal(t, "batched cached", reader("burst get 5"))
				default: // no L2 cache
					assert.Contains(t, reader("get 3"), "shared ")
				}
			})
		}
	}
}

func testInvalidations(t *testing.T, writer, reader func(command string) string) {
	await := func(command, want string) {
		t.Helper()
		awaitResponse(t, reader, command, want)
	}
	await("get 1", "absent cached")
	await("get 2", "absent cached")
	writer("set 1 first")
	await("get 1", "first ")
	writer("set 1 second")
	await("get 1", "second ")
	await("get 1", "second cached")
	writer("update 1 third")
	await("get 1", "third ")
	writer("delete 1")
	await("get 1", "absent ")
	assert.Equal(t, "absent cached", reader("get 2"), "key 2 was never invalidated")
	writer("invalidate")
	await("get 2", "absent loaded")

	// Concurrent calls share one script invocation.
	for _, value := range []string{"first", "second"} {
		writer("burst set 6 " + value)
		await("burst get 6", value+" cached")
	}
}

// Old and new processes share a Grouped. Each must read the generations and values that the other
// stores in the L2 cache, and apply its invalidations.
func TestGroupedInRedis(t *testing.T) {
	p := build(t, "lru/redislru/testdata/groupedpeer", "build")
	addr := exectest.StartRedis(t).Addr
	for _, kind := range []string{"struct", "string"} {
		for direction, pair := range p.pairs() {
			t.Run(kind+" "+direction, func(t *testing.T) {
				database := t.TempDir()
				writer := startCache(t, pair[0], addr, kind, database)
				reader := startCache(t, pair[1], addr, kind, database)

				// The colon must be escaped in the keys of the group's values.
				require.NoError(t, os.WriteFile(filepath.Join(database, "shop:1"), []byte("first"), 0o600))
				require.Equal(t, "first loaded", writer("get shop:1 a"))
				require.Equal(t, "first loaded", writer("get shop:1 b"))
				require.Equal(t, "absent loaded", writer("get shop:2 a"))
				assert.Equal(t, "first cached", reader("get shop:1 a"))
				assert.Equal(t, "absent cached", reader("get shop:2 a"))

				writer("update shop:1 second")
				awaitResponse(t, reader, "get shop:1 a", "second loaded")
				assert.Equal(t, "second loaded", reader("get shop:1 b"), "the old generation's value is void")
				assert.Equal(t, "second cached", writer("get shop:1 b"))
				assert.Equal(t, "absent cached", reader("get shop:2 a"), "shop:2 was never invalidated")

				writer("invalidate")
				awaitResponse(t, reader, "get shop:2 a", "absent loaded")
			})
		}
	}
}

// Old and new processes share values. Each must read what the other stores, and drop its local copy when
// the other changes it.
func TestSharedInRedis(t *testing.T) {
	p := build(t, "lru/redislru/testdata/sharedpeer", "build")
	addr := exectest.StartRedis(t).Addr
	for _, kind := range []string{"json", "xml"} {
		for direction, pair := range p.pairs() {
			t.Run(kind+" "+direction, func(t *testing.T) {
				writer := startCache(t, pair[0], addr, kind, t.Name())
				reader := startCache(t, pair[1], addr, kind, t.Name())

				const key = "größe={1}"
				for _, text := range []string{"first", "<second>"} {
					writer("set " + key + " " + text)
					awaitResponse(t, reader, "get "+key, text+" cached")
				}
				reader("set " + key + " third")
				assert.Equal(t, "third+", writer("append "+key+" +"))
				awaitResponse(t, reader, "get "+key, "third+ cached")
				writer("append " + key + " +")
				awaitResponse(t, reader, "get "+key, "third++ cached")
				writer("delete " + key)
				awaitResponse(t, reader, "get "+key, "absent")

				writer("set session valid")
				awaitResponse(t, reader, "get session", "valid cached")
				assert.Equal(t, "true", reader("renew session 2h"))
				assert.Equal(t, "true", writer("renew session 1ms"))
				awaitResponse(t, reader, "get session", "absent")
				assert.Equal(t, "false", reader("renew session 2h"))
			})
		}
	}
}

// Old and new processes update one value concurrently. Each must detect the other's changes, so that none is lost.
func TestSharedUpdatesInRedis(t *testing.T) {
	p, addr := build(t, "lru/redislru/testdata/sharedpeer", "build"), exectest.StartRedis(t).Addr
	const updates = 200
	for _, kind := range []string{"json", "xml"} {
		var processes []*exec.Cmd
		for i, program := range []string{p.old, p.new} {
			cmd := exec.CommandContext(t.Context(), program, addr, kind, kind)
			cmd.Stdin = strings.NewReader(strings.Repeat("append key "+strconv.Itoa(i)+"\n", updates))
			cmd.Stderr = os.Stderr
			require.NoError(t, cmd.Start())
			processes = append(processes, cmd)
		}
		for _, cmd := range processes {
			require.NoError(t, cmd.Wait())
		}
		value := startCache(t, p.new, addr, kind, kind)("get key")
		assert.Equal(t, updates, strings.Count(value, "0"), "%s: updates from the release", kind)
		assert.Equal(t, updates, strings.Count(value, "1"), "%s: updates from the current code", kind)
	}
}
