package main

import (
	"context"
	"errors"
	"log"
	"net"
	"net/http"
	"path/filepath"
	"strings"
	"sync/atomic"
	"time"

	"github.com/distkit/distkit/quorum"
	"github.com/distkit/distkit/quorum/gossip"
	"github.com/distkit/distkit/quorum/httpgossip"
	"github.com/distkit/distkit/quorum/httpquorum"
	"github.com/distkit/distkit/ring"
	"github.com/distkit/distkit/vclock/hlc"
)

const replicas, readQuorum, writeQuorum = 3, 2, 2

// node is a member of the cluster. It holds a replica of some keys, and coordinates requests for any key.
type node struct {
	config

	members *gossip.Table
	gossip  *httpgossip.Node
	ring    ring.Live

	disk    *disk
	store   *httpquorum.IndexedStore
	replica *httpquorum.Handler

	clock       *hlc.Clock
	skewLogged  atomic.Int64 // the minute in which clock skew was last logged
	client      *httpquorum.Client
	coordinator *quorum.Coordinator
}

// run serves until ctx is done.
func run(ctx context.Context, c config) error {
	d, err := openDisk(c.dir)
	if err != nil {
		return err
	}
	defer d.db.Close()

	n := &node{config: c, disk: d}
	if err := n.initMembership(); err != nil {
		return err
	}
	if err := n.initCoordinator(); err != nil {
		return err
	}
	if err := n.initReplica(ctx); err != nil {
		return err
	}
	return n.serve(ctx)
}

func (n *node) initMembership() (err error) {
	if n.members, err = gossip.New(n.name); err != nil {
		return err
	}
	n.gossip, err = httpgossip.New(n.members, gossipURL(n.listen), n.seeds, httpgossip.WithSecret(n.secret),
		httpgossip.WithRing(&n.ring), httpgossip.WithStateFile(filepath.Join(n.dir, "members")))
	if err != nil {
		return err
	}
	return n.members.Join(n.name, 1, "")
}

func (n *node) initCoordinator() (err error) {
	if n.clock, err = hlc.New(); err != nil {
		return err
	}
	if n.client, err = httpquorum.NewClient(n.replicaURL, httpquorum.WithSecret(n.secret)); err != nil {
		return err
	}
	n.coordinator, err = quorum.New(replicas, readQuorum, writeQuorum, quorum.WithHealth(n.members.Up))
	return err
}

func (n *node) initReplica(ctx context.Context) (err error) {
	if n.store, err = httpquorum.NewIndexedStore(ctx, n.disk, &n.ring, n.merge); err != nil {
		return err
	}
	n.replica, err = httpquorum.NewHandler(n.name, n.store, nil, httpquorum.WithSecret(n.secret),
		httpquorum.WithAntiEntropy(n.store, &n.ring, replicas, filepath.Join(n.dir, "refilling")))
	return err
}

func (n *node) serve(ctx context.Context) error {
	listener, err := net.Listen("tcp", n.listen)
	if err != nil {
		return err
	}
	server := &http.Server{Handler: n.routes(ctx), ReadHeaderTimeout: 10 * time.Second}
	defer server.Close()
	go server.Serve(listener)

	// Until Start returns, the ring is empty, so requests for keys fail.
	stopGossip, err := n.gossip.Start(ctx)
	if err != nil {
		return err
	}
	defer stopGossip()
	log.Printf("%s is serving on %s", n.name, n.listen)

	// AntiEntropy returns once ctx is done.
	if err := httpquorum.AntiEntropy(ctx, n.client, n.replica, n.interval); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 15*time.Second)
	defer cancel()
	return errors.Join(server.Shutdown(ctx), n.coordinator.Close(ctx))
}

func (n *node) routes(ctx context.Context) http.Handler {
	mux := http.NewServeMux()
	mux.Handle("/gossip", n.gossip)
	mux.Handle("/replica", n.replica)
	mux.Handle("GET /keys/{key}", withKey(n.get))
	mux.Handle("PUT /keys/{key}", withKey(n.put))
	mux.Handle("DELETE /keys/{key}", withKey(n.delete))
	mux.Handle("POST /admin/repair", command(ctx, n.awaitRepair))
	mux.Handle("POST /admin/retire/{member}", command(ctx, n.retire))
	return mux
}

func (n *node) owners(key string) []string {
	return n.ring.Load().AppendOwnersString(nil, key, replicas)
}

func gossipURL(address string) string { return "http://" + address + "/gossip" }

func (n *node) replicaURL(member string) string {
	return strings.TrimSuffix(n.members.State(member).Address, "/gossip") + "/replica"
}
