package main

import (
	"context"
	"io"
	"net/http"
	"time"

	"github.com/distkit/distkit/quorum"
)

const (
	maxValue       = 512 << 10 // leaves room for a row's header under httpquorum's limit
	requestTimeout = 5 * time.Second
)

func (n *node) get(w http.ResponseWriter, r *http.Request) {
	ctx, cancel := context.WithTimeout(r.Context(), requestTimeout)
	defer cancel()
	key := r.PathValue("key")
	result, err := quorum.Read(ctx, n.coordinator, n.owners(key), n.client.Read(key, newer))
	switch {
	case err != nil:
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
	case result.Value == nil || isTombstone(result.Value):
		http.NotFound(w, r)
	default:
		w.Header().Set("Content-Type", "application/octet-stream")
		w.Write(result.Value[headerSize:])
	}
}

func (n *node) put(w http.ResponseWriter, r *http.Request) {
	value, err := io.ReadAll(http.MaxBytesReader(w, r.Body, maxValue))
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	n.write(w, r, newRow(n.clock.Now(), kindValue, value))
}

func (n *node) delete(w http.ResponseWriter, r *http.Request) {
	n.write(w, r, newRow(n.clock.Now(), kindTombstone, nil))
}

// write replicates row. After an error, the write can still take effect.
func (n *node) write(w http.ResponseWriter, r *http.Request, row []byte) {
	ctx, cancel := context.WithTimeout(r.Context(), requestTimeout)
	defer cancel()
	key := r.PathValue("key")
	if _, err := quorum.Write(ctx, n.coordinator, n.owners(key), n.client.Write(key, row)); err != nil {
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
		return
	}
	w.WriteHeader(http.StatusNoContent)
}
