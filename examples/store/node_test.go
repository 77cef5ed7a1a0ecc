package main

import (
	"fmt"
	"net/http"
	"os"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/distkit/distkit/quorum"
	"github.com/distkit/distkit/vclock/hlc"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestRequests(t *testing.T) {
	t.Parallel()
	nodes := startCluster(t, 3)
	a, b, c := nodes[0], nodes[1], nodes[2]

	longestKey, largestValue := strings.Repeat("%FF", maxKey), strings.Repeat("v", maxValue)
	for key, value := range map[string]string{"color": "blue", "empty": "", "a%2Fb": "\x00", longestKey: largestValue} {
		path := "/keys/" + key
		a.expect("GET", path, "", http.StatusNotFound)
		a.expect("PUT", path, value, http.StatusNoContent)
		require.Equal(t, value, b.expect("GET", path, "", http.StatusOK))
		a.expect("DELETE", path, "", http.StatusNoContent)
		c.expect("GET", path, "", http.StatusNotFound)
	}
	a.expect("PUT", "/keys/"+longestKey+"k", "", http.StatusBadRequest)
	a.expect("PUT", "/keys/color", largestValue+"v", http.StatusRequestEntityTooLarge)
	assert.Contains(t, a.expect("POST", "/admin/retire/unknown", "", http.StatusInternalServerError), "not in the ring")

	if runtime.GOOS != "windows" { // which has no SIGTERM
		require.NoError(t, c.cmd.Process.Signal(syscall.SIGTERM))
		require.NoError(t, c.cmd.Wait())
	}
	assert.Contains(t, a.expect("POST", "/admin/retire/"+c.name, "", http.StatusInternalServerError), "at least N members")
}

// A write must replace a row from a node whose clock is ahead, within the maximum drift.
func TestClockSkew(t *testing.T) {
	t.Parallel()
	nodes := startCluster(t, 3)
	row := newRow(hlc.TimestampOf(time.Now().Add(450*time.Millisecond), 0), kindValue, []byte("earlier"))
	for _, p := range nodes {
		require.NoError(t, p.replicaClient().Put(t.Context(), quorum.Target{Node: p.name, Owner: p.name}, "color", row))
	}
	nodes[0].expect("PUT", "/keys/color", "later", http.StatusNoContent)
	assert.Equal(t, "later", nodes[1].expect("GET", "/keys/color", "", http.StatusOK))
}

// A node is killed under load, and later all three are. No acknowledged write may be lost.
func TestKilled(t *testing.T) {
	t.Parallel()
	nodes := startCluster(t, 3)
	w := startWriters(t, nodes)
	w.await(50)
	nodes[2].kill()
	w.await(50)
	checkReads(nodes[0], w.acknowledged())

	nodes[2].start()
	checkReads(nodes[2], w.acknowledged())
	w.await(50)
	for _, p := range nodes {
		p.kill()
	}
	w.stop()
	checkDisks(t, nodes, w.acknowledged(), writeQuorum)

	for _, p := range nodes {
		p.start()
	}
	checkReads(nodes[1], w.acknowledged())
}

func TestRetire(t *testing.T) {
	if os.Getenv("DISTKIT_SLOW_TESTS") != "1" {
		t.Skip("it takes two minutes: set DISTKIT_SLOW_TESTS=1")
	}
	t.Parallel()
	nodes := startCluster(t, 4)
	remaining, retired := nodes[:3], nodes[3]
	nodes[0].expect("POST", "/admin/repair", "", http.StatusOK)
	w := startWriters(t, nodes)
	w.await(200)
	retired.kill()
	w.await(50)
	w.stop()

	nodes[0].expect("POST", "/admin/retire/"+retired.name, "", http.StatusOK)
	checkReads(nodes[1], w.acknowledged())
	for _, p := range remaining {
		p.kill()
	}
	checkDisks(t, remaining, w.acknowledged(), replicas)
}

// writers write new keys through every node, including those that are down.
type writers struct {
	t    *testing.T
	stop func()

	mu   sync.Mutex
	keys []string // acknowledged
}

func valueOf(key string) string { return "value of " + key }

func startWriters(t *testing.T, nodes []*process) *writers {
	var stopped atomic.Bool
	var running sync.WaitGroup
	w := &writers{t: t, stop: func() {
		stopped.Store(true)
		running.Wait()
	}}
	t.Cleanup(w.stop)
	for _, p := range nodes {
		running.Go(func() {
			for i := 0; !stopped.Load(); i++ {
				w.write(p, fmt.Sprint(p.name, "-", i))
				time.Sleep(20 * time.Millisecond) // keeps the writes from outrunning the checks
			}
		})
	}
	return w
}

func (w *writers) write(p *process, key string) {
	if status, _, _ := p.call("PUT", "/keys/"+key, valueOf(key)); status == http.StatusNoContent {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.keys = append(w.keys, key)
	}
}

func (w *writers) acknowledged() []string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Clone(w.keys)
}

// await waits until n more writes are acknowledged.
func (w *writers) await(n int) {
	want := len(w.acknowledged()) + n
	eventually(w.t, func(t *assert.CollectT) { assert.GreaterOrEqual(t, len(w.acknowledged()), want) })
}

func checkReads(p *process, keys []string) {
	for _, key := range keys {
		require.Equal(p.t, valueOf(key), p.expect("GET", "/keys/"+key, "", http.StatusOK))
	}
}

// checkDisks checks that at least want of the stopped nodes hold each key.
func checkDisks(t *testing.T, nodes []*process, keys []string, want int) {
	copies := map[string]int{}
	for _, p := range nodes {
		d, err := openDisk(p.dir)
		require.NoError(t, err)
		require.NoError(t, d.Scan(t.Context(), func(key string, row []byte) {
			assert.Equal(t, valueOf(key), string(row[headerSize:]))
			copies[key]++
		}))
		require.NoError(t, d.db.Close())
	}
	for _, key := range keys {
		require.GreaterOrEqual(t, copies[key], want, "copies of %s", key)
	}
}
