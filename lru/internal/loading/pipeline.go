package loading

import (
	"context"
	"errors"
	"sync/atomic"

	"github.com/distkit/distkit/lru/internal/cache"
	"github.com/distkit/distkit/lru/internal/task"
	"github.com/distkit/distkit/lru/internal/tier"
)

// errRetry ends a call without a result, so that its waiters load the key again. No caller sees it, and it does
// not count as a failed load.
var errRetry = errors.New("lru: load must be retried")

// missPipelined has the store's tier.Pipeliner resolve cache misses.
func (e *engine) missPipelined(ctx context.Context, waiters []waiter) *task.Panic {
	m := &misses{engine: e, waiters: waiters}
	e.store.Pipeliner.ResolveMisses(ctx, m)
	return m.panic.Load()
}

// misses implements tier.Misses.
type misses struct {
	engine  *engine
	waiters []waiter
	panic   atomic.Pointer[task.Panic] // the first one
}

func (m *misses) Len() int      { return len(m.waiters) }
func (m *misses) Key(i int) any { return m.waiters[i].key }

func (m *misses) ResolveOne(ctx context.Context, i int, preferStale bool) (slow bool) {
	w := &m.waiters[i]
	w.hash = m.engine.cache.Hash(w.key)
	if preferStale {
		w.stalePolicy = staleImmediately
	}
	m.keep(m.engine.miss(ctx, w))
	return w.storeSlow
}

func (m *misses) Resolve(ctx context.Context, group []int, preferFresh bool, f tier.LoadFunc) (out tier.Outcome) {
	e := m.engine
	p := &pipeline{engine: e, load: f, indexes: make([]int, 0, len(group)), mayRetry: make([]bool, 0, len(group))}
	l := e.newLoad(p, len(group))
	for _, i := range group {
		w := &m.waiters[i]
		w.hash = e.cache.Hash(w.key)
		e.join(ctx, w, l)
		out.HasStale = out.HasStale || w.hasStale
		if w.load == nil {
			continue
		}
		p.indexes = append(p.indexes, i)
		p.mayRetry = append(p.mayRetry, preferFresh || !w.hasStale)
		if preferFresh {
			w.staleAt = never
		}
	}
	if l != nil { // nil if the cache is closed
		l.start(ctx, "Load", !out.HasStale)
	}

	for _, i := range group {
		w := &m.waiters[i]
		if !e.await(ctx, w) {
			out.Unresolved = append(out.Unresolved, i)
			continue
		}
		m.keep(w.loadPanic(ctx))
		out.Slow = out.Slow || w.storeSlow
	}
	out.Slow = out.Slow || p.skippedRetry.Load()
	return out
}

// keep saves a panic for the caller of GetMany.
func (m *misses) keep(p *task.Panic) {
	if p != nil {
		m.panic.CompareAndSwap(nil, p)
	}
}

// pipeline is the source of a load that Resolve starts. Its slices have an element per call.
type pipeline struct {
	engine       *engine
	load         tier.LoadFunc
	indexes      []int
	mayRetry     []bool
	skippedRetry atomic.Bool // a key fell back to its stale value instead
}

func (p *pipeline) fetch(ctx context.Context, l *load[Key, item]) {
	e := p.engine
	if e.aborted.Load() {
		for i := range l.calls {
			l.calls[i].err = errAborted
		}
		return
	}
	for i, r := range p.load(ctx, p.indexes) {
		c := &l.calls[i]
		c.value.value, c.err = r.Value, r.Err
		if r.Retry && p.mayRetry[i] {
			c.err = errRetry
		} else if r.Retry {
			p.skippedRetry.Store(true)
		}
		took := l.task.Age()
		e.prepareEntry(c, took, cache.Computed(r.TTL-took))
	}
}

func (p *pipeline) commit(l *load[Key, item], failure error) { p.engine.commit(l, failure) }
