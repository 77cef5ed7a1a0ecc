package node

import (
	"bufio"
	"cmp"
	"errors"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/distkit/distkit/examples/internal/lsm"
	"github.com/distkit/distkit/examples/internal/storage"
	"github.com/distkit/distkit/examples/internal/wire"
	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/ring"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

var crashRounds = flag.Int("crash.rounds", 0, "number of times to kill a node process during writes (default 5, or 20 with DISTKIT_LONG_TESTS=1)")

const crashDir = "DYNAMO_CRASH_DIR" // if set, the test binary runs as a node in this directory

func TestMain(m *testing.M) {
	if dir := os.Getenv(crashDir); dir != "" {
		if err := serveUntilKilled(dir); err != nil {
			fmt.Fprintln(os.Stderr, err)
		}
		os.Exit(1)
	}
	os.Exit(m.Run())
}

// serveUntilKilled runs a single-node cluster with a tiny memtable, so that it flushes constantly.
func serveUntilKilled(dir string) error {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	p := Platform{Open: func(dir string, fsync storage.Fsync) (storage.Engine, error) {
		return lsm.OpenSized(dir, fsync, 8<<10)
	}}
	peers := wire.HTTPPeers(http.DefaultClient, func(string) string { return l.Addr().String() })
	s := Settings{N: 1, R: 1, W: 1, Fsync: storage.FsyncGroup, HintRate: 1, RepairEvery: time.Second, Founders: []ring.Node{{ID: "node-1", Weight: 1}}}
	if _, err := Start("node-1", dir, s, p, l, peers); err != nil {
		return err
	}
	fmt.Println(l.Addr())
	_, err = io.Copy(io.Discard, os.Stdin) // exit if the parent process dies
	return err
}

// startProcess starts a node in a subprocess. It returns the node's address and a function that
// kills it.
func startProcess(t *testing.T, dir string) (addr string, kill func()) {
	self, err := os.Executable()
	require.NoError(t, err)
	cmd := exec.Command(self)
	cmd.Env = append(os.Environ(), crashDir+"="+dir)
	cmd.Stderr = os.Stderr
	stdin, err := cmd.StdinPipe()
	require.NoError(t, err)
	stdout, err := cmd.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, cmd.Start())
	addr, err = bufio.NewReader(stdout).ReadString('\n')
	require.NoError(t, err, "the node failed to start")
	return strings.TrimSpace(addr), func() {
		require.NoError(t, cmd.Process.Kill())
		_ = cmd.Wait() // the error only reports the kill
		stdin.Close()
	}
}

// The test repeatedly kills a node with SIGKILL during writes, flushes and compactions. After each
// restart, every key must hold its last acknowledged write or one that was in flight.
func TestKilledProcessKeepsAcknowledgedWrites(t *testing.T) {
	const writers, keys = 8, 5
	dir := t.TempDir()
	t.Log("seed", os.Getpid())
	rng := rand.New(rand.NewPCG(1, uint64(os.Getpid())))
	var acked, tried [writers][keys]int
	writes := 0
	rounds := cmp.Or(*crashRounds, testkit.Size(t, 5, 20))
	if testkit.Slow() { // processes start slowly, for example with -race
		rounds = min(rounds, 5)
	}
	for round := range testkit.Cases(t, rounds) {
		addr, kill := startProcess(t, dir)
		client := &http.Client{Timeout: time.Minute, Transport: &http.Transport{MaxIdleConnsPerHost: writers}}
		url := func(w, k int) string { return fmt.Sprintf("http://%s/v1/kv/%d/%d", addr, w, k) }
		for w := range writers {
			for k := range keys {
				got, _, err := readNumber(client, url(w, k), w)
				require.NoError(t, err)
				require.GreaterOrEqual(t, got, acked[w][k], "round %d: an acknowledged write was lost", round)
				require.LessOrEqual(t, got, tried[w][k], "round %d: read a value that was never written", round)
			}
		}
		var wg, started sync.WaitGroup
		started.Add(writers)
		for w := range writers {
			wg.Go(func() {
				markStarted := sync.OnceFunc(started.Done)
				defer markStarted()
				for n := round*1e6 + 1; ; n++ {
					k := n % keys
					tried[w][k] = n
					if writeNumber(client, url(w, k), n) != nil {
						return
					}
					acked[w][k] = n
					markStarted()
				}
			})
		}
		started.Wait() // on a slow machine, the delay alone can end before any write is acknowledged
		time.Sleep(time.Duration(rng.IntN(int(80 * time.Millisecond))))
		kill()
		wg.Wait()
		for w := range writers {
			for k := range keys {
				if acked[w][k] > round*1e6 {
					writes += (acked[w][k]-round*1e6)/keys + 1
				}
			}
		}
		client.CloseIdleConnections()
	}
	assert.Greater(t, writes, rounds)
	t.Logf("%d kills, about %d acknowledged writes", rounds, writes)
}

// writeNumber overwrites a key with n, padded to about 300 bytes. Each write uses a different
// client name to avoid the rate limit.
func writeNumber(client *http.Client, url string, n int) error {
	_, seen, err := readNumber(client, url, n)
	if err != nil {
		return err
	}
	req, err := http.NewRequest(http.MethodPut, url, strings.NewReader(fmt.Sprintf("%d%s", n, strings.Repeat(" ", 300))))
	if err != nil {
		return err
	}
	req.Header.Set(wire.HeaderContext, seen)
	req.Header.Set(wire.HeaderClient, strconv.Itoa(n))
	resp, err := client.Do(req)
	if err != nil {
		return err
	}
	if _, err := wire.ReadBody(resp); err != nil {
		return err
	}
	if resp.StatusCode != http.StatusNoContent {
		return errors.New(resp.Status)
	}
	return nil
}

// readNumber returns the number stored at url, or 0 if the key is absent, and the key's context.
func readNumber(client *http.Client, url string, as int) (n int, seen string, err error) {
	req, err := http.NewRequest(http.MethodGet, url, nil)
	if err != nil {
		return 0, "", err
	}
	req.Header.Set(wire.HeaderClient, strconv.Itoa(as))
	resp, err := client.Do(req)
	if err != nil {
		return 0, "", err
	}
	body, err := wire.ReadBody(resp)
	if err != nil || resp.StatusCode == http.StatusNotFound {
		return 0, resp.Header.Get(wire.HeaderContext), err
	}
	if resp.StatusCode != http.StatusOK {
		return 0, "", fmt.Errorf("%s: %s", resp.Status, body)
	}
	n, err = strconv.Atoi(strings.TrimSpace(string(body)))
	return n, resp.Header.Get(wire.HeaderContext), err
}
