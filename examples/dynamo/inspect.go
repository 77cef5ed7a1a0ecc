package main

// This file serves two dashboard panels. The consistency panel uses quorum/pbs to explain what R
// and W guarantee, and the key inspector uses vclock to show a key's replicas and recent writes.

import (
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/distkit/distkit"
	"github.com/distkit/distkit/examples/internal/node"
	"github.com/distkit/distkit/examples/internal/wire"
	"github.com/distkit/distkit/quorum/pbs"
	"github.com/distkit/distkit/vclock"
)

// guarantee returns a three-line description of what the given N, R and W guarantee.
func guarantee(n, r, w int) string {
	reads := "A read sees the last write, unless only fallbacks have it."
	if r+w <= n {
		reads = fmt.Sprintf("A read immediately after a write is stale %.0f%% of the time.", 100*pbs.StaleProbability(n, r, w, 1))
	}
	writes := "Two writes to a key share a replica, unless one goes to fallbacks."
	if 2*w <= n {
		writes = "Two writes to a key may succeed on disjoint replicas."
	}
	return fmt.Sprintf("%s\n%s\nOwner failures tolerated: %d for reads, %d for writes.", reads, writes, n-r, n-w)
}

// serveGuarantee writes the guarantee for a query such as ?n=3&r=2&w=2.
func (p *dashboard) serveGuarantee(w http.ResponseWriter, r *http.Request) {
	level := map[string]int{}
	for _, name := range []string{"n", "r", "w"} {
		k, err := strconv.Atoi(r.FormValue(name))
		if err != nil || k < 1 || k > 9 || name != "n" && k > level["n"] {
			http.Error(w, fmt.Sprintf("%s is %.100q, want 1 to N, and N at most 9", name, r.FormValue(name)), http.StatusBadRequest)
			return
		}
		level[name] = k
	}
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	fmt.Fprint(w, guarantee(level["n"], level["r"], level["w"]))
}

// serveLevels sets the R and W that the clients use, from a query such as ?r=2&w=2.
func (p *dashboard) serveLevels(w http.ResponseWriter, r *http.Request) {
	reads, readsErr := strconv.Atoi(r.FormValue("r"))
	writes, writesErr := strconv.Atoi(r.FormValue("w"))
	n := p.cluster.settings.N
	if readsErr != nil || writesErr != nil || reads < 1 || writes < 1 || reads > n || writes > n {
		http.Error(w, fmt.Sprintf("r and w are %.100q and %.100q, want 1 to %d", r.FormValue("r"), r.FormValue("w"), n), http.StatusBadRequest)
		return
	}
	p.takeOver()
	p.driver.setLevels(reads, writes)
	w.WriteHeader(http.StatusNoContent)
}

// A replicaView describes one node's replica of a key.
type replicaView struct {
	Node   string        `json:"node"`
	Role   string        `json:"role"` // "owner", or "stands in" for a fallback
	State  string        `json:"state"`
	Values []versionView `json:"values"`
}

type versionView struct {
	Version string `json:"version"`
	Text    string `json:"text"`
}

// A writeView describes one write in the space-time diagram.
type writeView struct {
	Version string   `json:"version"`
	Actor   string   `json:"actor"`
	Seen    []string `json:"seen"` // versions that this write replaced
	Alive   bool     `json:"alive"`
}

const (
	maxShownRunes  = 60 // per value
	maxShownWrites = 24 // per key
)

// serveKey responds with a key's owners and fallbacks, their replicas, and the most recent writes.
func (p *dashboard) serveKey(w http.ResponseWriter, key string) {
	running := map[string]*node.Node{}
	for _, n := range p.cluster.Running() {
		running[n.Name()] = n
	}
	view := struct {
		Key      string        `json:"key"`
		Hash     string        `json:"hash"`
		Replicas []replicaView `json:"replicas"`
		Context  string        `json:"context"`
		Writes   []writeView   `json:"writes"`
	}{Key: key, Hash: fmt.Sprintf("%016x", distkit.HashString(key)), Replicas: []replicaView{}, Writes: []writeView{}}

	var all node.Versions
	hashRing := p.ring()
	for i, name := range hashRing.AppendOwnersHash(nil, distkit.HashString(key), hashRing.Len()) {
		replica := replicaView{Node: name, Role: "owner", State: "down", Values: []versionView{}}
		if i >= p.cluster.settings.N {
			replica.Role = "stands in"
		}
		if n := running[name]; n != nil {
			replica.State = "up"
			v, err := n.Copy(key)
			if err != nil {
				http.Error(w, err.Error(), http.StatusInternalServerError)
				return
			}
			all = all.Merge(v)
			for dot, value := range v.All() {
				replica.Values = append(replica.Values, versionView{wire.VersionName(dot), shorten(value)})
			}
		}
		view.Replicas = append(view.Replicas, replica)
	}
	view.Context = node.WithoutKeyMark(all.Context(), key).String()
	view.Writes = p.driver.history.recentWrites(key, all, maxShownWrites)
	writeJSON(w, view)
}

func shorten(value []byte) string {
	text := strings.ToValidUTF8(strings.ReplaceAll(string(value), "\n", ", "), "\uFFFD")
	if utf8.RuneCountInString(text) > maxShownRunes {
		text = string([]rune(text)[:maxShownRunes]) + "…"
	}
	return text
}

// recentWrites returns up to n of the latest acknowledged writes to key, oldest first. Each write
// lists only the versions that it replaced directly, not their ancestors.
func (h *history) recentWrites(key string, now node.Versions, n int) []writeView {
	h.mu.Lock()
	defer h.mu.Unlock()
	list := []writeView{}
	k := h.keys[key]
	if k == nil {
		return list
	}
	alive := map[vclock.Dot]bool{}
	for dot := range now.All() {
		alive[dot] = true
	}
	writes := k.writes[max(0, len(k.writes)-n):]
	for _, w := range writes {
		if w.dot.N == 0 {
			continue
		}
		view := writeView{Version: wire.VersionName(w.dot), Actor: w.dot.ID, Seen: []string{}, Alive: alive[w.dot]}
		for _, o := range writes {
			direct := o.dot.N > 0 && w.seen.Contains(o.dot)
			for _, between := range writes {
				if direct && between.dot != o.dot && w.seen.Contains(between.dot) && between.seen.Contains(o.dot) {
					direct = false
				}
			}
			if direct {
				view.Seen = append(view.Seen, wire.VersionName(o.dot))
			}
		}
		list = append(list, view)
	}
	return list
}
