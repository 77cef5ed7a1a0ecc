package redislru

import (
	"context"
	"crypto/rand"
	"fmt"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"
)

const (
	pingInterval   = 250 * time.Millisecond // the pause before each ping; recovery can take this plus one timeout
	pingsUntilOpen = 3                      // about two seconds if the node hangs for the default timeout
)

// breaker is the per-node circuit breaker of a Shared with WithStaleIfError. A failed request starts an outage,
// during which a goroutine pings the request's node. After pingsUntilOpen failures, the breaker is open, and reads
// from that node fail without being sent. Writes are always sent. Any successful ping or request ends the outage.
//
// The local cache's backoff cannot do this, because it covers only keys that have a copy, one at a time. Nor can the
// follower's checks, which reach only one node, and whose result does not show whether that node can serve reads.
type breaker struct {
	server  *server
	ping    func(name string) error // server.ping
	maxIdle time.Duration           // how long an outage lasts without reads

	mu      sync.Mutex
	outages map[string]*outage // by the result of server.nodeOf
}

// outage is the state of a node whose latest request failed. It is guarded by breaker.mu.
type outage struct {
	// name and usedAt describe the latest read, or else the failed request. On a Cluster, pings use the latest
	// key, so one bad key cannot keep the breaker open.
	name   string
	usedAt time.Time
	err    error // set while the breaker is open
}

func newBreaker(s *server, maxStaleness time.Duration) *breaker {
	// An outage must outlast a key's backoff, or each retry would wait again. The backoff ends within the
	// staleness bound, and in any case within a minute.
	backoff := min(max(maxStaleness, 2*time.Second), time.Minute)
	return &breaker{server: s, ping: s.ping, maxIdle: s.timeout + backoff + time.Second, outages: map[string]*outage{}}
}

// admit returns an error if a read of the Redis key name must not be sent to node.
func (b *breaker) admit(node, name string) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	o := b.current(node)
	if o == nil {
		return nil
	}
	o.name = name
	o.usedAt = time.Now()
	return o.err
}

// record starts or ends node's outage, given the result of a request for the Redis key name.
func (b *breaker) record(node, name string, err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if err == nil {
		delete(b.outages, node)
	} else if b.current(node) == nil {
		o := &outage{name: name, usedAt: time.Now()}
		b.outages[node] = o
		b.server.spawn(func() { b.watch(node, o) })
	}
}

// current returns node's outage, or nil. An outage lapses without reads, so that an idle Shared stops pinging,
// and a process that was suspended tries Redis again. The caller must hold b.mu.
func (b *breaker) current(node string) *outage {
	if o := b.outages[node]; o != nil && time.Since(o.usedAt) > b.maxIdle {
		delete(b.outages, node)
	}
	return b.outages[node]
}

// watch pings node until o ends or the server stops.
func (b *breaker) watch(node string, o *outage) {
	for pings := 1; sleep(b.server.lifetime, pingInterval, nil); pings++ {
		b.mu.Lock()
		ended := b.current(node) != o
		name := o.name
		b.mu.Unlock()
		if ended {
			return
		}

		err := b.ping(name)
		b.mu.Lock()
		if err == nil {
			delete(b.outages, node)
		} else if pings >= pingsUntilOpen {
			o.err = fmt.Errorf("%w (circuit breaker is open)", err)
		}
		b.mu.Unlock()
	}
}

// nodeOf returns the address of the Cluster master for the Redis key name. It returns "" for other clients, and if
// no working master is known. It does not block.
func (s *server) nodeOf(ctx context.Context, name string) string {
	if client := s.hub.client; client.HasSlots() {
		if master, err := client.Cluster().MasterForKey(ctx, name); err == nil {
			return master.Options().Addr
		}
	}
	return ""
}

// ping returns an error if the node for the Redis key name cannot serve reads. Unlike the PING command, it follows
// a Cluster failover to the key's new master. It ignores errors that affect only this key.
func (s *server) ping(name string) error {
	client := s.hub.client
	return s.call(s.lifetime, func(ctx context.Context) error {
		if client.Cluster() == nil {
			// A proxy or wrapper may hide several nodes. Ping a random key, so that one failed node does not
			// block reads from the others.
			name = s.shared.prefix + rand.Text()
		} else if err := client.LoadSlots(ctx, name); err != nil {
			return err
		}
		pipe := client.Pipeline() // reads use pipelines, which have a separate connection pool
		pipe.PTTL(ctx, name)      // unlike GET, it does not depend on the value's size or type
		_, err := pipe.Exec(ctx)
		if redis.IsPermissionError(err) || redis.HasErrorPrefix(err, "CLUSTERDOWN Hash slot not served") {
			return nil
		}
		return err
	})
}
