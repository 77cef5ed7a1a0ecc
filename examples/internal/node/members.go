package node

import (
	"context"
	"slices"

	"github.com/distkit/distkit/ring"
)

// Members is a node's view of the cluster. The members decide which nodes own a key, and
// change only by Join and Remove. Members that are down keep their keys, but get no requests.
type Members interface {
	// Ring returns the ring of all members, including those that are down.
	Ring() *ring.Ring
	// Up reports whether the named node seems to be up.
	Up(name string) bool
	// State returns the state of the named node in one word.
	State(name string) string
	// Join adds a member. The other nodes hear of it by gossip.
	Join(n ring.Node) error
	// Remove removes a member in the same way.
	Remove(name string) error
	// Run keeps the view up to date until ctx is done. It calls round whenever
	// something may have changed.
	Run(ctx context.Context, round func())
}

// tokensPerNode is the number of tokens of a member of weight 1 on the ring.
const tokensPerNode = 64

// NewRing returns the ring of these members, which is the same on every node.
func NewRing(members []ring.Node) (*ring.Ring, error) {
	return ring.New(members, ring.WithVirtualNodes(tokensPerNode))
}

func namesOf(r *ring.Ring) []string {
	names := make([]string, r.Len())
	for i := range names {
		names[i] = r.Node(i).ID
	}
	return names
}

// memberNames returns the names of all members, this node included.
func (n *Node) memberNames() []string { return namesOf(n.members.Ring()) }

// otherNames returns the names of all other members.
func (n *Node) otherNames() []string {
	return slices.DeleteFunc(n.memberNames(), func(name string) bool { return name == n.name })
}

// upOthers returns the other members that seem to be up.
func (n *Node) upOthers() []string {
	return slices.DeleteFunc(n.otherNames(), func(name string) bool { return !n.members.Up(name) })
}
