package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/distkit/distkit/examples/internal/node"
	"github.com/distkit/distkit/examples/internal/storage"
	"github.com/distkit/distkit/examples/internal/wire"
	"github.com/distkit/distkit/ring"
)

// A Cluster runs nodes in this process, each with its own loopback port and data directory. It can
// crash, restart and partition them.
type Cluster struct {
	settings node.Settings
	platform Platform
	dir      string
	zones    int
	client   *http.Client
	network  network

	mu         sync.RWMutex
	members    []ring.Node           // running or not, in join order
	numCreated int                   // number of nodes ever created
	nodes      map[string]*node.Node // running nodes; the value is nil while a node is starting
	addrs      map[string]string     // each node's last address, kept after it stops
}

// startCluster starts the given number of nodes, spread evenly over the given number of zones.
func startCluster(dir string, nodes, zones int, s node.Settings, p Platform) (*Cluster, error) {
	c := &Cluster{
		dir:      dir,
		zones:    zones,
		platform: p,
		client:   &http.Client{Timeout: 5 * time.Second, Transport: p.Transport},
		nodes:    map[string]*node.Node{},
		addrs:    map[string]string{},
	}
	for range nodes {
		c.members = append(c.members, c.nextNode())
		c.numCreated++
	}
	s.Founders = c.Members()
	c.settings = s
	for _, m := range c.members {
		if err := c.Start(m.ID); err != nil {
			return nil, errors.Join(err, c.Close())
		}
	}
	if err := c.startJoined(); err != nil {
		return nil, errors.Join(err, c.Close())
	}
	return c, nil
}

// nextNode returns the name and zone for the next node to join.
func (c *Cluster) nextNode() ring.Node {
	c.mu.RLock()
	defer c.mu.RUnlock()
	i := c.numCreated
	return ring.Node{ID: fmt.Sprintf("node-%d", i+1), Weight: 1, Zone: fmt.Sprintf("zone-%c", 'a'+i%c.zones)}
}

// nodeNumber returns the number in a node's name, such as 3 for "node-3".
func nodeNumber(name string) int {
	n, _ := strconv.Atoi(strings.TrimPrefix(name, "node-"))
	return n
}

// startJoined starts any nodes that joined during an earlier run in the same directory, since they
// own some of the keys.
func (c *Cluster) startJoined() error {
	r := c.Ring()
	for i := range r.Len() {
		m := r.Node(i)
		if c.checkMember(m.ID) == nil {
			continue
		}
		c.mu.Lock()
		c.members = append(c.members, m)
		c.numCreated = max(c.numCreated, nodeNumber(m.ID))
		c.settings.Founders = slices.Clone(c.members)
		c.mu.Unlock()
		if err := c.Start(m.ID); err != nil {
			return err
		}
	}
	return nil
}

// Members returns all nodes, running or not.
func (c *Cluster) Members() []ring.Node {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return slices.Clone(c.members)
}

// checkMember returns an error if the cluster has no node with the given name. The caller must hold
// mu.
func (c *Cluster) checkMember(name string) error {
	if !slices.ContainsFunc(c.members, func(m ring.Node) bool { return m.ID == name }) {
		return fmt.Errorf("node is %.100q, want one of the %d members", name, len(c.members))
	}
	return nil
}

var (
	errRunning    = errors.New("node is already running")
	errNotRunning = errors.New("node is not running")
)

// reserve marks a stopped node as starting and returns the settings to start it with.
func (c *Cluster) reserve(name string) (node.Settings, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if err := c.checkMember(name); err != nil {
		return node.Settings{}, err
	}
	if _, exists := c.nodes[name]; exists {
		return node.Settings{}, fmt.Errorf("%w: %s", errRunning, name)
	}
	c.nodes[name] = nil
	return c.settings, nil
}

// Start restarts a stopped node from its data directory, reusing its previous port if possible.
func (c *Cluster) Start(name string) error {
	settings, err := c.reserve(name)
	if err != nil {
		return err
	}

	// Start the node without holding mu, because it calls other nodes during startup.
	var n *node.Node
	l, err := c.listen(name)
	if err == nil {
		n, err = node.Start(name, filepath.Join(c.dir, name), settings, c.platform.Platform, l, c.peersOf(name))
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	if err != nil {
		delete(c.nodes, name)
		return err
	}
	c.nodes[name] = n
	return nil
}

// listen opens a node's listener and records its address. It reuses the node's previous port if
// possible.
func (c *Cluster) listen(name string) (l net.Listener, err error) {
	if c.platform.Listen == nil {
		return nil, nil
	}
	err = errors.New("it has no port yet")
	if addr := c.Addr(name); addr != "" {
		l, err = c.platform.Listen(addr)
	}
	if err != nil {
		if l, err = c.platform.Listen("127.0.0.1:0"); err != nil {
			return nil, err
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.addrs[name] = l.Addr().String()
	return l, nil
}

// peersOf returns the named node's connection to its peers, which is subject to simulated
// partitions.
func (c *Cluster) peersOf(name string) wire.Peers {
	return c.network.peersOf(name, wire.HTTPPeers(c.client, c.Addr))
}

// Kill stops a node abruptly, simulating a crash.
func (c *Cluster) Kill(name string) error { return c.stop(name, storage.AsInCrash) }

// stop stops a node, either gracefully or as a simulated crash.
func (c *Cluster) stop(name string, crash bool) error {
	c.mu.Lock()
	n := c.nodes[name]
	err := c.checkMember(name)
	if n != nil {
		delete(c.nodes, name)
	} else if err == nil {
		err = fmt.Errorf("%w: %s", errNotRunning, name)
	}
	c.mu.Unlock()
	if n == nil {
		return err
	}
	return n.Stop(crash)
}

// Partition splits the network so that each node can reach only the nodes in its own group. Any
// unlisted nodes form one additional group.
func (c *Cluster) Partition(groups ...[]string) error {
	c.mu.RLock()
	defer c.mu.RUnlock()
	for _, name := range slices.Concat(groups...) {
		if err := c.checkMember(name); err != nil {
			return err
		}
	}
	c.network.partition(groups...)
	return nil
}

// Isolate disconnects a node from all others. Existing partitions remain in place.
func (c *Cluster) Isolate(name string) error {
	c.mu.RLock()
	defer c.mu.RUnlock()
	err := c.checkMember(name)
	if err == nil {
		c.network.isolate(name)
	}
	return err
}

// largestSide returns the names of the nodes on the side of the partition that has the most running
// nodes. If there is no partition, it returns all names.
func (c *Cluster) largestSide() (largest []string) {
	members := c.Members()
	maxRunning := -1
	for _, m := range members {
		var side []string
		running := 0
		for _, other := range members {
			if c.network.reaches(m.ID, other.ID) {
				side = append(side, other.ID)
				if c.isRunning(other.ID) {
					running++
				}
			}
		}
		if running > maxRunning {
			largest, maxRunning = side, running
		}
	}
	return largest
}

// Heal removes all network partitions.
func (c *Cluster) Heal() { c.network.heal() }

// Wipe deletes a stopped node's data directory.
func (c *Cluster) Wipe(name string) error {
	c.mu.RLock()
	defer c.mu.RUnlock()
	if err := c.checkMember(name); err != nil {
		return err
	}
	if _, exists := c.nodes[name]; exists {
		return fmt.Errorf("%s is running and using its directory", name)
	}
	return c.platform.Remove(filepath.Join(c.dir, name))
}

// Close stops all nodes.
func (c *Cluster) Close() error {
	var err error
	for _, n := range c.Running() {
		c.client.CloseIdleConnections() // server shutdown would otherwise wait for unused connections
		err = errors.Join(err, n.Stop(storage.Graceful))
	}
	c.mu.Lock()
	clear(c.nodes)
	c.mu.Unlock()
	c.client.CloseIdleConnections()
	return err
}

// Addr returns a node's host:port, or "" before its first start.
func (c *Cluster) Addr(name string) string {
	if c.platform.Listen == nil {
		return name
	}
	c.mu.RLock()
	defer c.mu.RUnlock()
	return c.addrs[name]
}

// Running returns the running nodes in join order.
func (c *Cluster) Running() []*node.Node {
	c.mu.RLock()
	defer c.mu.RUnlock()
	var list []*node.Node
	for _, m := range c.members {
		if n := c.nodes[m.ID]; n != nil {
			list = append(list, n)
		}
	}
	return list
}

// Ring returns the first running node's ring, or nil if all nodes are down.
func (c *Cluster) Ring() *ring.Ring {
	if running := c.Running(); len(running) > 0 {
		return running[0].Members().Ring()
	}
	return nil
}

// AwaitAgreement waits until all running nodes have the same ring and have correctly detected which
// nodes they can reach. If that is all of them, it also waits until empty nodes are refilled.
func (c *Cluster) AwaitAgreement(ctx context.Context) error {
	return await(ctx, "the nodes do not agree on which are up", c.agree)
}

// pollInterval is how often await checks its condition.
const pollInterval = 25 * time.Millisecond

// await polls cond until it returns true. If ctx is done first, await returns an error prefixed
// with msg.
func await(ctx context.Context, msg string, cond func() bool) error {
	for !cond() {
		select {
		case <-ctx.Done():
			return fmt.Errorf("%s: %w", msg, context.Cause(ctx))
		case <-time.After(pollInterval):
		}
	}
	return nil
}

func (c *Cluster) agree() bool {
	running := c.Running()
	for _, n := range running {
		if n.Members().Ring().Fingerprint() != running[0].Members().Ring().Fingerprint() {
			return false
		}
		for _, m := range c.Members() {
			up := c.isRunning(m.ID) && c.network.reaches(n.Name(), m.ID)
			if n.Members().Up(m.ID) != up {
				return false
			}
		}
		if s := n.State(); s.Refilling && len(s.Up) == len(c.Members()) {
			return false
		}
	}
	return true
}

func (c *Cluster) isRunning(name string) bool { return c.runningNode(name) != nil }

// runningNode returns the named node, or nil if it is not running.
func (c *Cluster) runningNode(name string) *node.Node {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return c.nodes[name]
}
