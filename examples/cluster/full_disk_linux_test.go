package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/distkit/distkit/examples/internal/wire"
	"github.com/distkit/distkit/vclock"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
)

func init() {
	if os.Getenv(processEnv) != "" {
		signal.Ignore(syscall.SIGXFSZ) // make writes past the file size limit return an error
	}
}

// Simulate a full disk with a file size limit. The node must reject writes while the others store
// hints for it, and must recover without a restart once the limit is lifted.
func TestFullDisk(t *testing.T) {
	d := startFleet(t, 10)
	require.NoError(t, d.traffic.load(t.Context()).err)
	require.NoError(t, d.await(t.Context(), "replicas to converge", d.converged))
	d.mu.Lock()
	process := d.nodes[victim].cmd.Process.Pid
	d.mu.Unlock()
	limit := func(bytes uint64) {
		require.NoError(t, unix.Prlimit(process, unix.RLIMIT_FSIZE, &unix.Rlimit{Cur: bytes, Max: unix.RLIM_INFINITY}, nil))
	}
	file, err := os.Stat(filepath.Join(d.nodeDir(victim), "data", "keys.db"))
	require.NoError(t, err)
	limit(uint64(file.Size()))

	client := *d.traffic.client
	client.CanReach = func(name string) bool { return name == victim }
	client.SinglePass = true
	keys := 0
	put := func() error {
		keys++
		_, err := client.Put(t.Context(), fmt.Sprint("large-", keys), vclock.Clock{}, bytes.Repeat([]byte("v"), 10_000))
		return err
	}
	require.NoError(t, d.await(t.Context(), "a write to be rejected", func(context.Context) (bool, error) {
		statusErr, rejected := errors.AsType[wire.StatusError](put())
		return rejected && statusErr.Code == http.StatusServiceUnavailable &&
			statusErr.Text == "this node's disk is not writable, try another node or retry later", nil
	}))
	require.NoError(t, d.await(t.Context(), "a hint to be stored", func(ctx context.Context) (bool, error) {
		writing, cancel := context.WithTimeout(ctx, 500*time.Millisecond)
		defer cancel()
		assert.NoError(t, d.traffic.run(writing).err, "the other nodes should accept writes")
		hintCount, err := d.hints(ctx)
		return hintCount > 0, err
	}))
	_, err = d.traffic.client.Get(t.Context(), keyName(0, 0), vclock.Clock{})
	assert.NoError(t, err)

	limit(unix.RLIM_INFINITY)
	require.NoError(t, d.await(t.Context(), "replicas to converge", d.converged))
	_, err = d.traffic.check(t.Context())
	require.NoError(t, err)
	for range 10 {
		assert.NoError(t, put())
	}
	assert.Contains(t, readLog(t, d.fleet, victim), "accepts writes again")
}
