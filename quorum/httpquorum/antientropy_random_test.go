package httpquorum_test

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/internal/dev/testkit/logtest"
	"github.com/distkit/distkit/quorum"
	"github.com/distkit/distkit/quorum/httpquorum"
	"github.com/distkit/distkit/ring"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// An operator follows the procedures in docs/quorum.md and docs/vclock.md: one join, wipe, retirement or purge at
// a time. Meanwhile, processes are killed, the network partitions and disks fail.
func TestRandomHistories(t *testing.T) {
	t.Run("IndexedStore", func(t *testing.T) { testRandomHistories(t, openIndexedStore) })
	t.Run("hand-written", func(t *testing.T) { testRandomHistories(t, openHandWritten) })
}

func testRandomHistories(t *testing.T, openStore func(*testing.T, *pageCache, *ring.Live) indexedStore) {
	for seed := range testkit.Seeds(t, testkit.Size[uint64](t, 1, 8)) {
		log := logtest.Capture(t)
		synctest.Test(t, func(t *testing.T) {
			h := &history{
				fleet: &fleet{t: t, openStore: openStore, dice: &dice{rnd: rand.New(rand.NewPCG(seed, 1))}},
				rnd:   rand.New(rand.NewPCG(seed, 0)),
			}
			h.run()
		})
		require.NotContains(t, log.String(), "panicked")
	}
}

const historyKeys = 100

// A history checks a fleet against the writes that it has acknowledged. Each write adds another bit to a key's
// value, so no later write can hide its loss. Separate keys are created, and deleted one procedure later.
type history struct {
	*fleet
	rnd   *rand.Rand // chooses the steps
	names []string   // the members, except one that is being retired

	created, deleted []string // the keys for which that was acknowledged

	mu       sync.Mutex
	changing bool // a node has joined or lost its disk, and has not settled
	written  [historyKeys]int
	acked    [historyKeys][]byte
	promised [historyKeys][]byte // the writes that a read must return: all but those acknowledged during a change
	reads    int
}

func (h *history) run() {
	defer h.stop()
	h.seedWith(abc)
	for _, name := range abc {
		h.join(name)
	}
	h.settle()
	// Only a join leaves unowned rows, and only a retirement can revive them, so end with these four in order.
	procedures := []func(){h.addNode, h.replaceDisk, h.purge, h.retireNode}
	var steps []func()
	for range testkit.Size(h.t, 0, 5) {
		steps = append(steps, procedures[h.rnd.IntN(len(procedures))])
	}
	for _, step := range append(steps, procedures...) {
		h.deleteAndCreate()
		step()
	}
	h.awaitRepair("", func() {})

	h.mu.Lock()
	defer h.mu.Unlock()
	require.Greater(h.t, h.reads, 100)
	require.NotEmpty(h.t, h.deleted)
	written := slices.DeleteFunc(slices.Clone(h.acked[:]), func(value []byte) bool { return value == nil })
	require.Greater(h.t, len(written), historyKeys*9/10)
}

func (h *history) seedWith(names []string) {
	h.seeds = nil
	for _, name := range names {
		h.seeds = append(h.seeds, "http://"+name+"/gossip")
	}
}

func (h *history) randomName() string           { return h.names[h.rnd.IntN(len(h.names))] }
func (h *history) process(name string) *process { return h.machine(name).process.Load() }

func (h *history) addNode() {
	h.refill(func() { h.join(fmt.Sprint("n", h.rnd.Uint32())) })
}

func (h *history) replaceDisk() {
	h.refill(func() {
		victim := h.randomName()
		h.process(victim).kill()
		h.provision(victim)
		h.start(victim)
	})
}

// refill starts an empty node. It waits only for Settled, after which WithAntiEntropy allows the next one.
func (h *history) refill(startEmpty func()) {
	h.injectFaults()
	h.mu.Lock()
	h.changing = true
	h.mu.Unlock()
	startEmpty()
	h.injectFaults()
	h.settle()
}

func (h *history) retireNode() {
	if len(h.names) == 3 {
		h.addNode()
	}
	h.awaitRepair("", func() {})
	victim := h.randomName()
	h.process(victim).kill()
	h.names = slices.DeleteFunc(h.names, func(name string) bool { return name == victim })
	h.seedWith(h.names)
	h.awaitRepair(victim, h.injectFaults)
	require.NoError(h.t, h.process(h.randomName()).table.Remove(victim))
	h.load(2 * time.Second) // so that a crash cannot lose the removal
	h.awaitRepair("", h.injectFaults)
}

// awaitRepair calls AwaitRepair from a process that is no member, while meanwhile runs. As soon as the call returns,
// every earlier write must be durable on all its owners, and no owner may have a deleted key's value.
func (h *history) awaitRepair(stopped string, meanwhile func()) {
	members, err := ring.New(ring.Nodes(h.names...), ring.WithVirtualNodes(32))
	if stopped != "" {
		members, err = members.Add(ring.Node{ID: stopped})
	}
	require.NoError(h.t, err)
	rowsOf := func(key string) map[string][]byte {
		rows := map[string][]byte{}
		for _, owner := range members.AppendOwnersString(nil, key, 3) {
			rows[owner] = h.machine(owner).durableRow(key)
		}
		delete(rows, stopped)
		return rows
	}
	h.mu.Lock()
	acked := h.acked
	h.mu.Unlock()

	ctx, cancel := context.WithTimeout(h.t.Context(), 10*time.Minute)
	defer cancel()
	operator := &process{machine: new(machine), fleet: h.fleet, ctx: ctx}
	client := operator.newClient()
	h.tasks.Go(func() {
		defer cancel()
		if !assert.NoError(h.t, httpquorum.AwaitRepair(ctx, client, ring.NewLive(members), stopped)) {
			return
		}
		for key, want := range acked {
			for owner, row := range rowsOf(keyName(key)) {
				assert.True(h.t, hasBits(row, want), "%s has key %d as %x, want at least %x", owner, key, row, want)
			}
		}
		for _, key := range h.deleted {
			for owner, row := range rowsOf(key) {
				assert.NotEqual(h.t, liveBits, string(row), "%s has revived %s", owner, key)
			}
		}
	})
	meanwhile()
	for ctx.Err() == nil {
		h.load(time.Second)
	}
	require.False(h.t, h.t.Failed())
}

// The values of the keys that get deleted. Their union is the tombstone.
const liveBits, tombstoneBits = "\x01", "\x03"

func (h *history) deleteAndCreate() {
	p := h.process(h.randomName())
	for _, key := range h.created {
		if h.put(p, key, []byte(tombstoneBits)) == nil {
			h.deleted = append(h.deleted, key)
		}
	}
	h.created = nil
	for range 20 {
		if key := fmt.Sprint("deleted-", h.rnd.Uint64()); h.put(p, key, []byte(liveBits)) == nil {
			h.created = append(h.created, key)
		}
	}
}

// purge follows the five steps, and skips to the last if a node restarts or a removal fails.
func (h *history) purge() {
	h.awaitRepair("", func() {})
	listed := map[*process][]string{}
	for _, name := range h.names {
		p := h.process(name)
		listed[p] = p.keysWhere(func(key string, row []byte) bool { return isDeletable(key) && string(row) == tombstoneBits })
	}
	h.awaitRepair("", func() {
		if h.rnd.IntN(2) == 0 {
			h.injectFaults()
		}
	})
	if h.rnd.IntN(3) == 0 {
		m := h.machine(h.randomName())
		m.failing.Store(true)
		defer m.failing.Store(false)
	}
	remove := func(p *process, keys []string, keep func(row []byte) bool) bool {
		_, sameProcess := listed[p]
		return sameProcess && !slices.ContainsFunc(keys, func(key string) bool { return p.removeUnless(key, keep) != nil })
	}

	for _, name := range h.names {
		p := h.process(name)
		unowned := p.keysWhere(func(key string, _ []byte) bool {
			return !slices.Contains(p.live.Load().AppendOwnersString(nil, key, 3), name)
		})
		if !remove(p, unowned, func([]byte) bool { return false }) {
			return
		}
		h.load(time.Second)
	}
	for _, name := range h.names {
		p := h.process(name)
		p.stopRepair()
		defer p.startRepair()
		if !remove(p, listed[p], func(row []byte) bool { return string(row) != tombstoneBits }) {
			return
		}
		h.load(time.Second)
	}
	for p, keys := range listed {
		for _, key := range keys {
			require.Nil(h.t, p.durableRow(key), "%s has %s after a complete purge", p.name, key)
		}
	}
}

func isDeletable(key string) bool { return strings.HasPrefix(key, "deleted-") }

func (p *process) keysWhere(match func(key string, row []byte) bool) (keys []string) {
	require.NoError(p.fleet.t, p.rows.Scan(p.ctx, func(key string, row []byte) {
		if match(key, row) {
			keys = append(keys, key)
		}
	}))
	return keys
}

func (p *process) removeUnless(key string, keep func(row []byte) bool) error {
	_, err := p.store.Update(p.ctx, key, func(row []byte) ([]byte, error) {
		if keep(row) {
			return row, nil
		}
		return nil, nil
	})
	return err
}

func (h *history) stop() {
	for _, name := range h.names {
		if p := h.machine(name).process.Load(); p != nil {
			p.kill()
		}
	}
	h.tasks.Wait()
	time.Sleep(time.Minute) // for lingering requests
}

func (h *history) join(name string) {
	h.names = append(h.names, name)
	h.provision(name)
	h.start(name)
}

// injectFaults begins up to three overlapping faults under load, and then ends them.
func (h *history) injectFaults() {
	for range 1 + h.rnd.IntN(3) {
		h.load(testkit.Amount(h.rnd, 20*time.Second))
		m := h.machine(h.randomName())
		switch fault, p := h.rnd.IntN(3), m.process.Load(); {
		case fault == 0 && p != nil:
			p.kill()
		case fault == 1:
			m.side.Store(1)
		default:
			m.failing.Store(true)
		}
	}
	h.load(time.Duration(h.rnd.IntN(40)) * time.Second)
	for _, name := range h.names {
		m := h.machine(name)
		m.side.Store(0)
		m.failing.Store(false)
		if m.process.Load() == nil {
			h.start(name)
		}
	}
}

func (h *history) settle() {
	unsettled := func(name string) bool { return !h.process(name).handler.Settled() }
	for start := time.Now(); slices.ContainsFunc(h.names, unsettled); h.load(time.Second) {
		require.Less(h.t, time.Since(start), 3*time.Minute, "a node has not settled")
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.changing, h.promised = false, h.acked
}

// load starts a read and a write on a random node twice per second.
func (h *history) load(d time.Duration) {
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(500 * ms) {
		if p := h.machine(h.names[h.dice.roll(len(h.names))]).process.Load(); p != nil && p.live.Load().Len() >= 3 {
			h.tasks.Go(func() { h.write(p, h.dice.roll(historyKeys)) })
			h.tasks.Go(func() { h.read(p, h.dice.roll(historyKeys)) })
		}
	}
}

func (h *history) write(p *process, key int) {
	h.mu.Lock()
	bit := h.written[key]
	h.written[key]++
	h.mu.Unlock()
	value := make([]byte, bit/8+1)
	value[bit/8] = 1 << (bit % 8)

	if h.put(p, keyName(key), value) != nil {
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.acked[key] = unionOfBits(h.acked[key], value)
	if !h.changing {
		h.promised[key] = h.acked[key]
	}
}

func (h *history) put(p *process, key string, value []byte) error {
	ctx, cancel := context.WithTimeout(p.ctx, 5*time.Second)
	defer cancel()
	_, err := quorum.Write(ctx, p.coordinator, p.live.Load().AppendOwnersString(nil, key, 3), p.client.Write(key, value))
	return err
}

func (h *history) read(p *process, key int) {
	h.mu.Lock()
	want := h.promised[key]
	h.mu.Unlock()

	ctx, cancel := context.WithTimeout(p.ctx, 5*time.Second)
	defer cancel()
	owners := p.live.Load().AppendOwnersString(nil, keyName(key), 3)
	res, err := quorum.Read(ctx, p.coordinator, owners, p.client.Read(keyName(key), unionOfBits))
	if err != nil {
		return
	}
	assert.True(h.t, hasBits(res.Value, want), "%s read key %d from %v as %x, want at least %x", p.name, key, owners, res.Value, want)
	h.mu.Lock()
	defer h.mu.Unlock()
	h.reads++
}

func hasBits(value, want []byte) bool { return bytes.Equal(unionOfBits(value, want), value) }
