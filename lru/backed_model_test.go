package lru_test

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/lru"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// history records the writes to each key so that reads can be validated. Every Set must write a
// unique value.
type history struct {
	t      testing.TB
	mu     sync.Mutex
	clock  int // logical clock, incremented on every event
	writes map[int][]*writeRecord
	saved  map[int]int // per key, the start time of the newest write that the Store has received
	stats  lru.Stats   // the last result seen by checkCounters
}

// writeRecord is a write along with the logical times at which it was called and returned. A write
// that failed or has not returned may take effect at any later time.
type writeRecord struct {
	value            int // -1 for a Delete
	call, returnedAt int
}

const unknown = math.MaxInt

func (h *history) now() int {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.clock++
	return h.clock
}

func (h *history) begin(key, value int) *writeRecord {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.clock++
	w := &writeRecord{value, h.clock, unknown}
	h.writes[key] = append(h.writes[key], w)
	return w
}

func (h *history) end(w *writeRecord, err error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.clock++
	if err == nil {
		w.returnedAt = h.clock
	}
}

// find returns the write that set key to value, or nil if there is none.
func (h *history) find(key, value int) *writeRecord {
	for _, w := range h.writes[key] {
		if w.value == value {
			return w
		}
	}
	return nil
}

// check fails the test if value was never written, or had already been overwritten when the read
// started at time call. Deletes all record the value -1, so a read of a missing key is valid if it
// could have observed any of them.
func (h *history) check(what string, key, value, call int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	known := false
	for _, w := range h.writes[key] {
		if w.value != value {
			continue
		}
		known = true
		old := false
		for _, next := range h.writes[key] {
			old = old || next.call > w.returnedAt && next.returnedAt < call
		}
		if !old {
			return
		}
	}
	assert.True(h.t, known, "%s for key %d: %d was never written", what, key, value)
	assert.False(h.t, known, "%s for key %d: %d was overwritten before the read started", what, key, value)
}

// recordSave records that the Store received value. It fails the test if the Store has already
// received a strictly later write, meaning one that started after the write of value returned.
func (h *history) recordSave(key, value int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if value < 0 {
		return // deletes are indistinguishable
	}
	w := h.find(key, value)
	require.NotNil(h.t, w)
	assert.GreaterOrEqual(h.t, w.returnedAt, h.saved[key], "key %d: the Store received %d out of order", key, value)
	h.saved[key] = max(h.saved[key], w.call)
}

// checkCounters fails the test if a lookup counter has decreased since the last call.
func (h *history) checkCounters(c *lru.Backed[int, int]) {
	h.mu.Lock()
	defer h.mu.Unlock()
	s := c.Stats()
	assert.GreaterOrEqual(h.t, s.Hits, h.stats.Hits, "Hits decreased")
	assert.GreaterOrEqual(h.t, s.Misses, h.stats.Misses, "Misses decreased")
	h.stats = s
}

// flakyStore is a Store with random delays and failures. A failed write may still take effect.
type flakyStore struct {
	*fakeStore
	*history
	failureRate float64
	stallRate   float64 // fraction of calls that take effect but respond too late
}

func newFlakyStore(t testing.TB, h *history, failureRate float64, values map[int]int) *flakyStore {
	f := &flakyStore{fakeStore: newFakeStore(t, values), history: h, failureRate: failureRate}
	f.beforeCall = func(ctx context.Context, op string, key int) error {
		if rand.IntN(2) == 0 {
			select {
			case <-time.After(time.Duration(rand.IntN(20)) * time.Millisecond):
			case <-ctx.Done():
				return ctx.Err()
			}
		}
		if rand.Float64() < f.failureRate {
			return errDown
		}
		return nil
	}
	f.afterWrite = func(string, int) error {
		if rand.Float64() < f.failureRate {
			return errDown
		}
		return nil
	}
	return f
}

// stallTime is long enough for a timed-out write to be retried before the first call returns.
const stallTime = 2 * time.Second

// stall sometimes delays a response, ignoring cancellation.
func (f *flakyStore) stall() {
	if rand.Float64() < f.stallRate {
		time.Sleep(stallTime)
	}
}

func (f *flakyStore) Load(ctx context.Context, key int) (int, error) {
	defer f.stall()
	v, err := f.fakeStore.Load(ctx, key)
	if rand.IntN(2) == 0 {
		time.Sleep(time.Duration(rand.IntN(20)) * time.Millisecond) // delay the response
	}
	return v, err
}

func (f *flakyStore) Save(ctx context.Context, key, value int) error {
	defer f.stall()
	f.recordSave(key, value)
	return f.fakeStore.Save(ctx, key, value)
}

func (f *flakyStore) Delete(ctx context.Context, key int) error {
	defer f.stall()
	return f.fakeStore.Delete(ctx, key)
}

// flakyBatchStore adds the BatchStore methods to flakyStore.
type flakyBatchStore struct{ *flakyStore }

func (f flakyBatchStore) SaveAll(ctx context.Context, m map[int]int) error {
	defer f.stall()
	for key, value := range m {
		f.recordSave(key, value)
	}
	return fakeBatchStore{f.fakeStore}.SaveAll(ctx, m)
}

func (f flakyBatchStore) LoadAll(ctx context.Context, keys []int) (map[int]int, error) {
	return fakeBatchStore{f.fakeStore}.LoadAll(ctx, keys)
}

// scenario is one configuration of a Backed cache and its Store.
type scenario struct {
	b           lru.Backing[int]
	opts        []lru.Option
	batches     bool
	failureRate float64
	stallRate   float64
	keys        int
}

func scenarios() (all []scenario) {
	for _, mode := range []lru.WriteMode{lru.WriteThrough, lru.WriteAround, lru.WriteBehind} {
		for _, batches := range []bool{false, true} {
			timeouts := lru.Backing[int]{Writes: mode, LoadTimeout: 200 * time.Millisecond, SaveTimeout: 200 * time.Millisecond}
			if mode == lru.WriteBehind {
				timeouts.DirtyLimit = 2 * manyKeys
			}
			all = append(all, scenario{b: timeouts, batches: batches, stallRate: 0.1, keys: manyKeys})

			for _, failureRate := range []float64{0, 0.2} {
				plain := lru.Backing[int]{Writes: mode}
				if mode == lru.WriteBehind {
					plain.FlushInterval, plain.DirtyLimit = 30*time.Millisecond, 3
				}
				full := plain
				full.RefreshAhead = 20 * time.Millisecond
				full.EarlyExpiry = 1
				full.NegativeTTL = 10 * time.Millisecond
				all = append(all, scenario{plain, []lru.Option{lru.WithPolicy(lru.LRU)}, batches, failureRate, 0, numKeys},
					scenario{full, []lru.Option{lru.WithTTL(50 * time.Millisecond), lru.WithJitter(0.5)}, batches, failureRate, 0, numKeys})
			}
		}
	}
	return all
}

// Backed must uphold three guarantees even with a slow, failing Store: a read never returns a value
// that was overwritten before the read started, the Store receives each key's values in order, and
// every acknowledged write has been saved once Close returns. In addition, TTLs must be positive
// and counters must never decrease.
func TestBackedConsistency(t *testing.T) {
	seeds := testkit.Size[uint64](t, 1, 6)
	if testkit.Slow() {
		seeds = min(seeds, 2)
	}
	for i, sc := range scenarios() {
		t.Run(fmt.Sprintf("%v/%d", sc.b.Writes, i), func(t *testing.T) {
			for seed := range testkit.Seeds(t, seeds) {
				synctest.Test(t, func(t *testing.T) { sc.run(t, seed) })
			}
		})
	}
}

const (
	numKeys  = 5  // few enough that operations on a key often overlap
	manyKeys = 40 // enough for large batches, and for GetMany to queue its loads
)

func (sc scenario) run(t *testing.T, seed uint64) {
	h := &history{t: t, writes: map[int][]*writeRecord{}, saved: map[int]int{}}
	values := map[int]int{}
	for key := range sc.keys {
		values[key] = 1_000_000 + key
		h.end(h.begin(key, values[key]), nil)
	}
	f := newFlakyStore(t, h, sc.failureRate, values)
	f.stallRate = sc.stallRate
	f.allowOverlap = sc.stallRate > 0
	var s lru.Store[int, int] = f
	if sc.batches {
		s = flakyBatchStore{f}
	}
	c := newBacked(t, 3, s, sc.b, append(sc.opts, lru.WithStats())...)
	var group sync.WaitGroup
	for client := range 6 {
		group.Go(func() {
			p := randomClient{t, rand.New(rand.NewPCG(seed, uint64(client))), c, h, client * 10_000, sc.keys, sc.b.Writes == lru.WriteBehind}
			for range 150 {
				p.step()
				h.checkCounters(c)
			}
		})
	}
	group.Wait()
	for key := range sc.keys {
		if v, ok := c.Peek(key); ok {
			h.check("Peek", key, v, h.now())
		}
	}
	assertClose(t, c)
	time.Sleep(time.Minute) // let stalled calls return
	for key := range sc.keys {
		v, ok := f.get(key)
		if !ok {
			v = -1
		}
		h.check("the Store's value", key, v, h.now())
	}
	assert.Zero(t, c.Stats().Dirty)
}

// randomClient calls random cache methods and validates the results against the history.
type randomClient struct {
	t    *testing.T
	r    *rand.Rand
	c    *lru.Backed[int, int]
	h    *history
	next int
	keys int

	mayUpdate bool
}

func (p *randomClient) step() {
	key := p.r.IntN(p.keys)
	ctx := bg
	if p.r.IntN(4) == 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(bg, time.Duration(p.r.IntN(30))*time.Millisecond)
		defer cancel()
	}
	switch p.r.IntN(12) {
	case 0, 1, 2:
		call := p.h.now()
		v, err := p.c.Get(ctx, key)
		p.checkRead("Get", key, v, err, call)
	case 3:
		keys := []int{key}
		for range p.keys / 2 {
			keys = append(keys, p.r.IntN(p.keys))
		}
		call := p.h.now()
		got, err := p.c.GetMany(ctx, keys)
		for _, key := range keys {
			if v, ok := got[key]; ok {
				p.h.check("GetMany", key, v, call)
			} else if err == nil {
				p.h.check("GetMany", key, -1, call)
			}
		}
	case 4, 5:
		p.next++
		w := p.h.begin(key, p.next)
		p.recordWrite(w, p.c.Set(ctx, key, p.next))
	case 6:
		w := p.h.begin(key, -1)
		p.recordWrite(w, p.c.Delete(ctx, key))
	case 7:
		p.c.Invalidate(key)
	case 8:
		call := p.h.now()
		if v, ok := p.c.Peek(key); ok {
			p.h.check("Peek", key, v, call)
		}
	case 9:
		p.next++
		w := p.h.begin(key, p.next)
		p.recordWrite(w, p.c.SetWithTTL(ctx, key, p.next, time.Duration(p.r.IntN(30)-5)*time.Millisecond))
	case 10:
		if p.mayUpdate {
			p.update(ctx, key)
		}
	default:
		time.Sleep(time.Duration(p.r.IntN(30)) * time.Millisecond)
	}
	if left, ok := p.c.TTL(key); ok {
		assert.Positive(p.t, left, "TTL of key %d", key)
	}
}

func (p *randomClient) update(ctx context.Context, key int) {
	p.next++
	w := p.h.begin(key, p.next)
	_, err := p.c.Update(ctx, key, func(old int, ok bool) (int, lru.Action) {
		if !ok {
			old = -1
		}
		p.h.check("Update", key, old, w.call)
		time.Sleep(time.Duration(p.r.IntN(10)) * time.Millisecond)
		return p.next, lru.Put
	})
	p.recordWrite(w, err)
}

func (p *randomClient) checkRead(what string, key, value int, err error, call int) {
	switch {
	case err == nil:
		p.h.check(what, key, value, call)
	case errors.Is(err, lru.ErrNotFound):
		p.h.check(what, key, -1, call)
	default:
		p.checkError(err)
	}
}

func (p *randomClient) recordWrite(w *writeRecord, err error) {
	p.h.end(w, err)
	if err != nil {
		p.checkError(err)
	}
}

func (p *randomClient) checkError(err error) {
	if !errors.Is(err, errDown) && !errors.Is(err, context.DeadlineExceeded) {
		p.t.Errorf("unexpected: %v", err)
	}
}
