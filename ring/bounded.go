package ring

import (
	"fmt"
	"math"
	"sync"
	"sync/atomic"

	"github.com/distkit/distkit/internal/hash64"
	"github.com/distkit/distkit/internal/invariants"
	"github.com/distkit/distkit/internal/nocopy"
)

// Bounded assigns work to nodes so that no node accepts work above factor times its fair
// share. A node can exceed that limit later, when work on other nodes ends. Bounded
// implements consistent hashing with bounded loads (Mirrokni, Thorup and Zadimoghaddam
// 2018, arXiv 1608.01350). Acquire returns the first node with room in the key's order
// of preference, and Release ends the work. So a key stays on its node while the load
// allows it, and a hot key spreads over as many nodes as it needs.
//
// While t pieces of work are in progress, a node of weight w accepts another one up to
// a load of ceil(factor*(t+1)*w/W), where W is the sum of all weights. 1.25 is a good
// factor. A factor of 2 moves fewer keys. Below 1.1 the overflow cascades from node to
// node; use WithJumps there. With little work in progress that limit is only a few pieces, and
// keys leave their owners by chance; [WithMinLoad] prevents that.
//
// A Bounded is safe for concurrent use. It locks only in SetLocator, and in Load for
// removed nodes. The zero Bounded has no nodes, and its SetLocator panics: use
// [NewBounded].
type Bounded struct {
	// NoEncoding has no effect.
	NoEncoding nocopy.Hidden `json:"-" xml:"-" yaml:"-" toml:"-" msgpack:"-" bson:"-"`

	calls   invariants.Value[calls] // counts the calls in progress, for the invariant checks
	factor  float64
	minLoad float64   // the load below which a node always has room
	jumps   bool      // see WithJumps
	total   paddedInt // pieces of work in progress on all nodes
	roster  atomic.Pointer[roster]
	cells   sync.Pool // holds the *cell values of released leases

	mu    sync.Mutex         // serializes SetLocator
	loads map[string]*padded // by ID; has the current nodes, and removed nodes with work in progress
}

// roster is a set of nodes with their loads, by index.
type roster struct {
	l       Locator
	nodes   []Node
	loads   []*padded
	weights []float64 // scaled by a power of two, so that their sum is finite
	sum     float64   // the sum of weights
}

// padded is a counter on a cache line of its own.
type padded struct {
	atomic.Int64
	_ [56]byte
}

// paddedInt is a counter that also shares no cache line with the fields before it.
type paddedInt struct {
	_ [64]byte
	padded
}

// cell records whether a lease has been released. The lease is held while its generation
// equals the cell's. Cells are reused, but a generation never is.
type cell struct{ generation atomic.Uint64 }

// WithJumps changes which node gets the work if a node has no room. It is the owner of
// another position, computed from the key, instead of the next node in the order of
// preference. So the overflow of a full node spreads over all nodes and not over its
// neighbors first (Chen, Coleman and Shrivastava 2021, arXiv 1908.08762; Envoy does the
// same). But work may then go to nodes that do not hold the key's replicas. It applies to
// Bounded.
func WithJumps() Option {
	return func(c *config) { c.Note(setJumps) }
}

// WithMinLoad sets a load n >= 0 below which a node is never skipped, whatever its weight. Choose
// what a node handles without queueing; 8 is a good start for a cache. With four nodes, eight
// callers and the factor 1.25, up to a third of the calls miss their owner by default, and about 1 %
// with n = 5. It applies to Bounded.
func WithMinLoad(n int) Option {
	return func(c *config) {
		c.Note(setMinLoad)
		c.minLoad = n
		if n < 0 {
			c.Fail("minimum load is %d, want at least 0", n)
		}
	}
}

// NewBounded returns a Bounded over the nodes of l, which must not be nil. The factor
// must be finite and greater than 1. The options WithJumps and WithMinLoad apply.
func NewBounded(l Locator, factor float64, opts ...Option) (*Bounded, error) {
	c, err := configure("Bounded", setJumps|setMinLoad, opts)
	if err != nil {
		return nil, err
	}
	if !(factor > 1) || math.IsInf(factor, 1) {
		return nil, fmt.Errorf("ring: load factor is %g, want a finite number > 1", factor)
	}
	if l == nil {
		return nil, fmt.Errorf("ring: locator is nil")
	}
	b := &Bounded{factor: factor, minLoad: float64(c.minLoad), jumps: c.Has(setJumps), loads: make(map[string]*padded)}
	b.cells.New = func() any { return new(cell) }
	b.SetLocator(l)
	return b, nil
}

// SetLocator replaces the nodes with those of l, or removes all nodes if l is nil.
// Nodes with the same ID keep their loads. Work on a removed node counts in the total
// until it is released. SetLocator takes time in proportion to the number of nodes, and
// Acquire does not wait for it.
func (b *Bounded) SetLocator(l Locator) {
	if b.factor == 0 {
		panic("ring: SetLocator on a zero Bounded: make one with NewBounded")
	}
	if l == nil {
		l = noRing
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	r := &roster{l: l}
	loads := make(map[string]*padded, l.Len())
	heaviest := 0.0
	for i := range l.Len() {
		n := l.Node(i)
		if !(n.Weight > 0 && n.Weight <= math.MaxFloat64) {
			n.Weight = 1 // a user's Locator may leave the weight unset
		}
		heaviest = max(heaviest, n.Weight)
		load := b.loads[n.ID]
		if load == nil {
			load = new(padded)
		}
		loads[n.ID] = load
		r.nodes = append(r.nodes, n)
		r.loads = append(r.loads, load)
	}
	_, exponent := math.Frexp(heaviest)
	for _, n := range r.nodes {
		w := max(math.Ldexp(n.Weight, -exponent), math.SmallestNonzeroFloat64)
		r.weights = append(r.weights, w)
		r.sum += w
	}
	b.roster.Store(r)
	// Acquire reads the roster again after it has taken room on a node. So removed
	// nodes get no more work from here on, and those without work can be deleted.
	for id, load := range b.loads {
		if loads[id] == nil && load.Load() > 0 {
			loads[id] = load
		}
	}
	b.loads = loads
	if invariants.Enabled {
		invariants.Check("ring.Bounded", b.checkQuiet())
	}
}

// Acquire reserves room for one piece of work on a node: the first one in the order of
// preference of h that has room. Call [Lease.Release] when the work is done. Acquire
// returns false only if there are no nodes. h is a hash of the key, such as distkit.Hash,
// or distkit.HashInteger for an integer id, and never the id itself: see [Ring.OwnerHash].
// Acquire costs one Locate and, if the owner is full, an AppendLocate of as many nodes as are
// full.
func (b *Bounded) Acquire(h uint64) (Lease, bool) {
	r := b.roster.Load()
	if r == nil || len(r.nodes) == 0 {
		return Lease{}, false
	}
	var alone int64
	if invariants.Enabled {
		alone = b.calls.Get().begin()
	}
	total := b.total.Add(1)
	for {
		i := r.l.Locate(h)
		if !b.take(r, i, float64(total)) {
			i = b.overflow(r, h, float64(total))
		}
		now := b.roster.Load()
		if i >= 0 && now == r {
			c := b.cells.Get().(*cell)
			if invariants.Enabled {
				invariants.Check("ring.Bounded", b.checkCall(alone, Lease{r: r, i: i}))
			}
			return Lease{b: b, r: r, i: i, cell: c, generation: c.generation.Load()}, true
		}
		// Either the nodes have changed, or other calls took the room.
		if i >= 0 {
			r.loads[i].Add(-1)
		}
		r = now
		if len(r.nodes) == 0 {
			b.total.Add(-1)
			if invariants.Enabled {
				invariants.Check("ring.Bounded", b.checkCall(0, Lease{}))
			}
			return Lease{}, false
		}
		total = b.total.Load()
	}
}

// overflow takes room on another node of r if the owner of h is full, and returns its
// index. The capacities add up to more than the total, so some node has room. overflow
// returns -1 if other calls were faster to take it.
func (b *Bounded) overflow(r *roster, h uint64, total float64) int {
	if b.jumps {
		jump := h
		for range 4 * len(r.nodes) {
			jump += golden
			if i := r.l.Locate(hash64.Mix(jump, hash64.SaltRing)); b.take(r, i, total) {
				return i
			}
		}
	}
	list := borrowList()
	defer listPool.Put(list)
	for done, want := 1, narrow; done < len(r.nodes); want *= 4 {
		*list = r.l.AppendLocate((*list)[:0], h, want)
		for ; done < len(*list); done++ {
			if i := (*list)[done]; b.take(r, i, total) {
				return i
			}
		}
	}
	return -1
}

// take adds one to the load of node i if its capacity allows it, and reports whether it
// did.
func (b *Bounded) take(r *roster, i int, total float64) bool {
	// A float, because the capacity may exceed an int64.
	capacity := math.Ceil(b.factor * total * r.weights[i] / r.sum)
	load := r.loads[i]
	for {
		n := load.Load()
		if float64(n) >= capacity && float64(n) >= b.minLoad {
			return false
		}
		if load.CompareAndSwap(n, n+1) {
			return true
		}
	}
}

// Load returns how many pieces of work are in progress on the node with the given ID.
// It returns 0 for an unknown ID.
func (b *Bounded) Load(id string) int64 {
	if r := b.roster.Load(); r != nil {
		if i, found := search(r.nodes, id); found {
			return r.loads[i].Load()
		}
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if load := b.loads[id]; load != nil {
		return load.Load()
	}
	return 0
}

// Total returns how many pieces of work are in progress, including those on removed
// nodes.
func (b *Bounded) Total() int64 { return b.total.Load() }

// Lease is a reservation for one piece of work on a node. You may copy it; only the first
// Release of any copy has an effect. The zero Lease counts as released.
type Lease struct {
	// NoEncoding has no effect.
	NoEncoding nocopy.Hidden `json:"-" xml:"-" yaml:"-" toml:"-" msgpack:"-" bson:"-"`

	b          *Bounded
	r          *roster
	i          int
	cell       *cell
	generation uint64
}

// Node returns the node that does the work, or a zero Node for a zero Lease.
func (l Lease) Node() Node {
	if l.r == nil {
		return Node{}
	}
	return l.r.nodes[l.i]
}

// Release ends the work. Only the first call has an effect, whichever copy of the
// Lease it uses. Any goroutine may call it, at any time.
func (l Lease) Release() {
	if l.cell == nil || !l.cell.generation.CompareAndSwap(l.generation, l.generation+1) {
		return
	}
	if invariants.Enabled {
		l.b.calls.Get().begin()
	}
	l.r.loads[l.i].Add(-1)
	l.b.total.Add(-1)
	if invariants.Enabled {
		invariants.Check("ring.Bounded", l.b.checkCall(0, Lease{}))
	}
	l.b.cells.Put(l.cell)
}
