package httpquorum_test

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/internal/dev/testkit/logtest"
	"github.com/distkit/distkit/quorum"
	"github.com/distkit/distkit/ring"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// An operator follows the procedure in docs/quorum.md: one join or wipe at a time, once every node has settled.
// Meanwhile, processes are killed, the network partitions and disks fail.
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
// value, so no later write can hide its loss.
type history struct {
	*fleet
	rnd   *rand.Rand // chooses the steps
	names []string

	mu       sync.Mutex
	changing bool // a node has joined or lost its disk, and has not settled
	written  [historyKeys]int
	acked    [historyKeys][]byte
	promised [historyKeys][]byte // the writes that a read must return: all but those acknowledged during a change
	reads    int
}

func (h *history) run() {
	defer h.stop()
	for _, name := range abc {
		h.seeds = append(h.seeds, "http://"+name+"/gossip")
	}
	for _, name := range abc {
		h.join(name)
	}
	h.settle()
	for i := range testkit.Size(h.t, 3, 6) { // seed 0 first wipes a disk in its third step
		h.injectFaults()
		h.mu.Lock()
		h.changing = true
		h.mu.Unlock()
		if h.rnd.IntN(2) == 0 {
			h.join(fmt.Sprint("n", i))
		} else {
			victim := h.names[h.rnd.IntN(len(h.names))]
			h.machine(victim).process.Load().kill()
			h.provision(victim)
			h.start(victim)
		}
		h.injectFaults()
		h.settle()
	}
	synctest.Sleep(2 * time.Minute)
	h.requireRepaired()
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
		m := h.machine(h.names[h.rnd.IntN(len(h.names))])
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
	unsettled := func(name string) bool { return !h.machine(name).process.Load().handler.Settled() }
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

	ctx, cancel := context.WithTimeout(p.ctx, 5*time.Second)
	defer cancel()
	owners := p.live.Load().AppendOwnersString(nil, keyName(key), 3)
	if _, err := quorum.Write(ctx, p.coordinator, owners, p.client.Write(keyName(key), value)); err != nil {
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.acked[key] = unionOfBits(h.acked[key], value)
	if !h.changing {
		h.promised[key] = h.acked[key]
	}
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

// requireRepaired checks that every acknowledged write is durable on all its owners.
func (h *history) requireRepaired() {
	h.mu.Lock()
	defer h.mu.Unlock()
	require.Greater(h.t, h.reads, testkit.Size(h.t, 100, 300))
	members := h.machine("a").process.Load().live.Load()
	require.Equal(h.t, len(h.names), members.Len())
	written := 0
	for key, want := range h.acked {
		if want != nil {
			written++
		}
		for _, owner := range members.AppendOwnersString(nil, keyName(key), 3) {
			m := h.machine(owner)
			m.mu.Lock()
			value := m.durable[keyName(key)]
			m.mu.Unlock()
			require.True(h.t, hasBits(value, want), "%s has key %d as %x, want at least %x", owner, key, value, want)
		}
	}
	require.Greater(h.t, written, historyKeys*testkit.Size(h.t, 7, 9)/10)
}
