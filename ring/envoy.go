package ring

import (
	"fmt"
	"math"
	"slices"

	"github.com/distkit/distkit/internal/codec"
)

// DefaultEnvoyRingSize is the minimum_ring_size that Envoy and gRPC use by default.
const DefaultEnvoyRingSize = 1024

// WithEnvoyRing makes a ring that gives the same owners as Envoy's ring_hash and gRPC's
// ring_hash_experimental (gRFC A42), for any number of hosts and any weights. It
// applies to Ring. minimum and maximum are the proxy's minimum_ring_size and
// maximum_ring_size, 1 to 8,388,608. Their defaults are 1024 and 8,388,608 in Envoy, and 1024
// and 4096 in gRPC, which also uses 4096 if a larger maximum is set. Use the hosts' addresses
// as node IDs, such as "10.0.0.1:80", or whatever the proxy hashes instead.
//
// Envoy and gRPC divide a number of tokens among all hosts by weight, so each node's
// tokens depend on all nodes. Therefore a change may move some keys between nodes that
// stay, there and here. Keys are hashed with XXH64, as [Ring.OwnerString] does.
//
// Hosts are rounded in the order of their IDs, as in gRPC; for Envoy add [WithEnvoyOrder]. A
// host whose share is rounded to nothing owns no keys, but remains in preference lists. Keys
// that hash to within 2^-48 of a token may get another owner.
//
// Envoy's Maglev and [Maglev] place keys differently.
func WithEnvoyRing(minimum, maximum int) Option {
	return func(c *config) {
		c.Note(setEnvoy)
		c.envoyMinSize, c.envoyMaxSize = minimum, maximum
		const maxSize = 1 << 23
		if minimum < 1 || maximum > maxSize || minimum > maximum {
			c.Fail("ring sizes of WithEnvoyRing are %d and %d, want 1 to %d in ascending order", minimum, maximum, maxSize)
		}
	}
}

// WithEnvoyOrder makes [WithEnvoyRing] round in the order in which the nodes are passed to New or
// Set, followed by those of Add. Envoy rounds in the order in which it receives its hosts. That
// moves up to 0.6 % of the keys, from 75 hosts on even with equal weights. An encoding has the
// tokens but not the order, so a decoded ring can only be changed by Set. It applies to Ring.
func WithEnvoyOrder() Option {
	return func(c *config) { c.Note(setEnvoyOrder) }
}

// ordered returns c for a ring in which added follow the nodes that stay, which are sorted.
func (c config) ordered(stay, added []Node) config {
	if c.Has(setEnvoyOrder) {
		c.order = slices.DeleteFunc(slices.Clone(c.order), func(id string) bool {
			_, found := search(stay, id)
			return !found
		})
		for _, n := range added {
			c.order = append(c.order, n.ID)
		}
	}
	return c
}

// roundingOrder returns the indices of nodes in the order in which they get their tokens.
func (c *config) roundingOrder(nodes []Node) (order []int) {
	if !c.Has(setEnvoyOrder) {
		for i := range nodes {
			order = append(order, i)
		}
	}
	for _, id := range c.order {
		if i, found := search(nodes, id); found {
			order = append(order, i)
		}
	}
	return order
}

// envoyCounts returns the number of tokens of each node by the rule of Envoy
// (ring_hash_lb.cc) and gRPC (ringhash/ring.go). It scales the ring so that the
// lightest host gets a whole number of tokens. Running sums decide how the fractions of
// the others are rounded. Every product is rounded by itself, as in Envoy and gRPC, and
// never fused with an addition.
func (c *config) envoyCounts(nodes []Node) ([]int, error) {
	if len(nodes) == 0 {
		return nil, nil
	}
	if c.envoyMaxSize == 0 {
		return nil, codec.Incompatible("ring", "the tokens depend on the ring sizes of WithEnvoyRing, which encodings do not contain: decode into a ring created with WithEnvoyRing")
	}
	order := c.roundingOrder(nodes)
	if len(order) != len(nodes) {
		return nil, codec.Incompatible("ring", "the tokens depend on the order of WithEnvoyOrder, which encodings do not contain: use Set")
	}
	sum := 0.0
	lightest := math.Inf(1)
	for _, n := range nodes {
		sum += n.Weight
		lightest = min(lightest, n.Weight)
	}
	lightest /= sum
	scale := min(math.Ceil(float64(lightest*float64(c.envoyMinSize)))/lightest, float64(c.envoyMaxSize))
	counts := make([]int, len(nodes))
	current, target := 0.0, 0.0
	for _, i := range order {
		target += float64(scale * float64(nodes[i].Weight/sum))
		for current < target {
			counts[i]++
			current++
		}
	}
	if current == 0 {
		return nil, fmt.Errorf("%w: weights add up to %g and the least is %g of that, want finite numbers > 0", ErrInvalidNode, sum, lightest)
	}
	return counts, nil
}
