package httpquorum_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/distkit/distkit"
	"github.com/distkit/distkit/quorum"
	"github.com/distkit/distkit/quorum/gossip"
	"github.com/distkit/distkit/quorum/httpgossip"
	"github.com/distkit/distkit/quorum/httpquorum"
	"github.com/distkit/distkit/ring"
)

// Three nodes find each other by gossip, and store a value. One then loses its disk, and copies the value back.
func ExampleAntiEntropy() {
	ctx := context.Background()
	secret, err := distkit.ParseSecret("6f1c0e9a3b7d48e2a5c4f08d19b3e672") // a real service reads it from its environment
	if err != nil {
		log.Fatal(err)
	}
	a := startMember(ctx, "a", secret)
	defer a.stop()
	b := startMember(ctx, "b", secret, a.gossipURL)
	c := startMember(ctx, "c", secret, a.gossipURL)
	defer c.stop()

	coordinator, err := quorum.New(3, 2, 2)
	if err != nil {
		log.Fatal(err)
	}
	defer coordinator.Close(ctx)
	owners := c.live.Load().AppendOwnersString(nil, "cart", 3)
	if _, err := quorum.Write(ctx, coordinator, owners, c.client.Write("cart", []byte("0001 milk"))); err != nil {
		log.Fatal(err)
	}

	// In production, replace a disk only while every node's Handler is Settled.
	b.stop()
	b = startMember(ctx, "b", secret, a.gossipURL)
	defer b.stop()

	// Until b has copied the key, it rejects reads instead of reporting the key as absent.
	onlyB := quorum.Target{Node: "b", Owner: "b"}
	value, err := b.client.Get(ctx, onlyB, "cart")
	for errors.As(err, new(*httpquorum.StatusError)) {
		time.Sleep(10 * time.Millisecond)
		value, err = b.client.Get(ctx, onlyB, "cart")
	}
	if err != nil {
		log.Fatal(err)
	}
	fmt.Printf("b has: %s\n", value)
	// Output: b has: 0001 milk
}

// A member is one process of the store.
type member struct {
	gossipURL string
	live      *ring.Live
	client    *httpquorum.Client
	stop      func()
}

// startMember runs a member on an empty disk.
func startMember(ctx context.Context, name string, secret distkit.SecretKey, seeds ...string) *member {
	dir, err := os.MkdirTemp("", name) // a real node uses its data directory
	if err != nil {
		log.Fatal(err)
	}
	mux := http.NewServeMux()
	server := httptest.NewServer(mux)
	m := &member{gossipURL: server.URL + "/gossip", live: new(ring.Live)}

	// Serve the rows.
	store, err := httpquorum.NewIndexedStore(ctx, new(table), m.live, latest)
	if err != nil {
		log.Fatal(err)
	}
	handler, err := httpquorum.NewHandler(name, store, nil, httpquorum.WithSecret(secret),
		httpquorum.WithAntiEntropy(store, m.live, 3, filepath.Join(dir, "carts.refilling")))
	if err != nil {
		log.Fatal(err)
	}
	mux.Handle("/carts", handler)

	// Join the cluster, and keep the ring up to date.
	members, err := gossip.New(name)
	if err != nil {
		log.Fatal(err)
	}
	node, err := httpgossip.New(members, m.gossipURL, seeds, httpgossip.WithSecret(secret),
		httpgossip.WithStateFile(filepath.Join(dir, "members")), httpgossip.WithRing(m.live))
	if err != nil {
		log.Fatal(err)
	}
	if err := members.Join(name, 1, ""); err != nil {
		log.Fatal(err)
	}
	mux.Handle("/gossip", node)
	stopNode, err := node.Start(ctx)
	if err != nil {
		log.Fatal(err)
	}

	// Repair the rows from the other members.
	m.client, err = httpquorum.NewClient(func(peer string) string {
		return strings.TrimSuffix(members.State(peer).Address, "/gossip") + "/carts"
	}, httpquorum.WithSecret(secret))
	if err != nil {
		log.Fatal(err)
	}
	ctx, cancel := context.WithCancel(ctx)
	var repair sync.WaitGroup
	repair.Go(func() {
		if err := httpquorum.AntiEntropy(ctx, m.client, handler, time.Minute); err != nil {
			log.Fatal(err)
		}
	})

	m.stop = func() {
		cancel()
		repair.Wait()
		stopNode()
		server.Close()
		os.RemoveAll(dir)
	}
	return m
}

// latest merges values that start with a fixed-width version, so that the greater one is newer.
func latest(stored, incoming []byte) ([]byte, error) {
	if bytes.Compare(incoming, stored) > 0 {
		return incoming, nil
	}
	return stored, nil
}

// table stands in for a database table. It implements httpquorum.DurableMap.
type table struct{ rows sync.Map }

func (t *table) Get(_ context.Context, key string) ([]byte, error) {
	row, _ := t.rows.Load(key)
	value, _ := row.([]byte)
	return value, nil
}

func (t *table) Set(_ context.Context, key string, value []byte) error {
	if value == nil {
		t.rows.Delete(key)
	} else {
		t.rows.Store(key, value)
	}
	return nil
}

func (t *table) Scan(_ context.Context, f func(key string, value []byte)) error {
	for key, value := range t.rows.Range {
		f(key.(string), value.([]byte))
	}
	return nil
}
