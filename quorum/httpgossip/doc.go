// Package httpgossip runs the gossip protocol of a [gossip.Table] over HTTP: cluster membership
// and failure detection on the server and the client that a service already has.
//
//	table, err := gossip.New(name, gossip.WithCluster("shop"), gossip.WithReplaceableMembers())
//	err = table.Join(name, 1, zone)
//	node, err := httpgossip.New(table, "http://10.0.0.7:8080/gossip", seeds)
//	http.Handle("/gossip", node)
//	go node.Run(ctx)
//	for members := range table.Watch(ctx) {
//		// update the ring
//	}
//
// Most callers need [New], [Node.Run], [Node.Leave], [WithHTTPClient] and [WithErrorHandler].
// A [Node] is the [http.Handler], and is safe for concurrent use.
//
// A peer that hangs, redirects, sends too much or is not the member that was called costs only
// its own exchange.
//
// Everybody who can reach a Node can join the cluster, remove members, and make them send
// requests to a URL of their choice. TLS and authentication are those of your server and of
// [WithHTTPClient].
package httpgossip
