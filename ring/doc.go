// Package ring assigns keys to servers by consistent hashing: a hash ring with virtual nodes,
// weights and zones, rendezvous (HRW), Maglev and jump hashing, bounded loads, and shuffle
// sharding. A ring can give the same owners as ketama (libmemcached, twemproxy), nginx, Envoy or
// gRPC.
//
//	r, err := ring.New(ring.Nodes("a", "b", "c"))
//	id, ok := r.OwnerString("user:42")                // the owner
//	ids := r.AppendOwnersString(nil, "user:42", 3)    // the preference list
//	next, err := r.Add(ring.Node{ID: "d", Weight: 2}) // a new ring; r does not change
//	moves, err := ring.Moves(r, next, 3)              // the data to copy
//
// Most callers need [New], [Nodes], [Ring.OwnerString], [Ring.AppendOwnersString] and [Live].
//
//   - [Ring]: the default: constant-time lookups, minimal movement, and plans for moves
//   - [Live]: the current Ring, which can be replaced while others read it
//   - [Rendezvous]: up to a few dozen nodes: perfect balance, a few ns for each node
//   - [Maglev]: load balancers: shares within 1 %, but some keys move between nodes that stay
//   - [Table]: fixed partitions: exact shares and the fewest moves, kept by one process
//   - [Jump], [JumpBack]: numbered shards: no memory, but only the last one can be removed
//   - [Bounded]: limits the work in progress on each node, over any Locator
//
// All types are safe for concurrent use, except while you decode into them. Equal nodes and
// options give equal owners in every release and on every architecture; only a Table depends on
// its history. Placement is not consensus: give all processes the same nodes, and compare
// [Ring.Fingerprint]. If untrusted clients choose keys or node IDs, use [WithSecret].
//
// The placement and the stored forms are specified in
// https://github.com/distkit/distkit/blob/main/docs/formats.md.
package ring
