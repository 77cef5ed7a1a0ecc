//go:build unix

package main

import (
	"context"
	"fmt"
	"net/url"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/distkit/distkit/examples/internal/enginetest"
	"github.com/distkit/distkit/examples/internal/node"
	"github.com/distkit/distkit/examples/internal/storage"
	"github.com/distkit/distkit/examples/internal/wire"
	"github.com/distkit/distkit/internal/dev/testkit/exectest"
	"github.com/distkit/distkit/ring"
	"github.com/distkit/distkit/vclock"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// Interrupt the addition of node-6 after it has fetched its replicas. Regardless of how the change
// ends, keys deleted afterward must eventually be purged from every disk.
func TestPurgeAfterInterruptedChange(t *testing.T) {
	exectest.SkipSlow(t, "it waits for one-minute leases to expire")
	for _, end := range []string{"canceled", "abandoned", "a node misses the last step"} {
		t.Run(end, func(t *testing.T) {
			d := startFleet(t, 1, "-grace", "10s")
			ctx := t.Context()
			command := func(args ...string) {
				var out strings.Builder
				require.Zero(t, run(ctx, append(args, "-at", d.addr("node-1")), nil, &out, &out), out.String())
			}
			var keys []string
			for i := range 40 {
				keys = append(keys, fmt.Sprint("key-", i))
				_, err := d.traffic.client.Put(ctx, keys[i], vclock.Clock{}, []byte("value"))
				require.NoError(t, err)
			}
			d.names = append(d.names, "node-6")
			require.NoError(t, d.start(ctx, "node-6"))
			var members []ring.Node
			for _, name := range d.names {
				members = append(members, ring.Node{ID: name, Weight: 1, Zone: d.zoneOf(name)})
			}
			after, err := node.NewRing(members)
			require.NoError(t, err)
			encoded, err := after.MarshalBinary()
			require.NoError(t, err)
			move := "/i/move?before=" + wire.FingerprintName(ringAt(t, d, "node-1"))
			fetch := "/i/fetch?" + url.Values{"from": d.names}.Encode()
			for _, step := range []string{move, fetch} {
				for _, name := range d.names {
					require.NoError(t, d.await(ctx, step, func(ctx context.Context) (bool, error) {
						_, err := wire.Post(ctx, d.traffic.peers, name, step, encoded)
						return true, err
					}))
				}
			}
			s, err := d.traffic.client.State(ctx, "node-6")
			require.NoError(t, err)
			require.NotZero(t, s.Keys)
			require.Equal(t, "add node-6", s.Change.String())

			switch end {
			case "canceled":
				command("-cancel")
			case "a node misses the last step":
				process := d.nodes[victim].cmd.Process
				require.NoError(t, process.Signal(syscall.SIGSTOP))
				for _, name := range slices.DeleteFunc(d.running(), func(name string) bool { return name == victim }) {
					require.NoError(t, d.await(ctx, "the stopped node to be marked down", func(ctx context.Context) (bool, error) {
						s, err := d.traffic.client.State(ctx, name)
						return !slices.Contains(s.Up, victim), err
					}))
				}
				command("-add", "node-6")
				require.NoError(t, process.Signal(syscall.SIGCONT))
				s, err := d.traffic.client.State(ctx, victim)
				require.NoError(t, err)
				require.NotNil(t, s.Change)
			}
			for _, key := range keys {
				require.NoError(t, d.await(ctx, "the delete to succeed", func(ctx context.Context) (bool, error) {
					_, _, err := d.traffic.client.Delete(ctx, key, vclock.Clock{})
					return true, err
				}))
			}
			assert.Eventually(t, func() bool {
				return !slices.ContainsFunc(d.names, func(name string) bool {
					return slices.ContainsFunc(keys, func(key string) bool {
						v, err := node.CopyAt(ctx, d.traffic.peers, name, key)
						return err != nil || !v.Equal(node.Versions{})
					})
				})
			}, 3*time.Minute, time.Second)
			require.NoError(t, d.close())
			for _, name := range d.names {
				engine, err := openEngine(filepath.Join(d.nodeDir(name), "data"), storage.FsyncOff)
				require.NoError(t, err)
				for key := range enginetest.All(t, engine) {
					t.Errorf("deleted key %s is still stored on %s", key, name)
				}
				require.NoError(t, engine.Close(storage.Graceful))
			}
		})
	}
}
