package compat

import (
	"context"
	"fmt"
	"io"
	"net/http/httptest"
	"os"
	"path/filepath"
	"time"

	"github.com/distkit/distkit/quorum"
	"github.com/distkit/distkit/quorum/httpquorum"
	"github.com/distkit/distkit/ring"
)

func replicaRing() *ring.Live { return ring.NewLive(must(ring.New(ring.Nodes(replicaNames...)))) }

// serveRepairing is like serveReplicas, with nodes that repair each other.
func serveRepairing() error {
	dir := must(os.MkdirTemp("", "repairing"))
	defer os.RemoveAll(dir)
	urls := map[string]string{}
	var handlers []*httpquorum.Handler
	for _, name := range replicaNames {
		store := newIndexedReplica(map[string]string{"first": "1"})
		h := must(httpquorum.NewHandler(name, store, nil, httpquorum.WithSecret(clusterSecret),
			httpquorum.WithAntiEntropy(store, replicaRing(), len(replicaNames), filepath.Join(dir, name))))
		server := httptest.NewServer(h)
		defer server.Close()
		urls[name], handlers = server.URL, append(handlers, h)
		fmt.Println(server.URL)
	}
	client := must(httpquorum.NewClient(func(node string) string { return urls[node] }, httpquorum.WithSecret(clusterSecret)))
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	for _, h := range handlers {
		go httpquorum.AntiEntropy(ctx, client, h, time.Second)
	}
	_, err := io.Copy(io.Discard, os.Stdin)
	return err
}

// runAwait writes to one of the nodes whose URLs are on stdin, waits for repair, and logs the results.
func runAwait() error {
	urls := map[string]string{}
	for _, name := range replicaNames {
		var url string
		if _, err := fmt.Scanln(&url); err != nil {
			return err
		}
		urls[name] = url
	}
	ctx := context.Background()
	client := must(httpquorum.NewClient(func(node string) string { return urls[node] }, httpquorum.WithSecret(clusterSecret)))
	if err := client.Put(ctx, quorum.Target{Node: "a", Owner: "a"}, "key", []byte("value")); err != nil {
		return err
	}
	fmt.Fprintln(os.Stderr, "too few to retire one:", httpquorum.AwaitRepair(ctx, client, replicaRing(), "b") != nil)
	if err := httpquorum.AwaitRepair(ctx, client, replicaRing(), ""); err != nil {
		return err
	}
	for _, name := range replicaNames {
		fmt.Fprintf(os.Stderr, "%s has %q\n", name, must(client.Get(ctx, quorum.Target{Node: name, Owner: name}, "key")))
	}
	return nil
}
