package compat

import (
	"context"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/distkit/distkit"
	"github.com/distkit/distkit/merkle"
	"github.com/distkit/distkit/quorum"
	"github.com/distkit/distkit/quorum/httpquorum"
	"github.com/distkit/distkit/ring"
)

// indexedReplica is a replica that implements httpquorum.Index.
type indexedReplica struct {
	replica
	mu   sync.Mutex
	keys map[uint64]string
	tree *merkle.Tree
}

func newIndexedReplica(rows map[string]string) *indexedReplica {
	r := &indexedReplica{keys: map[uint64]string{}, tree: must(merkle.NewTree())}
	for key, value := range rows {
		_ = r.Put(context.Background(), key, []byte(value)) // never fails
	}
	return r
}

func (r *indexedReplica) Put(_ context.Context, key string, value []byte) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.values.Store(key, value)
	r.keys[distkit.HashString(key)] = key
	r.tree.PutString(key, value)
	return nil
}

func (r *indexedReplica) Snapshot() *merkle.Tree {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.tree.Snapshot()
}

func (r *indexedReplica) Key(_ context.Context, position uint64) (string, bool, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	key, ok := r.keys[position]
	return key, ok, nil
}

// serve starts the node name in a ring in which every node owns every key.
func (r *indexedReplica) serve(name, dir string) (*httpquorum.Handler, *httptest.Server) {
	live := ring.NewLive(must(ring.New(ring.Nodes(append([]string{"empty"}, replicaNames...)...))))
	h := must(httpquorum.NewHandler(name, r, nil, httpquorum.WithSecret(clusterSecret), httpquorum.WithAntiEntropy(r, live, 4, filepath.Join(dir, name))))
	return h, httptest.NewServer(h)
}

func sourceRows() map[string]string {
	rows := map[string]string{"": "", "a b&c=d/%\x00\xff": "\x00\xff", "large": strings.Repeat("v", 1<<20)}
	for i := range 1000 {
		rows[fmt.Sprint("key", i)] = fmt.Sprint(i)
	}
	return rows
}

// serveSources is like serveReplicas with anti-entropy. The first replica is empty, and therefore marked.
func serveSources() error {
	dir := must(os.MkdirTemp("", "sources"))
	defer os.RemoveAll(dir)
	for i, rows := range []map[string]string{nil, sourceRows(), sourceRows()} {
		_, server := newIndexedReplica(rows).serve(replicaNames[i], dir)
		defer server.Close()
		fmt.Println(server.URL)
	}
	_, err := io.Copy(io.Discard, os.Stdin)
	return err
}

// postStatuses is a transport that records the statuses of POST requests.
type postStatuses struct {
	mu   sync.Mutex
	seen map[int]bool
}

func (p *postStatuses) RoundTrip(r *http.Request) (*http.Response, error) {
	resp, err := http.DefaultTransport.RoundTrip(r)
	if err == nil && r.Method == http.MethodPost {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.seen[resp.StatusCode] = true
	}
	return resp, err
}

func (p *postStatuses) sorted() []int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Sorted(maps.Keys(p.seen))
}

// runRefill refills an empty node from the replicas whose URLs are on stdin, until it can be read or a replica
// has rejected a request, and logs the result.
func runRefill() error {
	dir := must(os.MkdirTemp("", "refill"))
	defer os.RemoveAll(dir)
	store := newIndexedReplica(nil)
	handler, server := store.serve("empty", dir)
	defer server.Close()
	urls := map[string]string{"empty": server.URL}
	for _, name := range replicaNames {
		var url string
		if _, err := fmt.Scanln(&url); err != nil {
			return err
		}
		urls[name] = url
	}
	statuses := &postStatuses{seen: map[int]bool{}}
	client := must(httpquorum.NewClient(func(node string) string { return urls[node] }, httpquorum.WithSecret(clusterSecret),
		httpquorum.WithHTTPClient(&http.Client{Transport: statuses})))

	ctx, cancel := context.WithCancel(context.Background())
	go func() {
		defer cancel()
		readable := false
		for !readable && !slices.ContainsFunc(statuses.sorted(), func(status int) bool { return status != http.StatusOK }) {
			time.Sleep(10 * time.Millisecond)
			_, err := client.Get(ctx, quorum.Target{Node: "empty", Owner: "empty"}, "key0")
			readable = err == nil
		}
		tree := store.Snapshot()
		fmt.Fprintf(os.Stderr, "statuses %v, %d rows, equal %t, readable %t\n", statuses.sorted(), tree.Len(),
			tree.Equal(newIndexedReplica(sourceRows()).Snapshot()), readable)
	}()
	return httpquorum.AntiEntropy(ctx, client, handler, time.Hour)
}
