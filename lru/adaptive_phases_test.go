package lru_test

import (
	"cmp"
	"container/list"
	"flag"
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/distkit/distkit/internal/testkit"
	"github.com/distkit/distkit/lru"
	"github.com/stretchr/testify/assert"
)

var phaseHistories = flag.Uint64("histories", 0, "number of histories in TestAdaptiveRandomPhases (default 6, or 30 with DISTKIT_LONG_TESTS=1)")

// Whatever traffic came before, Adaptive must settle within ten percentage points of LRU, or of
// CLOCK, which is how lock-free reads approximate LRU.
func TestAdaptiveRandomPhases(t *testing.T) {
	testkit.SkipIfShortOrInstrumented(t)
	for seed := range testkit.Seeds(t, cmp.Or(*phaseHistories, testkit.Size[uint64](t, 6, 30))) {
		r := rand.New(rand.NewPCG(seed, 1))
		capacity := []int{60, 120, 120, 600}[r.IntN(4)] // only the largest is sharded
		adaptive := seededAdaptiveCaches(seed, capacity)
		exact := must(lru.New[int, int](capacity))
		clock := &clockCache{capacity: capacity, entries: map[int]*list.Element{}}

		var history []string
		for i := range 5 {
			p := randomPhase(r, capacity, (i+1)<<24)
			history = append(history, p.name)
			baseline := min(p.settledHitRatio(exact), p.settledHitRatio(clock))
			for _, c := range adaptive {
				assert.GreaterOrEqual(t, p.settledHitRatio(c), baseline-0.1, "%T of %d entries after %q", c, capacity, history)
			}
		}
	}
}

// trafficPhase is a run of requests with one access pattern.
type trafficPhase struct {
	name     string
	requests []phaseRequest
}

type phaseRequest struct {
	op  phaseOp
	key int
}

type phaseOp uint8

const (
	phaseReadThrough phaseOp = iota
	phaseGet                 // a miss is not refilled
	phaseGetUnknown          // the key was never written, so the miss does not count
	phaseSet
	phaseDelete
)

func (p *trafficPhase) add(op phaseOp, key int) {
	p.requests = append(p.requests, phaseRequest{op, key})
}

// randomPhase returns a phase whose new keys start at base. All phases share their popular keys.
func randomPhase(r *rand.Rand, capacity, base int) (p trafficPhase) {
	rank := testkit.Zipf(r.Uint64(), 0.7+r.Float64()/2, uint64(20*capacity))
	// With a longer lag, CLOCK's own hit ratio depends so much on its initial state that it is no
	// longer a useful baseline.
	lag := 1 + r.IntN(capacity/5)
	loop := 1 + r.IntN(2*capacity)
	popular := func(int) { p.add(phaseReadThrough, int(rank())) }
	writeThenRead := func(i int) {
		p.add(phaseSet, base+i+lag)
		p.add(phaseGet, base+i)
	}
	patterns := []struct {
		name string
		step func(i int)
	}{
		{"popular keys", popular},
		{"popular keys and deletions", func(i int) {
			popular(i)
			if i%10 == 0 {
				p.add(phaseDelete, int(rank()))
			}
		}},
		{fmt.Sprint("loop of ", loop), func(i int) { p.add(phaseReadThrough, base+i%loop) }},
		{fmt.Sprint("popular keys and reuse after ", lag), func(i int) {
			popular(i)
			p.add(phaseReadThrough, base+i+lag)
			p.add(phaseReadThrough, base+i)
		}},
		{fmt.Sprint("write, read after ", lag), writeThenRead},
		{fmt.Sprint("write, read and delete after ", lag), func(i int) {
			writeThenRead(i)
			p.add(phaseDelete, base+i)
		}},
		{fmt.Sprint("popular keys and write, read after ", lag), func(i int) {
			popular(i)
			writeThenRead(i)
		}},
	}

	pattern := patterns[r.IntN(len(patterns))]
	unknown := []int{0, 0, 5}[r.IntN(3)]
	p.name = fmt.Sprintf("%s, %d unknown keys per step", pattern.name, unknown)
	for i := range 40 * capacity {
		pattern.step(i)
		for range unknown {
			p.add(phaseGetUnknown, -1-r.IntN(1<<30))
		}
	}
	return p
}

type phaseCache interface {
	Get(key int) (int, bool)
	Set(key, value int) bool
	Delete(key int) (int, bool)
}

// settledHitRatio replays the phase and returns the hit ratio over its last 25%.
func (p *trafficPhase) settledHitRatio(c phaseCache) float64 {
	var hits, reads float64
	for i, q := range p.requests {
		if i == len(p.requests)/4*3 {
			hits, reads = 0, 0
		}
		switch q.op {
		case phaseReadThrough, phaseGet:
			reads++
			if _, ok := c.Get(q.key); ok {
				hits++
			} else if q.op == phaseReadThrough {
				c.Set(q.key, 0)
			}
		case phaseGetUnknown:
			c.Get(q.key)
		case phaseSet:
			c.Set(q.key, 0)
		case phaseDelete:
			c.Delete(q.key)
		}
	}
	return hits / reads
}

// clockCache implements CLOCK as a FIFO queue that gives referenced keys a second chance. It stores
// no values.
type clockCache struct {
	capacity int
	queue    list.List // of *clockEntry, oldest first
	entries  map[int]*list.Element
}

type clockEntry struct {
	key        int
	referenced bool
}

func (c *clockCache) Get(key int) (int, bool) {
	e, ok := c.entries[key]
	if ok {
		e.Value.(*clockEntry).referenced = true
	}
	return 0, ok
}

func (c *clockCache) Set(key, _ int) bool {
	if _, ok := c.Get(key); ok {
		return true
	}
	for len(c.entries) == c.capacity {
		oldest := c.queue.Front()
		if e := oldest.Value.(*clockEntry); e.referenced {
			e.referenced = false
			c.queue.MoveToBack(oldest)
		} else {
			c.Delete(e.key)
		}
	}
	c.entries[key] = c.queue.PushBack(&clockEntry{key: key})
	return true
}

func (c *clockCache) Delete(key int) (int, bool) {
	e, ok := c.entries[key]
	if ok {
		c.queue.Remove(e)
		delete(c.entries, key)
	}
	return 0, ok
}
