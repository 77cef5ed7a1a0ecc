//go:build linux

package drills

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/stretchr/testify/assert"
)

// A write stores a version of a key. Each key gets only two, so that later writes do not hide a loss.
type write struct {
	key     string
	version int // 1 or 2
}

func (w write) value() string { return fmt.Sprint(w.version, " of ", w.key) }

// visibleIn reports whether value comes from w or a later write to its key.
func (w write) visibleIn(value string) bool {
	return value == w.value() || value == write{w.key, 2}.value()
}

// workload writes to a cluster, and checks that reads see the acknowledged writes.
type workload struct {
	cluster *cluster
	changes atomic.Int64 // incremented before and after each change to the cluster, so it is odd during one

	writes, reads atomic.Int64 // successful ones
	wrongReads    atomic.Int64

	mu      sync.Mutex
	visible []write // acknowledged writes that every read must see
	exempt  []write // those in flight during a change, which can be stale until the cluster settles
}

func startWorkload(c *cluster) *workload {
	w := &workload{cluster: c}
	var keys atomic.Int64
	for range 2 {
		repeat(c.t, 50*time.Millisecond, func() {
			key := fmt.Sprint(secret, "-", keys.Add(1))
			w.write(write{key, 1})
			w.write(write{key, 2})
		})
		repeat(c.t, 10*time.Millisecond, w.read)
	}
	return w
}

// url returns a key's URL on a random coordinator, which may not be running.
func (w *workload) url(key string) string {
	return w.cluster.url(nodeNames[rand.N(len(nodeNames))]) + "/keys/" + key
}

func (w *workload) write(next write) {
	before := w.changes.Load()
	if _, err := call(w.cluster.t.Context(), "PUT", fmt.Sprint(w.url(next.key), "?drop=", rand.N(replicas)), next.value()); err != nil {
		return
	}
	w.writes.Add(1)
	w.mu.Lock()
	defer w.mu.Unlock()
	if before%2 == 0 && w.changes.Load() == before {
		w.visible = append(w.visible, next)
	} else {
		w.exempt = append(w.exempt, next)
	}
}

func (w *workload) read() {
	w.mu.Lock()
	visible := w.visible
	w.mu.Unlock()
	if len(visible) == 0 {
		return
	}
	want := visible[rand.N(len(visible))]
	got, err := call(w.cluster.t.Context(), "GET", w.url(want.key), "")
	if err != nil {
		return
	}
	w.reads.Add(1)
	if !want.visibleIn(got) && w.wrongReads.Add(1) == 1 {
		w.cluster.t.Errorf("read %q after %q was acknowledged", got, want.value())
	}
}

// change runs f, which changes the cluster, and exempts the writes that overlap it.
func (w *workload) change(f func()) {
	w.changes.Add(1)
	defer w.changes.Add(1)
	f()
}

// endGracePeriod makes reads check the exempt writes too, and returns all acknowledged writes.
func (w *workload) endGracePeriod() []write {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.visible = append(w.visible, w.exempt...)
	w.exempt = nil
	return slices.Clone(w.visible)
}

// awaitProgress waits for n more successful writes, and as many reads.
func (w *workload) awaitProgress(n int64) {
	writes, reads := w.writes.Load(), w.reads.Load()
	await(w.cluster.t, 0, func(c *assert.CollectT) {
		assert.GreaterOrEqual(c, w.writes.Load()-writes, n, "writes")
		assert.GreaterOrEqual(c, w.reads.Load()-reads, n, "reads")
	})
}
