package main

// This file reports the cluster's state to the dashboard as JSON.

import (
	"encoding/json"
	"fmt"
	"math"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/distkit/distkit"
	"github.com/distkit/distkit/examples/internal/node"
	"github.com/distkit/distkit/examples/internal/wire"
	"github.com/distkit/distkit/merkle"
	"github.com/distkit/distkit/ring"
)

// dashboardState is the payload of one server-sent event, typically 3 to 6 kB.
type dashboardState struct {
	Step        step        `json:"step"`
	Caption     string      `json:"caption"` // Step as a single line
	Writes      auditResult `json:"writes"`
	Ops         float64     `json:"ops"`     // successful operations per second
	Failing     float64     `json:"failing"` // failed operations per second
	Total       uint64      `json:"total"`   // total successful operations
	Get         [2]float64  `json:"get"`     // p50 and p99 latency over the last 250 ms, in ms
	Put         [2]float64  `json:"put"`
	N           int         `json:"n"`
	R           int         `json:"r"`
	W           int         `json:"w"`
	Partitioned bool        `json:"cut"`
	Nodes       []nodeState `json:"nodes"`
	Hot         []hotKey    `json:"hot"`
	Clients     [3]uint64   `json:"clients"` // estimate, then lower and upper bounds at one standard error
	Denied      []hotKey    `json:"denied"`  // clients with the most rejected requests
	Ranges      string      `json:"ranges"`  // see rangeStatus
	Keys        []keyMarker `json:"keys"`    // a sample of recent requests
	Ring        string      `json:"ring"`    // fingerprint; the dashboard redraws the ring when it changes
}

type nodeState struct {
	Name     string  `json:"name"`
	Zone     string  `json:"zone"`
	State    string  `json:"state"`
	Share    float64 `json:"share"` // fraction of all keys that the node replicates
	Keys     int     `json:"keys"`
	Hints    int     `json:"hints"`
	Failed   uint64  `json:"failed"` // number of failed repairs
	Segments int     `json:"segments"`
	Cached   float64 `json:"cached"`  // block cache hit rate
	Skipped  float64 `json:"skipped"` // fraction of unnecessary segment reads avoided by Bloom filters
	Isolated bool    `json:"away"`    // cannot reach the largest side of the partition

	// The denominators of Cached and Skipped, which distinguish 0% from no data.
	BlockReads     uint64 `json:"blockReads"`
	AvoidableReads uint64 `json:"avoidableReads"`
}

type hotKey struct {
	Key   string `json:"key"`
	Count uint64 `json:"count"`
	Error uint64 `json:"error"`
}

// A keyMarker gives the ring position and owners of a recently requested key.
type keyMarker struct {
	At     float64  `json:"at"`
	Owners []string `json:"owners"`
	Write  bool     `json:"write"`
}

const (
	eventInterval = 250 * time.Millisecond
	auditInterval = 2 * time.Second
)

func (p *dashboard) serveEvents(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Content-Type", "text/event-stream")
	w.Header().Set("Cache-Control", "no-store")
	tick := time.NewTicker(eventInterval)
	defer tick.Stop()
	last := p.state()
	lastTime := time.Now()
	for {
		state := p.state()
		now := time.Now()
		if seconds := now.Sub(lastTime).Seconds(); seconds > eventInterval.Seconds()/10 {
			state.Ops = float64(state.Total-last.Total) / seconds
			state.Failing = float64(state.Writes.Failed-last.Writes.Failed) / seconds
			last = state
			lastTime = now
		}

		data, err := json.Marshal(state)
		if err != nil {
			return
		}
		if _, err := fmt.Fprintf(w, "data: %s\n\n", data); err != nil {
			return
		}
		if err := http.NewResponseController(w).Flush(); err != nil {
			return
		}
		select {
		case <-r.Context().Done():
			return
		case <-p.closing:
			return
		case <-tick.C:
		}
	}
}

func (p *dashboard) serveState(w http.ResponseWriter, _ *http.Request) { writeJSON(w, p.state()) }

func writeJSON(w http.ResponseWriter, v any) {
	w.Header().Set("Content-Type", "application/json")
	json.NewEncoder(w).Encode(v)
}

func (p *dashboard) state() dashboardState {
	p.mu.Lock()
	if time.Since(p.audited) > auditInterval {
		p.lastAudit = p.driver.history.audit(p.cluster)
		p.audited = time.Now()
	}
	s := dashboardState{Step: p.step, Writes: p.lastAudit, N: p.cluster.settings.N}
	p.mu.Unlock()

	s.Caption = strings.TrimPrefix(s.Step.Title+". "+s.Step.Watch, ". ")
	s.Total = p.driver.total.Load()
	s.Writes.Acked, s.Writes.Failed = p.driver.history.counts()
	s.R, s.W = p.driver.levels()
	recent := p.driver.recent.get()
	s.Get, s.Put = recent.quantiles()

	running := map[string]*node.Node{}
	for _, n := range p.cluster.Running() {
		running[n.Name()] = n
	}
	hashRing := p.ring()
	s.Ring = wire.FingerprintName(hashRing)
	for _, request := range recent.sample {
		h := distkit.HashString(request.key)
		s.Keys = append(s.Keys, keyMarker{float64(h) / math.MaxUint64, hashRing.AppendOwnersHash(nil, h, s.N), request.write})
	}

	denied := map[string]uint64{}
	side := p.cluster.largestSide()
	for _, m := range p.cluster.Members() {
		state := nodeState{Name: m.ID, Zone: m.Zone, State: "down", Share: hashRing.Share(m.ID, s.N)}
		if n := running[m.ID]; n != nil {
			e := n.Engine().Stats()
			state.State = "up"
			state.Hints = n.Hints()
			state.Segments = e.Segments
			state.Keys = n.Tree().Len()
			state.Failed = n.Repairs().Failed
			state.BlockReads = e.CacheHits + e.DiskReads
			state.AvoidableReads = e.Skipped + e.FalseReads
			state.Cached = ratio(e.CacheHits, state.BlockReads)
			state.Skipped = ratio(e.Skipped, state.AvoidableReads)
			for _, client := range n.Denied() {
				denied[client.Key] += client.Count
			}
		}
		state.Isolated = !slices.Contains(side, m.ID)
		s.Partitioned = s.Partitioned || state.Isolated
		s.Nodes = append(s.Nodes, state)
	}
	s.Denied = topDenied(denied, 4)
	s.setUsage(running)
	s.Ranges = rangeStatus(hashRing, s.N, running)
	return s
}

// ring returns the cluster's ring, even if no node is running.
func (p *dashboard) ring() *ring.Ring {
	r := p.cluster.Ring()
	if r == nil {
		r, _ = node.NewRing(p.cluster.Members()) // cannot fail, since the nodes started with these members
	}
	return r
}

// setUsage fills in the hot keys and the client estimate from an arbitrary running node.
func (s *dashboardState) setUsage(running map[string]*node.Node) {
	for _, n := range running {
		hot, clients, err := n.Usage()
		if err != nil {
			return
		}
		for item := range hot.Items() {
			if len(s.Hot) == 8 {
				break
			}
			s.Hot = append(s.Hot, hotKey(item))
		}
		low, high := clients.Bounds(1)
		s.Clients = [3]uint64{clients.Estimate(), low, high}
		return
	}
}

// topDenied returns the n clients with the most rejected requests.
func topDenied(denied map[string]uint64, n int) []hotKey {
	var list []hotKey
	for client, count := range denied {
		list = append(list, hotKey{Key: client, Count: count})
	}
	slices.SortFunc(list, func(a, b hotKey) int { return int(b.Count) - int(a.Count) })
	return list[:min(n, len(list))]
}

// rangeStatus divides the ring into 64 equal ranges and returns one character for each: '=' if all
// replicas match, '~' if some differ, or '?' if an owner is down and the rest match. It only
// compares Merkle tree summaries, which takes microseconds.
func rangeStatus(r *ring.Ring, n int, running map[string]*node.Node) string {
	trees := map[string]*merkle.Tree{}
	for name, n := range running {
		trees[name] = n.Tree()
	}
	cells := [64]byte{}
	for i := range cells {
		cells[i] = '='
	}
	var owners []string
	for _, at := range arcs(r) {
		owners = r.AppendOwnersHash(owners[:0], at.End, n)
		cell := &cells[at.End>>58] // the top six bits select one of the 64 ranges
		var first *merkle.Summary
		for _, owner := range owners {
			tree := trees[owner]
			if tree == nil {
				if *cell == '=' {
					*cell = '?'
				}
				continue
			}
			sum := tree.Summary(merkle.Range(at))
			if first != nil && sum != *first {
				*cell = '~'
			}
			first = &sum
		}
	}
	return string(cells[:])
}

func ratio(part, of uint64) float64 {
	if of == 0 {
		return 0
	}
	return float64(part) / float64(of)
}

// serveRing responds with the ring's token ranges. Each has an owner, a zone and an end position,
// given as a fraction of the ring.
func (p *dashboard) serveRing(w http.ResponseWriter, _ *http.Request) {
	type arc struct {
		End  float64 `json:"end"`
		Node string  `json:"node"`
		Zone string  `json:"zone"`
	}
	list := []arc{}
	for token, node := range p.ring().Tokens() {
		list = append(list, arc{math.Round(float64(token)/math.MaxUint64*1e6) / 1e6, node.ID, node.Zone})
	}
	writeJSON(w, list)
}
