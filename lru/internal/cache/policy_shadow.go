package cache

import (
	"math"

	"github.com/distkit/distkit/internal/tinylfu"
)

// shadowCaches are small caches that see a sample of the keys. If one key of n is in the
// sample, their hit ratio is about that of a cache n times as large. There is one for each
// mode, to compare them. With WithStats there are others for other capacities, in the current
// mode.
//
// Shards choose the mode together, and only as many of them have a sample as it takes to fill
// mostRoom. Otherwise the work for each miss would grow with the number of shards.
type shadowCaches struct {
	byMode [len(policyModes)]*shadowCache // nil if the shard has no sample
	bySize [len(Sizes)]*shadowCache       // the same, and nil for the size 1 and without WithStats
	shift  uint                           // one key of 1<<shift is in the sample
	mask   uint32                         // the bits that are 0 in the hashes of the sample
	voters uint64                         // shards that have a sample
	room   uint64                         // capacity of each shadow cache in byMode
}

const (
	mostRoom  = 512 // capacity of a shadow cache: larger ones do not choose better
	leastRoom = 128 // the same if not all keys are in the sample
	mostShift = 16

	// The lowest bits of a hash make the tag in the table of a shadow cache, and the highest
	// choose the group. The sample is chosen by bits in between.
	sampleBit = 7
	noSample  = math.MaxUint32 // as a mask
)

// shadowCache is a cache whose keys are the hashes of another one. Its table finds a key by the key
// itself.
type shadowCache struct{ Cache[uint32, struct{}] }

func newShadowCache(sketch *tinylfu.Sketch, of policyMode) *shadowCache {
	c := new(shadowCache)
	c.heads, c.capacity, c.keepsHashes, c.nodeSize = Adaptive.heads(), 1, true, 16
	c.newPolicy = func(_ Policy, s *slab, _ *Stats) evictionPolicy {
		return &wtinylfu{slab: s, sketch: sketch, settings: of}
	}
	c.begin()
	return c
}

// ask reports whether the cache has the key with that hash, and inserts it if not.
func (c *shadowCache) ask(hash uint32) bool {
	i := c.find(hash, hash)
	if i == none {
		c.insert(&target[uint32]{key: hash, hash: hash, EntryMeta: EntryMeta{Weight: 1}}, &struct{}{})
	} else {
		c.access(i, hash)
	}
	return i != none
}

// scale fits m to the shard of p.
func (m *shadowCaches) scale(p *adaptive) {
	entries, before := p.room, m.mask
	for entries>>m.shift > mostRoom && m.shift < mostShift {
		m.shift++
	}
	for entries>>m.shift < leastRoom && m.shift > 0 {
		m.shift--
	}
	m.room = max(1, entries>>m.shift)
	m.voters = min((mostRoom+m.room-1)/m.room, p.votes.shards)
	m.mask = (1<<m.shift - 1) << sampleBit
	if p.seat.rank >= m.voters {
		*m = shadowCaches{shift: m.shift, mask: noSample}
	} else if m.byMode[0] == nil {
		for k := range m.byMode {
			m.byMode[k] = newShadowCache(p.sketch, policyModes[k])
		}
		for k, size := range Sizes {
			if p.stats != nil && size != 1 {
				m.bySize[k] = newShadowCache(p.sketch, policyModes[p.mode])
			}
		}
	}
	m.each(func(c *shadowCache, size float64) {
		if m.mask > before {
			c.walk(false, func(i uint32) bool {
				if !m.sampled(*c.hashes.At(i)) {
					c.remove(i, Deleted)
				}
				return true
			})
		}
		if room := max(1, uint64(float64(m.room)*size)); room != c.capacity {
			c.resize(0, room)
		}
	})
}

func (m *shadowCaches) each(f func(c *shadowCache, size float64)) {
	for _, c := range m.byMode {
		if c != nil {
			f(c, 1)
		}
	}
	for k, c := range m.bySize {
		if c != nil {
			f(c, Sizes[k])
		}
	}
}

// follow sets the mode of the shadow caches for other capacities.
func (m *shadowCaches) follow(mode int) {
	for _, c := range m.bySize {
		if c != nil {
			c.evictor.(*wtinylfu).setMode(policyModes[mode])
		}
	}
}

// sampled reports whether keys with that hash are in the sample.
func (m *shadowCaches) sampled(hash uint32) bool { return hash&m.mask == 0 && m.mask != noSample }

// ask lets the shadow cache of each mode see a key, and returns which of them had it.
func (m *shadowCaches) ask(hash uint32) (hits [len(policyModes)]bool) {
	for k, c := range m.byMode {
		hits[k] = c.ask(hash)
	}
	return hits
}

// askSizes lets the shadow caches for other capacities see a key, and counts their
// hits.
func (m *shadowCaches) askSizes(s *Stats, hash uint32, hit bool) {
	s.Sampled++
	for k, c := range m.bySize {
		had := hit
		if c != nil {
			had = c.ask(hash)
		}
		if had {
			s.SampledHits[k]++
		}
	}
}

// remove deletes a key that the cache deleted, because its next use is a miss.
func (m *shadowCaches) remove(hash uint32) {
	if m.sampled(hash) {
		m.each(func(c *shadowCache, _ float64) {
			if i := c.find(hash, hash); i != none {
				c.remove(i, Deleted)
			}
		})
	}
}
