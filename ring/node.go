package ring

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/distkit/distkit/internal/codec"
)

// Errors of this package. Test for them with errors.Is: the returned errors wrap them
// and name the node or the parameter.
var (
	// ErrDuplicateNode means that the ring has the node already, or that one call names
	// it twice.
	ErrDuplicateNode = errors.New("ring: duplicate node")
	// ErrUnknownNode means that the ring does not have the node to remove or update.
	ErrUnknownNode = errors.New("ring: unknown node")
	// ErrInvalidNode means that a node has no ID, no tokens, or a weight that is
	// negative, infinite or not a number.
	ErrInvalidNode = errors.New("ring: invalid node")
	// ErrTooManyNodes means that there would be more than 65,536 nodes, 2^28 tokens in
	// a Ring, or 2^26 replicas in a [Table].
	ErrTooManyNodes = errors.New("ring: too many nodes")
	// ErrIncompatible means that two rings, or an encoding and its receiver, do not match:
	// they have different secrets, or only one has tokens from a function. All packages
	// of distkit share this value.
	ErrIncompatible = codec.ErrIncompatible
	// ErrCorrupt means that the bytes are not a valid encoding of the type that decodes
	// them. All packages of distkit share this value.
	ErrCorrupt = codec.ErrCorrupt
	// ErrNewerVersion means that the encoding is valid, but only a newer release can read
	// its layout. All packages of distkit share this value.
	ErrNewerVersion = codec.ErrNewerVersion
)

const (
	maxNodes  = 1 << 16
	maxTokens = 1 << 28
)

// Node is a server, a shard or a backend to which keys are assigned.
//
// On a [Ring], Weight multiplies the number of tokens ([WithVirtualNodes]), so keep it near 1: small
// weights make shares uneven, and large ones take memory.
// With 512 tokens, a weight of 0.01 leaves five, and some nodes own three times their share. A weight of 1,000
// takes 12 MB for each node.
type Node struct {
	ID     string  // unique among the nodes, not empty
	Weight float64 // capacity, finite; 0 means 1, so remove a node to drain it
	Zone   string  // the rack or data center that fails as a whole; "" means that it is not known
}

// Nodes returns a node of weight 1 and without a zone for each ID.
func Nodes(ids ...string) []Node {
	nodes := make([]Node, len(ids))
	for i, id := range ids {
		nodes[i] = Node{ID: id, Weight: 1}
	}
	return nodes
}

// Locator finds the nodes for a hash. [Ring], [Rendezvous], [Maglev] and [Table]
// implement it. A Locator has a fixed set of nodes, and is immutable and safe for
// concurrent use.
type Locator interface {
	// Len returns the number of nodes.
	Len() int
	// Node returns the i-th node in the order of IDs, or a zero Node if there is none.
	Node(i int) Node
	// Locate returns the index of the owner of h, or -1 if there are no nodes. h must be a hash,
	// such as distkit.HashInteger(id), and not an id: see [Ring.OwnerHash].
	Locate(h uint64) int
	// AppendLocate appends the indices of the first n distinct nodes for h to dst, in
	// order of preference. It appends all nodes if n > Len, and none if n <= 0.
	AppendLocate(dst []int, h uint64, n int) []int
}

// members returns a valid copy of nodes, sorted by ID and with weight 1 instead of 0.
func members(nodes []Node) ([]Node, error) {
	if len(nodes) > maxNodes {
		return nil, fmt.Errorf("%w: %d, want at most %d", ErrTooManyNodes, len(nodes), maxNodes)
	}
	sorted := append(make([]Node, 0, len(nodes)), nodes...)
	for i := range sorted {
		n := &sorted[i]
		if n.ID == "" {
			return nil, fmt.Errorf("%w: node %d has an empty ID", ErrInvalidNode, i)
		}
		if !(n.Weight >= 0) || math.IsInf(n.Weight, 1) {
			return nil, fmt.Errorf("%w: weight of %q is %g, want a finite number >= 0", ErrInvalidNode, n.ID, n.Weight)
		}
		if n.Weight == 0 {
			n.Weight = 1
		}
	}
	slices.SortFunc(sorted, func(a, b Node) int { return cmp.Compare(a.ID, b.ID) })
	for i := 1; i < len(sorted); i++ {
		if sorted[i-1].ID == sorted[i].ID {
			return nil, fmt.Errorf("%w: %q", ErrDuplicateNode, sorted[i].ID)
		}
	}
	return sorted, nil
}

// search returns the index of id among nodes sorted by ID, or the index at which it
// would be inserted.
func search(nodes []Node, id string) (int, bool) {
	return slices.BinarySearchFunc(nodes, id, func(n Node, id string) int { return cmp.Compare(n.ID, id) })
}

// nodeAt returns the i-th node, or a zero Node.
func nodeAt(nodes []Node, i int) Node {
	if uint(i) >= uint(len(nodes)) {
		return Node{}
	}
	return nodes[i]
}
