package ring

import (
	"fmt"
	"math/bits"
	"slices"

	"github.com/distkit/distkit/internal/hash64"
	"github.com/distkit/distkit/internal/invariants"
	"github.com/distkit/distkit/internal/nocopy"
	"github.com/distkit/distkit/ring/internal/assign"
	"github.com/distkit/distkit/ring/internal/zones"
)

// Table assigns partitions to nodes. It divides the circle of hashes into 2^k equal
// partitions and lists the nodes that hold the replicas of each. Every node holds its exact
// share of replicas, rounded down or up, and is the owner of its exact share of the
// partitions, rounded in the same way. No node holds two replicas of a partition, and
// replicas spread over zones as in a [Ring]. When nodes join or leave, [Table.Rebalance]
// finds such a table with the fewest moved replicas; no better one exists.
//
// A Table suits stores that move data by partition, if the shares of a Ring, which vary by
// 4 %, are too uneven. The price is that a table depends on the tables before it, while a
// Ring depends only on its nodes. So one process at a time must rebalance, store the table,
// and send it to the others. A Table has an encoding and a version for that; receivers keep
// the highest version. The indices of nodes differ between tables, so compare their IDs.
//
// Weights determine the shares of replicas, within two limits: a node holds at most one
// replica of each partition, and with as many zones as replicas, all zones hold equally
// many. With fewer nodes than replicas, every node holds everything.
//
// A lookup takes constant time, reads memory once, and allocates nothing. A Table takes 2
// bytes for each replica, in memory and encoded. It is immutable and safe for concurrent
// use. The zero Table has no partitions, and you can decode into it. Its Rebalance panics:
// use [NewTable].
type Table struct {
	NoEncoding nocopy.Hidden // makes encoders return an error instead of {}

	cells    []uint16 // the nodes of each partition, the owner first
	copies   int      // nodes of each partition: replicas, or Len if that is less
	replicas int      // as given to NewTable
	version  uint64
	rest     Rendezvous // the nodes, and their order after the replicas
}

var _ Locator = (*Table)(nil)

const (
	defaultPartitions = 1 << 12
	maxPartitions     = 1 << 20
	maxReplicas       = 1 << 26 // limits the replicas of all partitions together
)

// WithPartitions sets the number of partitions: a power of two up to 2^20. The default
// is 4096. It applies to Table. A hundred times the number of nodes keeps shares within
// 1 %. You cannot change it later.
func WithPartitions(n int) Option {
	return func(c *config) {
		c.Note(setPartitions)
		c.partitions = n
	}
}

// NewTable returns a Table with version 1 that keeps every partition on the given
// number of nodes, 1 to 65,536. The nodes may be in any order, and there may be none.
// Equal arguments give equal tables.
//
// The options WithPartitions and WithSecret apply. An invalid option is an error. Other
// errors wrap [ErrInvalidNode], [ErrDuplicateNode] or [ErrTooManyNodes].
func NewTable(nodes []Node, replicas int, opts ...Option) (*Table, error) {
	c, err := configure("Table", setPartitions|setSecret, opts)
	if err != nil {
		return nil, err
	}
	if replicas < 1 || replicas > maxNodes {
		return nil, fmt.Errorf("ring: replicas is %d, want 1 to %d", replicas, maxNodes)
	}
	sorted, err := members(nodes)
	if err != nil {
		return nil, err
	}
	empty := &Table{replicas: replicas, rest: Rendezvous{cfg: c}}
	return empty.rebalance(sorted)
}

// Rebalance returns a table of the given nodes that moves as few replicas as possible, with
// the version Version()+1. The nodes may be in any order. A replica moves if its node did
// not hold the partition before. Rebalance finds the moves by minimum-cost flow: when a
// node joins 10 others with 4096 partitions and three replicas, only its own 1117 replicas
// move. Among the tables with the fewest moves, it returns one in which few partitions
// change their owner. If the nodes are the same as before, it returns t.
//
// The result depends on t. If two processes rebalance the same table for different nodes,
// both results have the same version, so let only one process do it. With 100 nodes and
// 4096 partitions, it takes 5 ms when a node joins, and up to a second when all weights and
// zones change at once. To introduce zones, name all of them in one call: nodes without a
// zone count as one zone, so with 3 replicas in 3 zones, naming them node by node would
// move 4.9 copies of the data instead of 0.8. The errors are those of [NewTable].
func (t *Table) Rebalance(nodes []Node) (*Table, error) {
	if t.rest.cfg.partitions == 0 {
		panic("ring: Rebalance on a zero Table: make one with NewTable")
	}
	sorted, err := members(nodes)
	if err != nil {
		return nil, err
	}
	if slices.Equal(sorted, t.rest.nodes) {
		return t, nil
	}
	return t.rebalance(sorted)
}

// rebalance returns the table that follows t with these nodes, which are valid and
// sorted.
func (t *Table) rebalance(nodes []Node) (*Table, error) {
	next := &Table{
		copies: min(t.replicas, len(nodes)), replicas: t.replicas, version: t.version + 1,
		rest: *makeRendezvous(t.rest.cfg, nodes, newTableZoning(nodes)),
	}
	if all := int64(next.copies) * int64(next.Partitions()); all > maxReplicas {
		return nil, fmt.Errorf("%w: %d replicas in all, want at most %d", ErrTooManyNodes, all, maxReplicas)
	}
	if invariants.Enabled {
		invariants.Check("ring.Table", t.checkRows()) // detects changes since the table was made
	}
	if next.copies > 0 {
		next.cells = assign.Solve(next.problem(t))
	}
	if invariants.Enabled {
		invariants.Check("ring.Table", next.checkInvariants())
	}
	return next, nil
}

// Version returns 1 for a table from [NewTable], and one more after each
// [Table.Rebalance].
func (t *Table) Version() uint64 { return t.version }

// Partitions returns the number of partitions.
func (t *Table) Partitions() int { return t.rest.cfg.partitions }

// Replicas returns the number of nodes that hold each partition, as given to NewTable.
// With fewer nodes, all of them hold it.
func (t *Table) Replicas() int { return t.replicas }

// Partition returns the partition of h, from 0 to Partitions()-1, which the top bits of
// h determine. It returns 0 for a zero Table. See [Table.OwnerHash] for h.
func (t *Table) Partition(h uint64) int { return int(hash64.Reduce(h, uint64(t.rest.cfg.partitions))) }

// Range returns the positions of a partition. It returns the whole ring if there is
// only one partition, or if the partition does not exist.
func (t *Table) Range(partition int) Range {
	n := t.Partitions()
	if uint(partition) >= uint(n) || n == 1 {
		return Range{}
	}
	shift := 64 - bits.TrailingZeros(uint(n))
	return Range{uint64(partition)<<shift - 1, uint64(partition+1)<<shift - 1}
}

// AppendReplicas appends the indices of the nodes that hold a partition to dst, the
// owner first. It appends nothing for a partition that does not exist.
func (t *Table) AppendReplicas(dst []int, partition int) []int {
	if uint(partition) >= uint(t.Partitions()) {
		return dst
	}
	for _, i := range t.row(partition) {
		dst = append(dst, int(i))
	}
	return dst
}

func (t *Table) row(partition int) []uint16 {
	return t.cells[partition*t.copies : (partition+1)*t.copies]
}

// Len returns the number of nodes.
func (t *Table) Len() int { return t.rest.Len() }

// Node returns the i-th node in the order of IDs, or a zero Node if there is none.
func (t *Table) Node(i int) Node { return t.rest.Node(i) }

// Lookup returns the node with the given ID; ok is false if there is none. It takes
// O(log n) time.
func (t *Table) Lookup(id string) (n Node, ok bool) {
	i, ok := search(t.rest.nodes, id)
	if !ok {
		return Node{}, false
	}
	return t.rest.nodes[i], true
}

// Owner returns the ID of the node that key belongs to; ok is false if there are no
// nodes.
func (t *Table) Owner(key []byte) (id string, ok bool) { return t.OwnerHash(t.rest.cfg.hash(key)) }

// OwnerString is like [Table.Owner] for a string key.
func (t *Table) OwnerString(key string) (id string, ok bool) {
	return t.OwnerHash(t.rest.cfg.hashString(key))
}

// OwnerInteger is like [Table.Owner] for an integer id. It hashes the 8 little-endian bytes of
// the id, with the secret if t has one.
func (t *Table) OwnerInteger(id uint64) (owner string, ok bool) {
	return t.OwnerHash(t.rest.cfg.hashInteger(id))
}

// OwnerHash is like [Table.Owner] for a key with the hash h. Compute h with distkit.Hash, or
// with Secret.Hash if t has a secret. For an integer id call [Table.OwnerInteger], because
// the top bits of h determine the partition, and OwnerHash(uint64(id)) would put all small ids
// into one.
func (t *Table) OwnerHash(h uint64) (id string, ok bool) {
	i := t.Locate(h)
	if i < 0 {
		return "", false
	}
	return t.rest.ids[i], true
}

// Locate returns the index of the owner of h, or -1 if there are no nodes. See
// [Table.OwnerHash] for h.
func (t *Table) Locate(h uint64) int {
	if len(t.cells) == 0 {
		return -1
	}
	return int(t.cells[t.Partition(h)*t.copies])
}

// AppendLocate appends the indices of the first n distinct nodes for h to dst, in order
// of preference: first the nodes that hold the partition of h, then the others in an
// order that depends on the partition and follows the zone rule. It appends all nodes
// if n > Len. It allocates nothing if dst has room. With n > Replicas it takes O(Len +
// n log Len) time. See [Table.OwnerHash] for h.
func (t *Table) AppendLocate(dst []int, h uint64, n int) []int {
	n = min(n, t.Len())
	if n <= 0 {
		return dst
	}
	partition := t.Partition(h)
	if n <= t.copies {
		for _, i := range t.row(partition)[:n] {
			dst = append(dst, int(i))
		}
		return dst
	}
	p := t.rest.zones.Places(t.Len())
	list, dst := extend(dst, n)
	for _, i := range t.row(partition) {
		list[p.Offer(int(i))] = int(i)
	}
	t.rest.fill(list, p, uint64(partition), n-t.copies)
	p.Release()
	return dst
}

// AppendOwners appends the IDs of the first n distinct nodes for key to dst, in the
// order of [Table.AppendLocate].
func (t *Table) AppendOwners(dst []string, key []byte, n int) []string {
	return t.AppendOwnersHash(dst, t.rest.cfg.hash(key), n)
}

// AppendOwnersString is like [Table.AppendOwners] for a string key.
func (t *Table) AppendOwnersString(dst []string, key string, n int) []string {
	return t.AppendOwnersHash(dst, t.rest.cfg.hashString(key), n)
}

// AppendOwnersInteger is like [Table.AppendOwners] for an integer id.
func (t *Table) AppendOwnersInteger(dst []string, id uint64, n int) []string {
	return t.AppendOwnersHash(dst, t.rest.cfg.hashInteger(id), n)
}

// AppendOwnersHash is like [Table.AppendOwners] for a key with the hash h. See
// [Table.OwnerHash] for h.
func (t *Table) AppendOwnersHash(dst []string, h uint64, n int) []string {
	list := borrowList()
	*list = t.AppendLocate(*list, h, n)
	return list.giveBack(dst, t.rest.ids)
}

// newTableZoning is newZoning for a [Table], which puts all nodes without a zone into
// one common zone. Stored tables were balanced by that rule, and opening them verifies
// it.
func newTableZoning(nodes []Node) zones.Rule {
	return zones.New(len(nodes), func(i int) string { return nodes[i].Zone }, zones.Together)
}

// problem describes to the solver the change from the table before to t, which has its nodes but
// no cells yet.
func (t *Table) problem(before *Table) assign.Problem {
	renamed := make([]int32, before.Len())
	for i, n := range before.rest.nodes {
		renamed[i] = -1
		if j, found := search(t.rest.nodes, n.ID); found {
			renamed[i] = int32(j)
		}
	}
	held := make([]int32, len(before.cells))
	for k, i := range before.cells {
		held[k] = renamed[i]
	}
	return assign.Problem{
		Weights: t.weights(), Zones: &t.rest.zones, Partitions: t.Partitions(), Copies: t.copies, Before: held, Seed: before.version,
	}
}

func (t *Table) weights() []float64 {
	weights := make([]float64, t.Len())
	for i, n := range t.rest.nodes {
		weights[i] = n.Weight
	}
	return weights
}
