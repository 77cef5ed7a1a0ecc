package gateway

import (
	"fmt"
	"maps"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
)

// A balancer chooses the backend for each request.
type balancer interface {
	// alive sets the backends that are up, in the order of the flags. It is called before the
	// first acquire, and never concurrently.
	alive(backends []*backend)
	// acquire returns a backend, or nil if none is up. The caller calls release once, after
	// the request.
	acquire(r *http.Request) (b *backend, release func())
}

var balancers = map[string]func(trust []netip.Prefix) balancer{
	"roundrobin": func([]netip.Prefix) balancer { return &roundRobin{} },
	"weighted":   func([]netip.Prefix) balancer { return &weighted{} },
	"least":      func([]netip.Prefix) balancer { return &least{} },
	"iphash":     func(trust []netip.Prefix) balancer { return newIPHash(trust) },
	"bounded":    func([]netip.Prefix) balancer { return &bounded{} },
}

func balancerNames() []string { return slices.Sorted(maps.Keys(balancers)) }

func newBalancer(name string, trust []netip.Prefix) (balancer, error) {
	newOne, ok := balancers[name]
	if !ok {
		return nil, fmt.Errorf("-balance is %q, want %s", name, strings.Join(balancerNames(), ", "))
	}
	return newOne(trust), nil
}

// nothing is the release function of balancers that do not count requests.
func nothing() {}

// roundRobin uses the backends in turn.
type roundRobin struct {
	live atomic.Pointer[[]*backend]
	next atomic.Uint64
}

func (x *roundRobin) alive(backends []*backend) { x.live.Store(&backends) }

func (x *roundRobin) acquire(*http.Request) (*backend, func()) {
	live := *x.live.Load()
	if len(live) == 0 {
		return nil, nothing
	}
	return live[(x.next.Add(1)-1)%uint64(len(live))], nothing
}

// weighted gives each backend a number of turns that is proportional to its weight, and
// spreads them evenly. This is nginx's smooth weighted round-robin: in each round every
// backend gains its weight, and the one with the most has its turn and pays the sum of all
// weights.
type weighted struct {
	mu   sync.Mutex
	live []*backend
}

// alive resets the counters. They must add up to 0, which they would not do without those
// of a backend that went down.
func (x *weighted) alive(backends []*backend) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.live = backends
	for _, b := range backends {
		b.current = 0
	}
}

func (x *weighted) acquire(*http.Request) (best *backend, release func()) {
	x.mu.Lock()
	defer x.mu.Unlock()
	total := 0
	for _, b := range x.live {
		total += b.weight
		b.current += b.weight
		if best == nil || b.current > best.current {
			best = b
		}
	}
	if best != nil {
		best.current -= total
	}
	return best, nothing
}

// least chooses the backend with the fewest current requests for its weight. Among equals it
// takes them in turn, so that the first one does not get all requests of an idle gateway.
type least struct {
	mu   sync.Mutex
	live []*backend
	next int // index in live at which the next search begins
}

func (x *least) alive(backends []*backend) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.live = backends
	x.next = 0
}

func (x *least) acquire(*http.Request) (best *backend, release func()) {
	x.mu.Lock()
	defer x.mu.Unlock()
	at := 0
	for i := range x.live {
		j := (x.next + i) % len(x.live)
		b := x.live[j]
		// This compares busy/weight of both backends without a division.
		if best == nil || b.busy.Load()*int64(best.weight) < best.busy.Load()*int64(b.weight) {
			best = b
			at = j
		}
	}
	if best == nil {
		return nil, nothing
	}
	x.next = at + 1
	best.busy.Add(1)
	return best, func() { best.busy.Add(-1) }
}
