package cache

import "sync/atomic"

// HitBuffer receives the entry that a lookup finds. An engine's values are too large for the compiler to
// keep in registers, so returning one from Sharded.get takes about 25% of a hit's time. If get itself used
// a buffer, it would be slower for small values.
type HitBuffer[K comparable, V any] struct{ found entry[K, V] }

// Get is like sc.GetHashed, but returns a pointer into b, or nil on a miss. It counts nothing, so it requires
// Config.CallerCounts.
//
// It repeats get's lock-free probe for the first candidate, and leaves every other case to get. The order of
// its loads must follow the memory model in lockfree.go.
func (b *HitBuffer[K, V]) Get(sc *Sharded[K, V], h uint64, key K) *V {
	mixed := sc.hash.mixed(h)
	s := sc.shardOf(mixed)
	hash := uint32(mixed)
	v := s.view.Load()
	if v == nil || v.Len() == 0 {
		return b.getSlow(sc, h, key)
	}

	spread := v.spread(hash)
	g := v.ReadAt(v.start(spread))
	version := atomic.LoadUint32(&g.version) &^ 1
	m := matches(atomic.LoadUint64(&g.control[0]), atomic.LoadUint64(&g.control[1]), tag(spread))
	if m == 0 {
		return b.getSlow(sc, h, key)
	}
	i := atomic.LoadUint32(&g.nodes[slot(m)])
	if uint(i) >= uint(v.nodes.Len()) { // the node was allocated after this view
		return b.getSlow(sc, h, key)
	}

	// The copy may be torn, so do not compare its key until it is validated.
	loadWords(v.layout, &b.found, &v.nodes.At(i).entry)
	if sc.hasTTLs.Load() && !sc.knownLive(v, i) {
		return b.getSlow(sc, h, key)
	}
	if !unchanged(s, v, g, version) || b.found.key != key {
		return b.getSlow(sc, h, key)
	}
	if v.count(i) < v.maxCount || v.isBuffered(hash) {
		v.mark(i, hash)
	}
	return &b.found.value
}

// unchanged validates a copy of an entry in g, given the view and the even version that the reader started
// with. Sharded.get repeats the condition, because even an inlined generic call costs it three instructions.
func unchanged[K comparable, V any](s *shard[K, V], v *view[K, V], g *group, version uint32) bool {
	return atomic.LoadUint32(&g.version) == version && s.view.Load() == v
}

func (b *HitBuffer[K, V]) getSlow(sc *Sharded[K, V], h uint64, key K) *V {
	var ok bool
	if sc.lockFreeReads {
		b.found.value, ok = sc.get(h, nil, key, asAccess)
	} else { // get would do the same, but copy the value once more
		b.found.value, ok = sc.getLocked(h, key, asAccess)
	}
	if !ok {
		return nil
	}
	return &b.found.value
}
