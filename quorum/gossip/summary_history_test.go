package gossip_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/quorum/gossip"
	"github.com/stretchr/testify/require"
)

// pairedProcess is one process in two clusters with the same history. Only the second cluster uses summaries.
type pairedProcess struct {
	tables      [2]*gossip.Table
	pausedUntil int // a round number
	side        int // which side of a partition the process is on
}

// history applies the same random events to both clusters.
type history struct {
	t          *testing.T
	random     *rand.Rand
	opts       []gossip.Option
	processes  []*pairedProcess
	clients    []*pairedProcess // also in processes
	round      int
	splitUntil int

	exchanges, bySummary int
}

func (h *history) start(name string) {
	p := new(pairedProcess)
	for i := range p.tables {
		p.tables[i] = newTable(h.t, name, h.opts...)
		require.NoError(h.t, p.tables[i].Join(name, 1, ""))
		require.NoError(h.t, p.tables[i].SetAddress(fmt.Sprint(name, ":", h.round)))
	}
	h.processes = append(h.processes, p)
}

// replaceClient stops the oldest client if there are two, and starts one. Clients gossip without joining.
func (h *history) replaceClient() {
	p := new(pairedProcess)
	for i := range p.tables {
		p.tables[i] = newTable(h.t, fmt.Sprint("client-", h.round), h.opts...)
	}
	h.processes = append(h.processes, p)
	h.clients = append(h.clients, p)
	if len(h.clients) > 2 {
		h.processes = slices.DeleteFunc(h.processes, func(q *pairedProcess) bool { return q == h.clients[0] })
		h.clients = h.clients[1:]
	}
}

func (h *history) event() {
	i := h.random.IntN(len(h.processes))
	p := h.processes[i]
	name := p.tables[0].Name()
	until := h.round + []int{5, 25, 140, 256}[h.random.IntN(4)]
	switch kind := h.random.IntN(8); {
	case kind == 0 || len(h.processes) < 4: // join
		h.start(fmt.Sprint("joined-", h.round))
	case kind == 1: // crash
		h.processes = slices.Delete(h.processes, i, i+1)
	case kind == 2: // restart, which also ends a name conflict
		h.processes = slices.DeleteFunc(h.processes, func(q *pairedProcess) bool { return q.tables[0].Name() == name })
		h.start(name)
	case kind == 3: // a second process with the same name
		h.start(name)
	case kind == 4:
		p.pausedUntil = until
	case kind == 5:
		h.splitUntil = until
		for _, q := range h.processes {
			q.side = h.random.IntN(2)
		}
	case kind == 6:
		require.Equal(h.t, p.tables[0].Leave(name), p.tables[1].Leave(name))
	default:
		for _, tab := range p.tables {
			require.NoError(h.t, tab.SetMeta(fmt.Sprint(h.round)))
		}
	}
}

func (h *history) gossip() {
	now := noon.Add(time.Duration(h.round) * h.processes[0].tables[0].Interval())
	for _, p := range h.processes {
		if h.round < p.pausedUntil {
			continue
		}
		for _, tab := range p.tables {
			tab.TickAt(now)
		}
		q := h.processes[h.random.IntN(len(h.processes))]
		if q == p || h.round < q.pausedUntil || h.round < h.splitUntil && p.side != q.side {
			continue
		}
		h.exchanges++
		pushPull(h.t, now, p.tables[0], q.tables[0])
		if exchangeSummaries(h.t, now, p.tables[1], q.tables[1]) {
			h.bySummary++
		} else {
			pushPull(h.t, now, p.tables[1], q.tables[1])
		}
	}
	for _, p := range h.processes {
		want := memberStates(p.tables[0], now)
		got := memberStates(p.tables[1], now)
		require.Equal(h.t, want, got, "round %d, table of %s", h.round, p.tables[0].Name())
	}
}

func memberStates(tab *gossip.Table, now time.Time) map[string]gossip.State {
	states := make(map[string]gossip.State)
	for name := range tab.Members() {
		states[name] = tab.StateAt(now, name)
	}
	return states
}

func TestSummariesMatchFullExchanges(t *testing.T) {
	t.Run("members", func(t *testing.T) { testHistories(t, testkit.Size[uint64](t, 3, 14), 300, false) })
	t.Run("clients", func(t *testing.T) { testHistories(t, testkit.Size[uint64](t, 2, 4), 100, true) })
}

func testHistories(t *testing.T, seeds, exhaustiveSeeds uint64, withClients bool) {
	rounds := testkit.Size(t, 200, 800)
	if *exhaustive {
		seeds, rounds = exhaustiveSeeds, 800
	} else if testkit.Slow() {
		seeds = min(seeds, 4)
	}
	var exchanges, bySummary int
	for seed := range testkit.Seeds(t, seeds) {
		h := &history{t: t, random: rand.New(rand.NewPCG(seed, 1))}
		if seed%2 == 1 {
			h.opts = []gossip.Option{gossip.WithReplaceableMembers(), gossip.WithCluster("east")}
		}
		for i := range 6 {
			h.start(fmt.Sprint("node-", i))
		}
		if seed%3 == 2 {
			h.start("node-0") // the same name, address and incarnation
		}
		for h.round = range rounds {
			if h.random.IntN(70) == 0 {
				h.event()
			}
			if withClients && h.round%90 == 0 {
				h.replaceClient()
			}
			h.gossip()
		}
		exchanges += h.exchanges
		bySummary += h.bySummary
	}
	t.Logf("%d of %d exchanges needed only summaries", bySummary, exchanges)
	require.Greater(t, bySummary, exchanges/5)
}
