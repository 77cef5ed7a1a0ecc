package pipeline

import (
	"context"
	"sync"
	"sync/atomic"
	"time"
)

// Topology tells which node of a store has which key.
type Topology struct {
	// Find returns the address of the node that has the key.
	Find func(ctx context.Context, key string) (address string, err error)
	// Reload loads the map of slots of a cluster, whose first Find has to wait for that map too. It is
	// nil if the client has no such map.
	Reload func(ctx context.Context) error
}

// locator finds the node that has a key, if the client knows it.
type locator struct {
	Topology
	ready atomic.Bool // set once the client has the map of slots, so that Find returns at once

	mu      sync.Mutex
	loading *loading // nil if nobody waits for the map
}

// loading is an attempt to load the map of slots. All callers that need it wait for the same one.
type loading struct {
	done chan struct{}
	err  error
}

const (
	askAnother  = 50 * time.Millisecond  // time after which another node is asked for the map of slots
	reloadEvery = 500 * time.Millisecond // time between two loads of the map while a node fails
)

func newLocator(t *Topology) *locator {
	l := new(locator)
	if t != nil {
		l.Topology = *t
	}
	l.ready.Store(l.Reload == nil)
	return l
}

// node returns the address of the node that has the key, or "" if it is still unknown.
func (l *locator) node(key string) string {
	if l.Find == nil || !l.ready.Load() {
		return ""
	}
	address, err := l.Find(context.Background(), key)
	if err != nil {
		return ""
	}
	return address
}

// load makes the client of a cluster load the map of slots, which it would otherwise do with its
// first command. It gives up after limit. It calls report with the result, once for all callers that
// wait.
func (l *locator) load(key string, limit time.Duration, report func(error)) *loading {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.loading != nil {
		return l.loading
	}
	attempt := &loading{done: make(chan struct{})}
	l.loading = attempt
	go func() {
		attempt.err = hedge(limit, func(ctx context.Context) error {
			_, err := l.Find(ctx, key)
			if err == nil {
				l.ready.Store(true)
			}
			return err
		})
		report(attempt.err)

		l.mu.Lock()
		defer l.mu.Unlock()
		l.loading = nil
		close(attempt.done)
	}()
	return attempt
}

// hedge returns the first result of load, which loads the map of slots, or an error after limit. The
// client asks the nodes one after the other, in random order. If one hangs, that takes as long as a
// command may take, so hedge soon calls load again.
func hedge(limit time.Duration, load func(context.Context) error) error {
	late := time.NewTimer(limit)
	defer late.Stop()
	again := time.NewTicker(askAnother)
	defer again.Stop()
	answers := make(chan error, limit/askAnother+2)
	for {
		go func() {
			// A map that comes too late for these callers is there for the next ones.
			ctx, cancel := context.WithTimeout(context.Background(), connectTrips*limit)
			defer cancel()
			answers <- load(ctx)
		}()
		select {
		case err := <-answers:
			return err
		case <-late.C:
			return noAnswer(limit)
		case <-again.C:
		}
	}
}
