package main

// Contexts alone cannot show that a store dropped a concurrent value. The key's context still covers
// that value, so the next client to write the context back appears to overwrite it on purpose. The
// history therefore also records which values each client had read.

import (
	"slices"

	"github.com/distkit/distkit"
	"github.com/distkit/distkit/examples/internal/client"
	"github.com/distkit/distkit/examples/internal/node"
	"github.com/distkit/distkit/vclock"
)

// A writtenValue identifies an acknowledged write and its content.
type writtenValue struct {
	dot  vclock.Dot
	hash uint64
}

// beginOverwrite records that a client is about to overwrite or delete the values that it found.
// Call it before sending the request, or a concurrent audit would count those values as lost.
func (h *history) beginOverwrite(key string, found client.Response) {
	h.mu.Lock()
	defer h.mu.Unlock()
	k := h.key(key)
	for _, value := range found.Values {
		hash := distkit.Hash(value)
		k.read[hash] = k.read[hash].Merge(found.Context)
	}
	k.unread = slices.DeleteFunc(k.unread, k.wasRead)
	k.markReplaced(found.Context)
}

// addValue records the content of an acknowledged write.
func (h *history) addValue(key string, dot vclock.Dot, value []byte) {
	written := writtenValue{dot, distkit.Hash(value)}
	h.mu.Lock()
	defer h.mu.Unlock()
	if k := h.key(key); !k.wasRead(written) { // another client's read can precede the acknowledgment
		k.unread = append(k.unread, written)
	}
}

// wasRead reports whether a client read v and then tried to overwrite it.
func (k *keyHistory) wasRead(v writtenValue) bool { return k.read[v.hash].Contains(v.dot) }

// dropped returns the writes that the store reported as overwritten, although no client that had
// read their value wrote the key.
func (k *keyHistory) dropped() (dots []vclock.Dot) {
	for _, v := range k.unread {
		if k.replaced.Contains(v.dot) {
			dots = append(dots, v.dot)
		}
	}
	return dots
}

// corrupted returns the writes whose value in the replica v differs from what the client sent.
func (k *keyHistory) corrupted(v node.Versions) (dots []vclock.Dot) {
	for dot, value := range v.All() {
		i := slices.IndexFunc(k.unread, func(w writtenValue) bool { return w.dot == dot })
		if i >= 0 && k.unread[i].hash != distkit.Hash(value) {
			dots = append(dots, dot)
		}
	}
	return dots
}

// countDropped returns the number of dropped values in the keys that no user has modified.
func (h *history) countDropped() (count int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for key, k := range h.keys {
		if !h.userKeys[key] {
			count += len(k.dropped())
		}
	}
	return count
}
