package httplimit

import (
	"fmt"
	"maps"
	"strings"
	"sync"
	"time"
)

// idleDivisor divides maxStall to give the time after which an unused host is forgotten.
const idleDivisor = 10

// batchHosts holds a batch client's state for each host that it has used recently.
type batchHosts struct {
	maxStall time.Duration

	mu      sync.Mutex
	byName  map[string]*batchHost
	sweptAt time.Time // when idle hosts were last removed
}

// batchHost is the state that a batch client's calls to one host share.
type batchHost struct {
	budget   blockingBudget
	progress *hostProgress

	// These fields are guarded by batchHosts.mu.
	calls  int       // calls in flight, including those that are waiting to retry
	usedAt time.Time // when a call last ended
}

// acquire begins a call to the named host, or returns an error if the host is dead. A call that fails
// here does not count as a use, so a dead host is eventually forgotten and tried again.
func (hs *batchHosts) acquire(name string) (*batchHost, error) {
	hs.mu.Lock()
	defer hs.mu.Unlock()
	now := time.Now()
	hs.sweep(now)

	h := hs.byName[name]
	if h == nil || hs.isIdle(h, now) {
		h = hs.add(name, now)
	}
	if h.progress.isDead() {
		return nil, fmt.Errorf("httplimit: request not sent, because the host has accepted none for over %v", hs.maxStall)
	}
	h.calls++
	return h, nil
}

// release ends a call to h.
func (hs *batchHosts) release(h *batchHost) {
	hs.mu.Lock()
	defer hs.mu.Unlock()
	h.calls--
	h.usedAt = time.Now()
	h.budget.earn()
}

// add stores fresh state for the named host. The caller must hold hs.mu.
func (hs *batchHosts) add(name string, now time.Time) *batchHost {
	if hs.byName == nil {
		hs.byName = map[string]*batchHost{}
	}
	h := &batchHost{budget: newBlockingBudget(), progress: newHostProgress(hs.maxStall, now)}
	hs.byName[strings.Clone(name)] = h // the caller may reuse the memory of its URL
	return h
}

// sweep removes the idle hosts, at most once per maxStall. The caller must hold hs.mu.
func (hs *batchHosts) sweep(now time.Time) {
	if now.Sub(hs.sweptAt) <= hs.maxStall {
		return
	}
	maps.DeleteFunc(hs.byName, func(_ string, h *batchHost) bool { return hs.isIdle(h, now) })
	hs.sweptAt = now
}

// isIdle reports whether h's state is obsolete. Otherwise, a pause in the job would count as a stall.
func (hs *batchHosts) isIdle(h *batchHost, now time.Time) bool {
	return h.calls == 0 && now.Sub(h.usedAt) > hs.maxStall/idleDivisor
}
