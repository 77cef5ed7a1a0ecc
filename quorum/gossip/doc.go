// Package gossip provides cluster membership and failure detection without a coordinator:
// push-pull gossip of heartbeats, a phi accrual failure detector (Hayashibara et al. 2004, in
// Cassandra's exponential form), and suspicion that several observers confirm (Lifeguard).
// Package httpgossip is its transport, and [Table] describes how to write your own.
//
//	table, err := gossip.New("node-1", gossip.WithCluster("shop"))
//	err = table.Join("node-1", 1, "zone-a")
//	node, err := httpgossip.New(table, url, seeds)
//	http.Handle("/gossip", node)
//	go node.Run(ctx)
//	for members := range table.Watch(ctx) {
//		// update the ring
//	}
//
// Most callers need [New], [WithCluster], [Table.Join], [Table.Watch], [Table.Up] and, unless they
// are a store, [WithReplaceableMembers].
//
//   - [Table]: what one node knows about all nodes; safe for concurrent use
//   - [State]: one node: its membership (Admin), its Liveness, its address and its metadata
//   - [Stats]: counts for metrics
//
// Membership and liveness are independent. Join, Leave and Remove change the membership, and
// heartbeats the liveness. By default a node that crashes is down after 21 to 31 seconds, and
// remains a member, so a crash moves no data.
//
// The package suits up to some thousands of nodes. It is not a consensus protocol: two nodes may
// see different members for some rounds. If an orchestrator or a database already knows the
// members, use that instead.
//
// Messages are not authenticated, so use a transport that accepts only members. The layouts of
// messages and stored tables are described in message.go.
package gossip
