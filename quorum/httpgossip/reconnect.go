package httpgossip

import (
	"net"
	"net/url"
	"slices"
)

// suggestsStaleDNS reports whether p's hostname should not lead to responder, the node that rejected
// a request for p. If it should, as with a gateway or a replaced member, reconnecting would only
// disrupt the healthy traffic that shares the connection.
func (n *Node) suggestsStaleDNS(p peer, responder string) bool {
	called, err := url.Parse(p.address)
	if err != nil || responder == "" || net.ParseIP(called.Hostname()) != nil {
		return false
	}
	sameHost := func(address string) bool {
		u, err := url.Parse(address)
		return err == nil && u.Host == called.Host
	}
	if address := n.table.State(responder).Address; address != "" {
		return !sameHost(address)
	}

	// The responder's own host is unknown. If this one serves several members, assume a gateway.
	return !slices.ContainsFunc(n.up(), func(other peer) bool { return other.name != p.name && sameHost(other.address) })
}
