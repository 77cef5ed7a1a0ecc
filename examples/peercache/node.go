package main

import (
	"context"
	"io"
	"net"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/distkit/distkit"
	"github.com/distkit/distkit/lru"
)

// origin stands in for the slow server that holds all documents. It counts the loads that reach it.
type origin struct{ loads atomic.Int64 }

// load never blocks. A real loader must honor context cancellation.
func (o *origin) load(_ context.Context, key string) (string, error) {
	o.loads.Add(1)
	return content(key), nil
}

func (o *origin) count() int { return int(o.loads.Load()) }

func content(key string) string { return "The text of " + key + "." }

// node is a cache server. It discovers the other nodes through gossip.
type node struct {
	id      string
	cache   *lru.Concurrent[string, string]
	origin  *origin
	useRing bool // on a miss, try the key's owners before the origin
	url     string
	view    atomic.Pointer[view]
	kill    func() // simulates a crash by closing the server and all its connections
	served  int    // client requests served by this node
}

func newNode(id string, o *origin, useRing bool, secret distkit.SecretKey, seeds []string) (*node, error) {
	// A single LRU shard makes eviction deterministic, so every run prints the same results.
	cache, err := lru.NewConcurrent[string, string](capacity, lru.WithPolicy(lru.LRU), lru.WithShards(1))
	if err != nil {
		return nil, err
	}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	n := &node{id: id, cache: cache, origin: o, useRing: useRing, url: "http://" + listener.Addr().String()}
	mux := http.NewServeMux()
	mux.HandleFunc("GET /docs/{key}", n.serve)
	ctx, cancel := context.WithCancel(context.Background())
	server := &http.Server{Handler: mux, ReadHeaderTimeout: 5 * time.Second, IdleTimeout: 2 * time.Minute}
	n.kill = func() {
		cancel()
		_ = server.Close()
	}
	go func() { _ = server.Serve(listener) }()
	if err := n.join(ctx, mux, secret, seeds); err != nil {
		n.kill()
		return nil, err
	}
	return n, nil
}

func (n *node) serve(w http.ResponseWriter, r *http.Request) {
	text, err := n.cache.GetOrLoad(r.Context(), r.PathValue("key"), n.load)
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadGateway)
		return
	}
	_, _ = io.WriteString(w, text)
}

// load handles a cache miss. It tries the key's owners that precede this node on the ring, and then
// the origin.
func (n *node) load(ctx context.Context, key string) (string, error) {
	if n.useRing {
		v := n.view.Load()
		for _, id := range v.ring.AppendOwnersString(nil, key, copies) {
			if id == n.id {
				break
			}
			if text, err := v.fetch(ctx, id, key); err == nil {
				return text, nil
			}
		}
	}
	return n.origin.load(ctx, key)
}
