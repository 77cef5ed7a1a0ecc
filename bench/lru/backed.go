package lru

import (
	"context"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/distkit/distkit/bench/bar"
	"github.com/distkit/distkit/lru"
	hashicorp "github.com/hashicorp/golang-lru/v2"
	"github.com/maypok86/otter/v2"
)

// instant is a Store that returns twice the key at almost no cost, so that the
// comparisons measure the cache in front of it.
type instant struct {
	loads atomic.Uint64 // number of Load and LoadAll calls
	wait  func()        // runs before Load returns, unless it is nil
}

func (s *instant) Load(_ context.Context, key uint64) (uint64, error) {
	s.loads.Add(1)
	if s.wait != nil {
		s.wait()
	}
	return 2 * key, nil
}

func (s *instant) LoadAll(_ context.Context, keys []uint64) (map[uint64]uint64, error) {
	s.loads.Add(1)
	m := make(map[uint64]uint64, len(keys))
	for _, key := range keys {
		m[key] = 2 * key
	}
	return m, nil
}

func (s *instant) Save(context.Context, uint64, uint64) error            { return nil }
func (s *instant) SaveAll(context.Context, map[uint64]uint64) error      { return nil }
func (s *instant) Delete(context.Context, uint64) error                  { return nil }
func (s *instant) Reload(_ context.Context, k, _ uint64) (uint64, error) { return 2 * k, nil } // required by otter

// reading is a cache that loads missing keys from a store.
type reading struct {
	get     func(key uint64) (uint64, error)
	getMany func(keys []uint64) (map[uint64]uint64, error)
}

// reader creates a reading with room for n entries in front of a store.
type reader struct {
	name string
	make func(n int, s *instant) reading
}

var (
	backed       = backedReader(0)
	trusting     = backedReader(lru.NoTimeout)
	otterLoading = reader{"otter", func(n int, s *instant) reading {
		c := check(otter.New(&otter.Options[uint64, uint64]{MaximumSize: n}))
		all := otter.BulkLoaderFunc[uint64, uint64](s.LoadAll)
		return reading{
			func(key uint64) (uint64, error) { return c.Get(context.Background(), key, s) },
			func(keys []uint64) (map[uint64]uint64, error) { return c.BulkGet(context.Background(), keys, all) },
		}
	}}
)

func backedReader(timeout time.Duration) reader {
	return reader{"distkit", func(n int, s *instant) reading {
		c := check(lru.NewBacked(n, s, lru.Backing[uint64]{LoadTimeout: timeout}))
		return reading{
			func(key uint64) (uint64, error) { return c.Get(context.Background(), key) },
			func(keys []uint64) (map[uint64]uint64, error) { return c.GetMany(context.Background(), keys) },
		}
	}}
}

// backedBars compares lru.Backed with otter, which also loads missing keys, and its
// write-behind mode with a hand-written version. Both alternatives do less than Backed,
// so the limits allow Backed some extra time for these features:
//
// Each entry of Backed records when it was loaded, when it expires and how long the load
// took. Each load has its own goroutine and context, so the caller that started it can
// give up without stopping it for the others. Otter loads in the goroutine of that
// caller, as Backed does with NoTimeout. Set waits for other writes of the same key. Backed saves the writes of a key in
// order, retries failed saves, returns unsaved values from Get, and limits the number of
// unsaved writes.
func backedBars() []bar.Bar {
	against := func(name string, work func(reader) bar.Side, plus time.Duration, allocs float64) bar.Bar {
		return bar.Bar{Name: "Backed/" + name, Ours: work(backed), Peer: work(otterLoading), Limit: 1, Plus: float64(plus), Allocs: allocs}
	}
	byHand := bar.Side{Impl: "hashicorp lru, a map and a goroutine", New: behindByHand}
	return []bar.Bar{
		against("Get hit/n=100k/zipf", loaded, 100*time.Nanosecond, 0),
		against("Get that loads/n=100k/full", missing, 5*time.Microsecond, 4),
		{
			Name: "Backed/Get that loads with NoTimeout/n=100k/full", Limit: 1, Plus: float64(time.Microsecond), Allocs: 2,
			Ours: missing(trusting), Peer: missing(otterLoading),
		},
		against("GetMany/100 keys, half of them load", halfLoaded, 100*time.Microsecond, 60),
		{
			Name: "Backed/GetMany with NoTimeout/100 keys, half of them load", Limit: 1, Allocs: 60,
			Ours: halfLoaded(trusting), Peer: halfLoaded(otterLoading),
		},
		{
			Name: "Backed/Set behind/n=100k/zipf", Limit: 1, Plus: float64(time.Microsecond), Allocs: 0.2,
			Ours: bar.Side{Impl: "distkit", New: func() func(int) uint64 { return behindBacked() }}, Peer: byHand,
		},
		{
			Name: "Backed/Set behind/policy=LRU/n=100k/zipf", Limit: 1, Plus: float64(time.Microsecond), Allocs: 0.2,
			Ours: bar.Side{Impl: "distkit", New: func() func(int) uint64 { return behindBacked(lru.WithPolicy(lru.LRU)) }}, Peer: byHand,
		},
	}
}

// loaded measures Get for cached keys. The cache has room for a quarter more entries.
func loaded(r reader) bar.Side {
	return bar.Side{Impl: r.name, New: func() func(int) uint64 {
		c := r.make(entries+entries/4, &instant{})
		for i := range uint64(entries) {
			check(c.get(id(i)))
		}
		return hits(func(key uint64) (uint64, bool) {
			v, err := c.get(key)
			return v, err == nil
		})
	}}
}

// missing measures Get on a full cache for keys that were never cached.
func missing(r reader) bar.Side {
	return bar.Side{Impl: r.name, New: func() func(int) uint64 {
		c := r.make(entries, &instant{})
		for i := range uint64(entries) {
			check(c.get(id(i)))
		}
		return evictions(func(key uint64) {
			if check(c.get(key)) != 2*key {
				panic("a wrong value was loaded")
			}
		})
	}}
}

const waiters = 1000

// storm lets a thousand goroutines request the same missing key. The load returns only
// after all of them have started.
func storm(c reading, s *instant, key uint64) {
	var begun atomic.Int64
	s.wait = func() {
		for begun.Load() < waiters {
			runtime.Gosched()
		}
	}
	var wg sync.WaitGroup
	for range waiters {
		wg.Go(func() {
			begun.Add(1)
			if check(c.get(key)) != 2*key {
				panic("a wrong value was loaded")
			}
		})
	}
	wg.Wait()
}

// stormFigure returns the number of loads that a thousand concurrent requests for one
// missing key cause.
func stormFigure() bar.Figure {
	return bar.Figure{
		Name: "Backed/1000 Gets of a key that loads", Unit: "loads", Limit: 1,
		Measure: func() float64 {
			const storms = 5
			s := &instant{}
			c := backed.make(entries, s)
			for key := range uint64(storms) {
				storm(c, s, id(key))
			}
			return float64(s.loads.Load()) / storms
		},
	}
}

// halfLoaded measures GetMany with fifty keys that every call requests and fifty new
// ones.
func halfLoaded(r reader) bar.Side {
	return bar.Side{Impl: r.name, New: func() func(int) uint64 {
		const half = 50
		s := &instant{}
		c := r.make(entries/10, s)
		keys := make([]uint64, 2*half)
		for i := range uint64(half) {
			keys[2*i] = id(i)
			check(c.get(id(i)))
		}
		next := uint64(half)
		return func(n int) (sum uint64) {
			for range n {
				for i := range half {
					next++
					keys[2*i+1] = id(next)
				}
				m := check(c.getMany(keys))
				if len(m) != len(keys) {
					panic("a key is missing")
				}
				sum += m[keys[0]] + m[keys[1]]
			}
			return sum
		}
	}}
}

// flushEvery is the interval between two saves, for Backed and for the hand-written
// version.
const flushEvery = 10 * time.Millisecond

func behindBacked(opts ...lru.Option) func(int) uint64 {
	c := check(lru.NewBacked(entries, &instant{}, lru.Backing[uint64]{Writes: lru.WriteBehind, FlushInterval: flushEvery}, opts...))
	return writes(func(key uint64) {
		if err := c.Set(context.Background(), key, 2*key); err != nil {
			panic(err)
		}
	})
}

// behindByHand combines a cache, a map of unsaved values, and a goroutine that saves them
// all at intervals. It does not retry failed saves, limit the number of unsaved values or
// keep the saves of a key in order, and Get does not find a value that was evicted before
// it was saved.
func behindByHand() func(int) uint64 {
	s := &instant{}
	c := check(hashicorp.New[uint64, uint64](entries))
	var mu sync.Mutex
	dirty := map[uint64]uint64{}
	wake := make(chan struct{}, 1)
	go func() {
		for range wake {
			time.Sleep(flushEvery)
			mu.Lock()
			batch := dirty
			dirty = map[uint64]uint64{}
			mu.Unlock()
			if err := s.SaveAll(context.Background(), batch); err != nil {
				panic(err)
			}
		}
	}()
	return writes(func(key uint64) {
		mu.Lock()
		dirty[key] = 2 * key
		mu.Unlock()
		c.Add(key, 2*key)
		select {
		case wake <- struct{}{}:
		default:
		}
	})
}

// writes returns a workload that sets keys drawn from a Zipf distribution.
func writes(set func(uint64)) func(int) uint64 {
	return hits(func(key uint64) (uint64, bool) {
		set(key)
		return key, true
	})
}
