package upgrade

import (
	"encoding/json"
	"fmt"
	"io"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/distkit/distkit/internal/dev/testkit/repo"
	"github.com/distkit/distkit/quorum"
	"github.com/distkit/distkit/quorum/httpquorum"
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

// Node a starts empty, and must refill from b and settle. Each must then repair the other, and neither may log.
func TestAntiEntropy(t *testing.T) {
	for direction, pair := range buildReplicas(t).pairs() {
		t.Run(direction, func(t *testing.T) {
			t.Parallel() // settling takes 30 seconds
			dir, urls := t.TempDir(), map[string]string{}
			var inputs []io.WriteCloser
			for i, name := range []string{"a", "b"} {
				cmd := exec.Command(pair[i], "-name", name, "-marker", filepath.Join(dir, name), fmt.Sprint("-empty=", name == "a"))
				var log strings.Builder
				cmd.Stderr = &log
				input, err := cmd.StdinPipe()
				require.NoError(t, err)
				output, err := cmd.StdoutPipe()
				require.NoError(t, err)
				require.NoError(t, cmd.Start())
				defer func() {
					input.Close()
					assert.NoError(t, cmd.Wait())
					assert.Empty(t, log.String(), name)
				}()
				var url string
				_, err = fmt.Fscanln(output, &url)
				require.NoError(t, err)
				urls[name], inputs = url, append(inputs, input)
			}
			for _, input := range inputs {
				require.NoError(t, json.NewEncoder(input).Encode(urls))
			}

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
