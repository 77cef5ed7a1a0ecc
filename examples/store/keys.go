package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"

	"github.com/distkit/distkit/quorum"
)

const (
	maxKey         = 1 << 10   // keys travel in URLs, and every node keeps its keys in memory
	maxValue       = 512 << 10 // leaves room for a row's header under httpquorum's limit
	requestTimeout = 5 * time.Second
)

// withKey returns a handler that passes the request's key to f, unless it is too long.
func withKey(f func(w http.ResponseWriter, r *http.Request, key string)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		key := r.PathValue("key")
		if len(key) > maxKey {
			http.Error(w, fmt.Sprintf("the key has %d bytes, want at most %d", len(key), maxKey), http.StatusBadRequest)
			return
		}
		f(w, r, key)
	}
}

func (n *node) get(w http.ResponseWriter, r *http.Request, key string) {
	ctx, cancel := context.WithTimeout(r.Context(), requestTimeout)
	defer cancel()
	result, err := quorum.Read(ctx, n.coordinator, n.owners(key), n.client.Read(key, newer))
	if err != nil {
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
		return
	}
	n.observe(result.Value)
	if result.Value == nil || isTombstone(result.Value) {
		http.NotFound(w, r)
		return
	}
	w.Header().Set("Content-Type", "application/octet-stream")
	w.Write(result.Value[headerSize:])
}

func (n *node) put(w http.ResponseWriter, r *http.Request, key string) {
	value, err := io.ReadAll(http.MaxBytesReader(w, r.Body, maxValue))
	if _, ok := errors.AsType[*http.MaxBytesError](err); ok {
		http.Error(w, fmt.Sprintf("the value has more than %d bytes", maxValue), http.StatusRequestEntityTooLarge)
		return
	}
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	n.write(w, r, key, newRow(n.clock.Now(), kindValue, value))
}

func (n *node) delete(w http.ResponseWriter, r *http.Request, key string) {
	n.write(w, r, key, newRow(n.clock.Now(), kindTombstone, nil))
}

// write replicates row. After an error, the write can still take effect.
func (n *node) write(w http.ResponseWriter, r *http.Request, key string, row []byte) {
	ctx, cancel := context.WithTimeout(r.Context(), requestTimeout)
	defer cancel()
	if _, err := quorum.Write(ctx, n.coordinator, n.owners(key), n.client.Write(key, row)); err != nil {
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
		return
	}
	w.WriteHeader(http.StatusNoContent)
}
