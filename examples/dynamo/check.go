package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/distkit/distkit/examples/internal/cli"
	"github.com/distkit/distkit/examples/internal/node"
	"github.com/distkit/distkit/examples/internal/wire"
	"github.com/distkit/distkit/vclock"
)

// history records every acknowledged write together with the causal context that its client
// supplied. The checks compare the cluster's replicas against it.
type history struct {
	mu       sync.Mutex
	keys     map[string]*keyHistory
	userKeys map[string]bool // keys modified through the dashboard's API, whose history is incomplete
	deleted  map[string]bool // see addDeleted
	acked    int
	failed   int // failed reads and writes
}

// keyHistory records the writes to one key.
type keyHistory struct {
	writes    []ackedWrite
	uncertain []vclock.Clock // contexts of unacknowledged writes that may have been stored
	live      []vclock.Dot   // acknowledged writes that no client has tried to overwrite
	replaced  vclock.Clock   // covers every write that a client has tried to overwrite

	// See values.go.
	read   map[uint64]vclock.Clock // by value hash, the merged contexts of the clients that read and overwrote it
	unread []writtenValue          // acknowledged values that no client has read and then overwritten
}

type ackedWrite struct {
	dot  vclock.Dot // zero for a delete
	seen vclock.Clock
}

func newHistory() *history {
	return &history{keys: map[string]*keyHistory{}, userKeys: map[string]bool{}, deleted: map[string]bool{}}
}

// addUserKey excludes key from the checks because a user may have modified it.
func (h *history) addUserKey(key string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.userKeys[key] = true
}

// addFailedRead counts a failed read.
func (h *history) addFailedRead() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.failed++
}

// add records a write or delete. uncertain is the number of attempts that were not acknowledged but
// may have been stored.
func (h *history) add(key string, seen vclock.Clock, acked bool, dot vclock.Dot, uncertain int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	k := h.key(key)
	if acked {
		h.acked++
		k.writes = append(k.writes, ackedWrite{dot, seen})
		k.live = append(k.live, dot)
	} else {
		h.failed++
	}
	k.markReplaced(seen)
	for range uncertain {
		k.uncertain = append(k.uncertain, seen)
	}
}

// key returns a key's history, creating it if necessary. The caller must hold mu.
func (h *history) key(key string) *keyHistory {
	k := h.keys[key]
	if k == nil {
		k = &keyHistory{read: map[uint64]vclock.Clock{}}
		h.keys[key] = k
	}
	return k
}

// markReplaced records an attempt to overwrite the writes that seen covers.
func (k *keyHistory) markReplaced(seen vclock.Clock) {
	k.replaced = k.replaced.Merge(seen)
	k.live = slices.DeleteFunc(k.live, func(d vclock.Dot) bool { return d.N == 0 || k.replaced.Contains(d) })
}

// tracksAny reports whether any of the keys has a complete history, meaning that no user has
// modified it.
func (h *history) tracksAny(keys map[string]bool) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	for key := range keys {
		if !h.userKeys[key] {
			return true
		}
	}
	return false
}

// A Violation describes how a key violates an invariant.
type Violation struct {
	Invariant string
	Key       string
	What      string
}

func (v Violation) String() string {
	return fmt.Sprintf("%s violated: key %q: %s", v.Invariant, v.Key, v.What)
}

// check compares every key's replicas with the history and returns the violations of these
// invariants. It skips keys that users have modified.
//
//   - I1: No acknowledged write is lost. Each replica's context covers the write, and the replica
//     holds its exact value unless a client that had read the value overwrote it.
//   - I2: All replicas of a key are identical.
//   - I3: A key has siblings only if their writes were concurrent.
func (h *history) check(all map[string]Replicas) []Violation {
	h.mu.Lock()
	defer h.mu.Unlock()
	var found []Violation
	for key, k := range h.keys {
		if h.userKeys[key] {
			continue
		}
		replicas := all[key]
		if replicas == nil {
			// No node has the key. Either its tombstone was purged or its data was lost.
			replicas = Replicas{"": node.Versions{}}
		}
		for owner, v := range replicas { // Equal compares only dots, so I2 cannot detect this
			for _, dot := range k.corrupted(v) {
				found = append(found, Violation{"I1", key, fmt.Sprintf("value %s on %s is not what the client wrote", wire.VersionName(dot), owner)})
			}
		}
		var first *node.Versions
		for owner, v := range replicas {
			if first == nil {
				first = &v
			} else if !v.Equal(*first) {
				found = append(found, Violation{"I2", key, fmt.Sprintf("replicas differ, for example the one on %s%s", owner, k)})
				break
			}
		}
		if first != nil {
			for i, v := range k.check(key, *first) {
				if i == 0 { // the history of a hot key is long
					v.What += k.String()
				}
				found = append(found, v)
			}
		}
	}
	slices.SortStableFunc(found, func(a, b Violation) int { return strings.Compare(a.Invariant+a.Key, b.Invariant+b.Key) })
	return found
}

// check returns the violations of I1 and I3 in the replica v.
func (k *keyHistory) check(key string, v node.Versions) (found []Violation) {
	for _, dot := range k.dropped() {
		found = append(found, Violation{"I1", key, fmt.Sprintf("value %s was dropped before any client overwrote it", wire.VersionName(dot))})
	}

	alive := map[vclock.Dot]bool{}
	for dot := range v.All() {
		alive[dot] = true
	}
	// A version was overwritten if it is covered by the context of any write.
	var replacedBy, maybeReplacedBy vclock.Clock
	for _, w := range k.writes {
		replacedBy = replacedBy.Merge(w.seen)
	}
	for _, seen := range k.uncertain {
		maybeReplacedBy = maybeReplacedBy.Merge(seen)
	}

	unknown := len(alive) // values that no acknowledged write accounts for
	for _, w := range k.writes {
		if w.dot.N == 0 {
			continue
		}
		if !v.Context().Contains(w.dot) {
			if replacedBy.Contains(w.dot) || maybeReplacedBy.Contains(w.dot) {
				continue // its tombstone or context entry may have been purged
			}
			found = append(found, Violation{"I1", key, fmt.Sprintf("write %s is unknown to the store", wire.VersionName(w.dot))})
			continue
		}
		replaced := replacedBy.Contains(w.dot)
		uncertain := maybeReplacedBy.Contains(w.dot)
		switch {
		case alive[w.dot] && replaced:
			found = append(found, Violation{"I3", key, fmt.Sprintf("value %s was overwritten but reappeared", wire.VersionName(w.dot))})
		case !alive[w.dot] && !replaced && !uncertain:
			found = append(found, Violation{"I1", key, fmt.Sprintf("value %s is gone, although no client that had read it wrote the key", wire.VersionName(w.dot))})
		}
		if alive[w.dot] {
			unknown--
		}
	}
	if unknown > len(k.uncertain) {
		found = append(found, Violation{"I3", key, fmt.Sprintf("%s that no client wrote", cli.Count(unknown-len(k.uncertain), "value"))})
	}
	return found
}

// String formats the writes as a log for the ShiViz visualizer. Deletes and unacknowledged writes
// have no version, so they appear as comments.
func (k *keyHistory) String() string {
	var b strings.Builder
	b.WriteString("; its writes, as https://bestchai.bitbucket.io/shiviz/ reads them:")
	for _, w := range k.writes {
		if w.dot.N == 0 {
			fmt.Fprintf(&b, "\n# a delete having seen %s", w.seen)
			continue
		}
		own, makeErr := vclock.Make(w.dot)
		clock, marshalErr := json.Marshal(w.seen.Merge(own))
		if err := errors.Join(makeErr, marshalErr); err != nil {
			fmt.Fprintf(&b, "\n# %v", err)
			continue
		}
		fmt.Fprintf(&b, "\n%s %s\nput", w.dot.ID, clock)
	}
	for _, seen := range k.uncertain {
		fmt.Fprintf(&b, "\n# a write of unknown outcome having seen %s", seen)
	}
	return b.String()
}
