package ring

import (
	"encoding/binary"
	"iter"
	"sync/atomic"

	"github.com/cespare/xxhash/v2"
	"github.com/distkit/distkit/internal/hash64"
	"github.com/distkit/distkit/internal/invariants"
	"github.com/distkit/distkit/internal/nocopy"
	"github.com/distkit/distkit/ring/internal/zones"
)

// Ring assigns keys to nodes by consistent hashing (Karger et al. 1997). Every node has
// tokens on a circle of hashes, and a key belongs to the node of the first token at or
// after the key's hash. Copies go to the next distinct nodes, spread over zones
// (DeCandia et al., Dynamo, 2007). Equal nodes and options give equal rings, in
// whatever order you add the nodes, except with [WithEnvoyOrder].
//
// A Ring is immutable and safe for concurrent use; [Live] holds one that you can replace. A
// lookup takes constant time and allocates nothing. For 95 to 99.6 % of all hashes it reads
// one bucket of three tokens, without a branch. A Ring takes 15 to 28 bytes for each token.
//
// The zero Ring is empty, and you can decode into it. Its Add, Remove, Update and
// Set panic: use [New].
type Ring struct {
	NoEncoding nocopy.Hidden // makes encoders return an error instead of {}

	idx               index
	ids               []string // nodes' IDs, packed closely for Owner
	nodes             []Node   // sorted by ID
	zones             zones.Rule
	rare              *zonePoints // nil unless some zone has few tokens
	cfg               config
	cachedFingerprint *atomic.Uint64 // 0 until Fingerprint computes it
}

var _ Locator = (*Ring)(nil)

// New returns a ring of nodes, which may be in any order. Without nodes the ring is
// empty, and you can add nodes later. New takes O(t) time for t tokens.
//
// The options WithVirtualNodes, WithTolerance, WithSecret, WithTokens and WithDecodeLimit apply,
// and those that follow another system: WithLibmemcached, WithTwemproxy, WithNginx,
// WithEnvoyRing and WithEnvoyOrder. An invalid option is an error. Other errors wrap [ErrInvalidNode],
// [ErrDuplicateNode] or [ErrTooManyNodes].
func New(nodes []Node, opts ...Option) (*Ring, error) {
	c, err := configure("Ring", setVirtualNodes|setTolerance|setSecret|setTokens|setDecodeLimit|
		setLibmemcached|setTwemproxy|setNginx|setEnvoy|setEnvoyOrder, opts)
	if err != nil {
		return nil, err
	}
	sorted, err := members(nodes)
	if err != nil {
		return nil, err
	}
	return build(c.ordered(nil, nodes), sorted)
}

// build returns a ring of nodes, which are valid and sorted.
func build(c config, nodes []Node) (*Ring, error) {
	counts, err := c.counts(nodes)
	if err != nil {
		return nil, err
	}
	if c.Has(setTolerance) {
		return buildBalanced(c, nodes, counts)
	}
	points, err := c.points(nodes, counts)
	if err != nil {
		return nil, err
	}
	return assemble(c, nodes, points), nil
}

// assemble returns a ring of sorted nodes and points, and keeps both slices.
func assemble(c config, nodes []Node, points []uint64) *Ring {
	r := &Ring{nodes: nodes, ids: make([]string, len(nodes)), zones: newZoning(nodes), cfg: c, cachedFingerprint: new(atomic.Uint64)}
	for i, n := range nodes {
		r.ids[i] = n.ID
	}
	if len(points) > 0 {
		r.idx = newIndex(points, len(nodes))
		r.rare = newZonePoints(&r.zones, r.idx.tokens())
	}
	if invariants.Enabled {
		invariants.Check("ring.Ring", r.checkInvariants())
	}
	return r
}

// Len returns the number of nodes.
func (r *Ring) Len() int { return len(r.nodes) }

// Node returns the i-th node in the order of IDs, or a zero Node if there is none. A
// weight given as 0 is returned as 1.
func (r *Ring) Node(i int) Node { return nodeAt(r.nodes, i) }

// Lookup returns the node with the given ID; ok is false if there is none. It takes
// O(log n) time.
func (r *Ring) Lookup(id string) (n Node, ok bool) {
	i, ok := search(r.nodes, id)
	if !ok {
		return Node{}, false
	}
	return r.nodes[i], true
}

// Owner returns the ID of the node that key belongs to; ok is false if the ring is
// empty.
func (r *Ring) Owner(key []byte) (id string, ok bool) { return r.OwnerHash(r.cfg.hash(key)) }

// OwnerString is like [Ring.Owner] for a string key.
func (r *Ring) OwnerString(key string) (id string, ok bool) {
	return r.OwnerHash(r.cfg.hashString(key))
}

// OwnerInteger is like [Ring.Owner] for an integer id. It hashes the 8 little-endian bytes of
// the id, with the secret if the ring has one.
func (r *Ring) OwnerInteger(id uint64) (owner string, ok bool) {
	return r.OwnerHash(r.cfg.hashInteger(id))
}

// OwnerHash is like [Ring.Owner] for a key with the hash h. Compute h with [Ring.Hash].
// For an integer id call [Ring.OwnerInteger], because
// h is a position on the circle, and OwnerHash(uint64(id)) would give all small ids to one node.
func (r *Ring) OwnerHash(h uint64) (id string, ok bool) {
	i := r.idx.node(h)
	if i < 0 {
		return "", false
	}
	return r.ids[i], true
}

// Hash returns the position of a key on this ring, for the methods that take a hash, for
// [Range.Contains] and for [Bounded.Acquire]. It is distkit.Hash, unless the ring has a secret or
// follows memcached's clients or nginx.
func (r *Ring) Hash(key []byte) uint64 { return r.cfg.hash(key) }

// HashString is like [Ring.Hash] for a string key.
func (r *Ring) HashString(key string) uint64 { return r.cfg.hashString(key) }

// Locate returns the index of the owner of h, or -1 if the ring is empty. See
// [Ring.OwnerHash] for h.
func (r *Ring) Locate(h uint64) int { return r.idx.node(h) }

// Tokens yields all tokens with their nodes, clockwise from 0. The low 16 bits of a
// token are always set. Equal tokens come in the order of their nodes' IDs.
func (r *Ring) Tokens() iter.Seq2[uint64, Node] {
	return func(yield func(uint64, Node) bool) {
		for _, p := range r.idx.tokens() {
			if !yield(p|nodeMask, r.nodes[p&nodeMask]) {
				return
			}
		}
	}
}

// Fingerprint returns a hash of the placement. Two rings have the same fingerprint if
// and only if they give every key the same preference list, apart from a chance of
// 2^-64. Let nodes compare fingerprints, for example by gossip, before they rely on
// each other's placement: that finds different virtual nodes, secrets or members. The
// first call takes O(t) time for t tokens; later calls return the stored result.
func (r *Ring) Fingerprint() uint64 {
	if r.cachedFingerprint == nil {
		return r.fingerprint()
	}
	f := r.cachedFingerprint.Load()
	if f == 0 {
		f = r.fingerprint()
		r.cachedFingerprint.Store(f)
	}
	return f
}

// fingerprint hashes everything that affects the placement: the secret's check value and the hash of keys,
// the number of nodes, each ID with the number of its zone (in order of appearance,
// because the names of zones do not matter), and the points. It skips a point if the
// next one belongs to the same node, because such a point changes nothing. A node without
// a zone has a number that no zone can have.
func (r *Ring) fingerprint() uint64 {
	var d xxhash.Digest
	buf := make([]byte, 0, 4096)
	d.Reset()
	buf = binary.LittleEndian.AppendUint64(buf, hash64.Check(r.cfg.secret)^uint64(r.cfg.preset))
	buf = binary.LittleEndian.AppendUint64(buf, uint64(len(r.nodes)))
	for i, id := range r.ids {
		zone := r.zones.Zone(i)
		if r.zones.Of != nil && zone == r.zones.Named {
			zone = maxNodes
		}
		buf = binary.AppendUvarint(buf, uint64(zone))
		buf = binary.AppendUvarint(buf, uint64(len(id)))
		d.Write(buf)
		d.WriteString(id)
		buf = buf[:0]
	}
	tokens := r.idx.tokens()
	for i, p := range tokens {
		if r.idx.points[i+1]&nodeMask == p&nodeMask {
			continue // the sentinel has the node of the first point
		}
		buf = binary.LittleEndian.AppendUint64(buf, p)
		if len(buf) > 4096-8 {
			d.Write(buf)
			buf = buf[:0]
		}
	}
	d.Write(buf)
	return max(1, d.Sum64()) // 0 means that it was not computed yet
}
