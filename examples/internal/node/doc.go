// Package node implements a node of a replicated store in the style of Dynamo.
// examples/dynamo runs five nodes in one process, and examples/cluster runs each in a process
// of its own.
//
// [Start] starts a node. Its [Platform] provides a storage engine, such as that of package lsm, and
// [Members], which has the nodes of the cluster and finds out which are up. Package wire carries
// messages between nodes, and package client uses the public API.
//
// Begin with coordinator.go, which reads and writes keys, and node.go, which has the parts of a
// node. The other files have one job each:
//
//	copies.go                        the node's own copies
//	hints.go, members.go, gossip.go  nodes that are down
//	repair.go, rows.go, lease.go     anti-entropy
//	refill.go                        when a node that has started is current
//	actor.go, boot.go, context.go    the numbers of writes
//	epoch.go                         the rule that keeps deleted values deleted
//	tombstone_gc.go, catchup.go      its two promises, with purged_contexts.go
//	ring_change.go, operator.go      adding and removing members
//	usage.go, limits.go              counting and refusing requests, with admission.go
//	server.go, api.go, peers.go      HTTP, with forward.go, message.go and size.go
//	platform.go, view.go             for the program that runs the node, with source.go
//	upgrade.go                       the folders and nodes of earlier releases
package node
