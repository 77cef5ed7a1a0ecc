// Package nameconflict lets httpgossip query a gossip.Table for node name conflicts.
package nameconflict

// Claim is what a table has heard of another process with its own name. A few claims are normal after a
// restart, because the other members still have the records of the earlier process.
type Claim struct {
	Heard   bool   // a message had a later heartbeat or another address for the name
	Address string // that other address, or "" if no message had one
}

// TakeClaim returns what a *gossip.Table has heard since the last call. Package gossip sets it, because
// this package cannot import that one.
var TakeClaim func(table any) Claim
