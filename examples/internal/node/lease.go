package node

import (
	"sync"
	"time"
)

// lease restricts a node to one repair session at a time, to reduce duplicate transfers. A session
// holds the lease on both nodes.
//
// Only Merkle queries renew a peer's lease, so it can expire during a long transfer and let another
// session start. A wiped node with many keys therefore receives each copy about twice. A stricter
// lease would let periodic repairs starve its refill.
type lease struct {
	mu     sync.Mutex
	holder string
	until  time.Time
}

// leaseTime is how long a peer's lease lasts after its most recent Merkle query.
const leaseTime = 500 * time.Millisecond

// acquire grants or renews the lease for name, for duration d. It returns false if another node
// holds the lease.
func (l *lease) acquire(name string, d time.Duration) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := time.Now()
	if l.holder != "" && l.holder != name && now.Before(l.until) {
		return false
	}
	l.holder = name
	l.until = now.Add(d)
	return true
}

// release frees the lease if name holds it.
func (l *lease) release(name string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.holder == name {
		l.holder = ""
	}
}
