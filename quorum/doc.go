// Package quorum reads and writes replicated values with Dynamo-style quorums. It calls the
// replicas of a key, returns when enough of them have answered, and finishes the other writes in
// the background. It has sloppy quorums, read repair and hedged reads, and reports which replicas
// failed.
//
//	c, err := quorum.New(3, 2, 2) // n, r, w
//	...
//	receipt, err := quorum.Write(ctx, c, prefs, quorum.WriteOp{Call: put})
//	result, err := quorum.Read(ctx, c, prefs, quorum.Op[V]{Call: get, Merge: newest})
//
// prefs is the preference list of the key: its owners, and then possible fallback replicas, which
// take the place of owners that are down in a sloppy quorum. AppendOwners of package ring returns
// such a list. Call sends one request to one node, over a transport of your choice. Most callers
// need [New], [Read], [Write], [WithRepair] and [Coordinator.Close].
//
//   - [Coordinator]: the settings and the health of replicas; shared by all requests
//   - [Op], [WriteOp]: your functions for one read or write
//   - [Result], [Receipt]: the value, and which nodes answered, failed or are pending
//   - [Level]: One, Majority, All, or a level for each zone
//
// If R + W > N, a read sees the last completed write ([Coordinator.Strict]). That is weaker than
// linearizability, for which you need [RepairBlocking] and versions that order all writes. The
// answers of fallbacks ([WithSloppy]) count for R and W, but not for these guarantees. A replica
// may get a write twice, so versions must make it idempotent.
//
// It is not consensus, so do not use it for a log, a lock or an exact counter. It does not retry
// operations, and believes a replica that lies. The subpackages are:
//
//   - [github.com/distkit/distkit/quorum/httpquorum]: a transport over HTTP
//   - [github.com/distkit/distkit/quorum/hints]: hinted handoff
//   - [github.com/distkit/distkit/quorum/gossip]: membership and failure detection; httpgossip is its transport
//   - [github.com/distkit/distkit/quorum/expr]: quorum systems for zones, grids and leaders
//   - [github.com/distkit/distkit/quorum/pbs]: how stale the reads of partial quorums are
//
// The manual explains how to choose r and w, and how to change the owners of a key:
// https://github.com/distkit/distkit/blob/main/docs/quorum.md
package quorum
