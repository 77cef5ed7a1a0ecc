package upgrade

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/distkit/distkit/internal/dev/testkit/repo"
	"github.com/distkit/distkit/internal/release"
	"github.com/distkit/distkit/quorum"
	"github.com/distkit/distkit/quorum/httpquorum"
	"github.com/distkit/distkit/ring"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// buildReplicas compiles testdata/replica with a hand-written index for the release, and an IndexedStore for the current code.
func buildReplicas(t *testing.T) programs {
	source := filepath.Join(repo.Root(t), "internal/dev/compat/upgrade/testdata/replica")
	compile := func(tree, storeFile string) string {
		program := filepath.Join(t.TempDir(), "replica.exe")
		repo.Go(t, tree, "build", "-trimpath", "-o", program, filepath.Join(source, "main.go"), filepath.Join(source, storeFile))
		return program
	}
	return programs{old: compile(latestRelease(t), "hand_written.go"), new: compile(repo.Root(t), "indexed.go")}
}

// A replica is a running testdata/replica.
type replica struct {
	url   string
	input io.Writer
	stop  func() // also checks that it has logged nothing
}

func startReplica(t *testing.T, program string, args ...string) *replica {
	cmd := exec.Command(program, args...)
	var log strings.Builder
	cmd.Stderr = &log
	input, err := cmd.StdinPipe()
	require.NoError(t, err)
	output, err := cmd.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, cmd.Start())
	r := &replica{input: input, stop: sync.OnceFunc(func() {
		input.Close()
		assert.NoError(t, cmd.Wait())
		assert.Empty(t, log.String(), args)
	})}
	t.Cleanup(r.stop)
	_, err = fmt.Fscanln(output, &r.url)
	require.NoError(t, err)
	return r
}

// serve sends the member list, which the replica waits for.
func (r *replica) serve(t *testing.T, urls map[string]string) {
	require.NoError(t, json.NewEncoder(r.input).Encode(urls))
}

// Node a starts empty, and must refill from b and settle. Each must then repair the other, and neither may log.
func TestAntiEntropy(t *testing.T) {
	for direction, pair := range buildReplicas(t).pairs() {
		t.Run(direction, func(t *testing.T) {
			t.Parallel() // settling takes 30 seconds
			dir := t.TempDir()
			a := startReplica(t, pair[0], "-name=a", "-marker", filepath.Join(dir, "a"), "-empty")
			b := startReplica(t, pair[1], "-name=b", "-marker", filepath.Join(dir, "b"))
			urls := map[string]string{"a": a.url, "b": b.url}
			a.serve(t, urls)
			b.serve(t, urls)

			client, err := httpquorum.NewClient(func(node string) string { return urls[node] }, httpquorum.WithoutAuthentication())
			require.NoError(t, err)
			_, _ = client.Get(t.Context(), quorum.Target{Node: "a", Owner: "a"}, "first") // waits for a to start
			require.FileExists(t, filepath.Join(dir, "a"))

			// copies writes 300 keys to one node, and waits for the other to have them.
			copies := func(from, to, value string) {
				for i := range 300 {
					require.NoError(t, client.Put(t.Context(), quorum.Target{Node: from, Owner: from}, fmt.Sprint(i), []byte(value)))
				}
				require.EventuallyWithT(t, func(c *assert.CollectT) {
					for i := range 300 {
						got, err := client.Get(t.Context(), quorum.Target{Node: to, Owner: to}, fmt.Sprint(i))
						require.NoError(c, err)
						require.Equal(c, value, string(got))
					}
				}, time.Minute, 200*time.Millisecond)
			}
			copies("b", "a", "1")
			require.EventuallyWithT(t, func(c *assert.CollectT) { assert.NoFileExists(c, filepath.Join(dir, "a")) }, 2*time.Minute, time.Second)
			copies("a", "b", "2")
			copies("b", "a", "3")
		})
	}
}

// A member that does not know the lag request must block AwaitRepair until it is upgraded, and not fail it.
// When this test stops compiling, the latest release knows that request, so delete it and its case in TestHTTPQuorumAwait.
func TestAwaitRepairDuringUpgrade(t *testing.T) {
	const _ = release.UpgradeAllDistkitModulesTogether34
	p, dir := buildReplicas(t), t.TempDir()
	t.Parallel() // it mostly waits
	a := startReplica(t, p.new, "-name=a", "-marker", filepath.Join(dir, "a"))
	b := startReplica(t, p.old, "-name=b", "-marker", filepath.Join(dir, "b"))
	urls := map[string]string{"a": a.url, "b": b.url}
	a.serve(t, urls)
	b.serve(t, urls)
	client, err := httpquorum.NewClient(func(node string) string { return urls[node] }, httpquorum.WithoutAuthentication())
	require.NoError(t, err)
	members, err := ring.New(ring.Nodes("a", "b"))
	require.NoError(t, err)
	await := func(timeout time.Duration) error {
		ctx, cancel := context.WithTimeout(t.Context(), timeout)
		defer cancel()
		return httpquorum.AwaitRepair(ctx, client, ring.NewLive(members), "")
	}
	require.NoError(t, client.Put(t.Context(), quorum.Target{Node: "a", Owner: "a"}, "key", []byte("value")))

	spanning := make(chan error, 1)
	go func() { spanning <- await(5 * time.Minute) }()
	err = await(42 * time.Second) // long enough for a cluster without that member
	require.ErrorIs(t, err, context.DeadlineExceeded)
	require.Regexp(t, "asking b: .* runs an older release", err)
	require.Empty(t, spanning)

	b.stop()
	startReplica(t, p.new, "-name=b", "-marker", filepath.Join(dir, "b"), "-listen", strings.TrimPrefix(b.url, "http://")).serve(t, urls)
	require.NoError(t, <-spanning)
	value, err := client.Get(t.Context(), quorum.Target{Node: "b", Owner: "b"}, "key")
	require.NoError(t, err)
	require.Equal(t, "value", string(value))
}
