package main

// The script deletes some keys while one of their owners is down. That node later restarts with the
// old values, which must not resurrect the keys.

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/distkit/distkit/examples/internal/node"
)

// The number and prefix of the keys that the script deletes.
const (
	numKeysToDelete = 100
	deletePrefix    = "deleted/"
)

// forEachKeyToDelete calls f for each key that the script deletes, dividing the keys among the
// clients.
func (d *driver) forEachKeyToDelete(ctx context.Context, f func(s *session, key string)) Tally {
	return d.run(func(s *session, worker int) {
		s.client.Name = fmt.Sprint("loader-", worker)
		for i := worker; i < numKeysToDelete && ctx.Err() == nil; i += d.clients {
			f(s, fmt.Sprint(deletePrefix, i))
		}
	})
}

func (d *driver) writeKeysToDelete(ctx context.Context) Tally {
	return d.forEachKeyToDelete(ctx, func(s *session, key string) {
		s.request(ctx, Request{Verb: Update, Key: key, Mark: s.client.Name})
	})
}

func (d *driver) deleteKeys(ctx context.Context) Tally {
	return d.forEachKeyToDelete(ctx, func(s *session, key string) {
		ctx := context.WithoutCancel(ctx) // let in-flight requests finish, so that the history has their outcomes
		found, err := s.get(ctx, key)
		if err == nil && s.delete(ctx, key, found) {
			s.history.addDeleted(key)
		}
	})
}

// addDeleted records an acknowledged delete of a key that the script will not write again.
func (h *history) addDeleted(key string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.deleted[key] = true
}

// deletedKeys returns the keys that must remain deleted.
func (h *history) deletedKeys() []string {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.DeleteFunc(slices.Sorted(maps.Keys(h.deleted)), func(key string) bool { return h.userKeys[key] })
}

// checkDeleted returns the violations of I6, which requires that no replica of a deleted key has a
// value.
func (h *history) checkDeleted(all map[string]Replicas) (found []Violation) {
	for _, key := range h.deletedKeys() {
		for owner, v := range all[key] {
			if v.Len() > 0 {
				found = append(found, Violation{"I6", key, "was deleted but reappeared on " + owner})
			}
		}
	}
	return found
}

// auditDeleted returns how many of the deleted keys have been resurrected. All nodes must be
// running. A stale value on one node does not count as long as another node has its tombstone.
func auditDeleted(keys []string, nodes []*node.Node) (resurrected int) {
	for _, key := range keys {
		var all node.Versions
		for _, n := range nodes {
			v, err := n.Copy(key)
			if err != nil {
				return 0 // the node was just stopped
			}
			all = all.Merge(v)
		}
		if all.Len() > 0 {
			resurrected++
		}
	}
	return resurrected
}
