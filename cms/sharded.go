package cms

import (
	"runtime"
	"sync"
	"sync/atomic"

	"github.com/distkit/distkit/internal/nocopy"
)

// Sharded is a [Sketch] for goroutines that add much more often than they query. It has one
// shard of counters for each processor, and a query adds up the estimates of all shards. An
// estimate includes all additions that returned before the query began, and has the error
// bound of a Sketch. To store a Sharded, encode its Snapshot.
//
// A Sharded adds faster than a [Concurrent], because processors do not compete for the same
// counters. In exchange, it takes GOMAXPROCS times the memory, a query reads every shard, and
// an addition returns no estimate.
//
// The zero Sharded is empty, and adding to it panics: use [NewSharded].
type Sharded struct {
	nocopy.ConcurrentGuard // makes encoders return an error instead of {}
	shards                 []shard
	// Go does not tell a goroutine on which processor it runs. But a Pool keeps a value for
	// each processor, so it returns the shard that this processor used last.
	lastUsed sync.Pool
	turn     atomic.Uint32 // selects the shard for a processor that needs another one
	keyed
}

type shard struct {
	sync.Mutex
	counts Sketch
	_      [128]byte // keeps two shards out of one pair of cache lines
}

// NewSharded returns an empty Sharded with GOMAXPROCS shards. The parameters, the options and
// the size of each shard are those of [New].
func NewSharded(epsilon, delta float64, opts ...Option) (*Sharded, error) {
	width, depth, err := sizeFor(epsilon, delta)
	if err != nil {
		return nil, err
	}
	s := &Sharded{shards: make([]shard, runtime.GOMAXPROCS(0))}
	for i := range s.shards {
		empty, err := newSketch("NewSharded", width, depth, opts)
		if err != nil {
			return nil, err
		}
		s.shards[i].counts.sketch = empty.sketch
		s.keyed = empty.keyed
	}
	return s, nil
}

// Add counts key once.
func (s *Sharded) Add(key []byte) { s.AddHashN(s.Hash(key), 1) }

// AddString is like Add for a string key.
func (s *Sharded) AddString(key string) { s.AddHashN(s.HashString(key), 1) }

// AddHash is like Add for a key with the hash h. See [Sketch.AddHash] for h.
func (s *Sharded) AddHash(h uint64) { s.AddHashN(h, 1) }

// AddN counts key n times. It takes as long as Add.
func (s *Sharded) AddN(key []byte, n uint64) { s.AddHashN(s.Hash(key), n) }

// AddStringN is like AddN for a string key.
func (s *Sharded) AddStringN(key string, n uint64) { s.AddHashN(s.HashString(key), n) }

// AddHashN is like AddN for a key with the hash h. See AddHash for h.
func (s *Sharded) AddHashN(h, n uint64) {
	own, ok := s.lastUsed.Get().(*shard)
	if !ok || !own.TryLock() {
		own = s.lockAny("Add to")
	}
	own.counts.AddHashN(h, n)
	own.Unlock()
	s.lastUsed.Put(own)
}

// lockAny locks a shard and returns it. It waits only if it finds all shards in use.
func (s *Sharded) lockAny(action string) *shard {
	n := len(s.shards)
	if n == 0 {
		panic("cms: " + action + " a zero Sharded, make one with NewSharded")
	}
	first := int(s.turn.Add(1) % uint32(n))
	for i := range n {
		if next := &s.shards[(first+i)%n]; next.TryLock() {
			return next
		}
	}
	s.shards[first].Lock()
	return &s.shards[first]
}

// each calls f for one locked shard after another, so additions continue in the others.
func (s *Sharded) each(f func(*Sketch)) {
	for i := range s.shards {
		next := &s.shards[i]
		next.Lock()
		f(&next.counts)
		next.Unlock()
	}
}

// Count returns an estimate of how often key was added. See [Sketch.Count] for its error.
// The estimate of a Snapshot may be higher, because keys of different shards collide in it.
func (s *Sharded) Count(key []byte) uint64 { return s.CountHash(s.Hash(key)) }

// CountString is like Count for a string key.
func (s *Sharded) CountString(key string) uint64 { return s.CountHash(s.HashString(key)) }

// CountHash is like Count for a key with the hash h. See AddHash for h.
func (s *Sharded) CountHash(h uint64) (count uint64) {
	s.each(func(part *Sketch) { count = min(plus(count, part.CountHash(h)), part.full()) })
	return count
}

// Total returns the number of additions of all keys.
func (s *Sharded) Total() (total uint64) {
	s.each(func(part *Sketch) { total = plus(total, part.total) })
	return total
}

// ErrorBound returns e/width times Total, rounded up. See [Sketch.ErrorBound].
func (s *Sharded) ErrorBound() uint64 {
	if len(s.shards) == 0 {
		return 0
	}
	return errorBound(s.shards[0].counts.width, s.Total())
}

// Merge adds the counts of other, which must not change during the call. Both must have
// the same size, counters, kind and secret. Otherwise the error is [ErrIncompatible].
func (s *Sharded) Merge(other *Sketch) error {
	own := s.lockAny("Merge into")
	defer own.Unlock()
	return own.counts.Merge(other)
}

// Snapshot returns a Sketch with all additions made before the call. It may also have
// some of the additions made during the call.
func (s *Sharded) Snapshot() *Sketch {
	sum := new(Sketch)
	s.each(func(part *Sketch) {
		if sum.width == 0 {
			sum = part.Clone()
		} else {
			_ = sum.Merge(part) // cannot fail, because all shards have the same parameters
		}
	})
	return sum
}

// Reset sets all counts to 0. An addition made during the call may or may not be kept.
func (s *Sharded) Reset() { s.each((*Sketch).Reset) }

// SizeBytes returns the size of the counters of all shards in bytes.
func (s *Sharded) SizeBytes() (n int) {
	s.each(func(part *Sketch) { n += part.SizeBytes() })
	return n
}
