package lru

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/distkit/distkit/lru/internal/inflight"
)

// batchLoad is one call of the Store for several keys. It is canceled when no caller
// needs any of the values.
type batchLoad[K comparable, V any] struct {
	b       *Backed[K, V]
	loads   []*storeLoad[K, V]
	needed  atomic.Int64
	ctx     context.Context
	cancel  context.CancelFunc
	ended   func() // called when the Store has returned or timed out; may be nil
	trusted bool   // the Store runs on the goroutine that calls start

	// GetMany waits once for all loads that it has started.
	most      int                // the number of keys of GetMany
	led       []ledInBatch[K, V] // room for the next ones
	unsettled atomic.Int64       // those without a result
	settled   chan struct{}      // closed when there are none
}

func (b *Backed[K, V]) newBatch(ctx context.Context) *batchLoad[K, V] {
	l := &batchLoad[K, V]{b: b, settled: make(chan struct{})}
	l.unsettled.Add(1) // until start
	l.ctx, l.cancel = context.WithCancel(context.WithoutCancel(ctx))
	l.needed.Add(1) // until start: a write may make the first load needless before the next is added
	return l
}

// add adds a load. Its stripe is locked.
func (l *batchLoad[K, V]) add(load *storeLoad[K, V]) {
	if len(l.loads) == 0 {
		l.b.tasks.Add() // until start, so that Close waits
	}
	l.needed.Add(1)
	if load.call.Leader == nil {
		load.call.Cancel = l.leave
	}
	l.loads = append(l.loads, load)
}

func (l *batchLoad[K, V]) leave() {
	if l.needed.Add(-1) == 0 {
		l.cancel()
	}
}

// start calls the Store.
func (l *batchLoad[K, V]) start() {
	l.leave()
	l.settle()
	if len(l.loads) == 0 {
		return
	}
	b, begun := l.b, l.b.freshness.clock.Now()
	t := inflight.Task[[]fetched[V]]{Name: "LoadAll", Limit: b.config.LoadTimeout, Trusted: l.trusted}
	t.Run = func(ctx context.Context) []fetched[V] { return l.fetch(ctx, begun) }
	if len(l.loads) == 1 {
		t.Name = "Load"
	}
	t.End = func(o inflight.Outcome[[]fetched[V]]) {
		l.cancel()
		err := failure(&o, ErrLoadPanic)
		if err != nil {
			o.Result = make([]fetched[V], len(l.loads))
		}
		b.countLoad(time.Duration(b.freshness.clock.Now()-begun), o.Err, o.Result[0].err)
		if l.ended != nil {
			l.ended()
		}
		for i := range o.Result {
			if err != nil {
				o.Result[i].err = err
			}
		}
		b.endLoads(l.loads, o.Result, o.Panic)
	}
	running := inflight.Start(l.ctx, &b.tasks, t)
	b.tasks.Done() // of add
	for _, load := range l.loads {
		load.task = running
	}
	running.Run()
}

func (l *batchLoad[K, V]) fetch(ctx context.Context, begun int64) []fetched[V] {
	b := l.b
	if len(l.loads) == 1 {
		out := make([]fetched[V], 1)
		b.fetch(ctx, l.loads[0].key, &out[0])
		b.describe(l.loads[0].key, &out[0], time.Duration(b.freshness.clock.Now()-begun))
		return out
	}
	keys := make([]K, len(l.loads))
	for i, load := range l.loads {
		keys[i] = load.key
	}
	var values map[K]V
	err := error(errAborted)
	if !b.aborted.Load() {
		values, err = b.batches.LoadAll(ctx, keys)
	}
	took := time.Duration(b.freshness.clock.Now() - begun)
	out := make([]fetched[V], len(l.loads))
	for i, load := range l.loads {
		value, ok := values[load.key]
		if out[i] = (fetched[V]{value: value, err: err}); err == nil && !ok {
			out[i].err = ErrNotFound
		}
		b.describe(load.key, &out[i], took)
	}
	return out
}

// ledInBatch is a load of GetMany, which waits for the whole batch.
type ledInBatch[K comparable, V any] struct {
	storeLoad[K, V]
	batch *batchLoad[K, V]
	room  inflight.Call[K, result[V]] // for call
}

// Cancel and Wake are for [inflight.Leader].
func (l *ledInBatch[K, V]) Cancel() { l.batch.leave() }
func (l *ledInBatch[K, V]) Wake()   { l.batch.settle() }

// maxLedRoom limits the memory that is allocated at once, and kept until all of it is unused.
const maxLedRoom = 64

// lead adds a load. Its stripe is locked.
func (l *batchLoad[K, V]) lead(s *stripe[K, V], h uint64, key K, now int64) *storeLoad[K, V] {
	if len(l.led) == 0 {
		l.led = make([]ledInBatch[K, V], min(l.most-len(l.loads), maxLedRoom))
	}
	load := &l.led[0]
	l.led = l.led[1:]
	load.b, load.stripe, load.hash, load.key, load.call, load.batch = l.b, s, h, key, &load.room, l
	load.call.Begun, load.call.Leader = now, load
	s.inflight.Lead(key, load.call)
	l.unsettled.Add(1)
	l.add(&load.storeLoad)
	return &load.storeLoad
}

// settle counts a load that has a result.
func (l *batchLoad[K, V]) settle() {
	if l.unsettled.Add(-1) == 0 {
		close(l.settled)
	}
}
