package wire

import "time"

// State is the response from /v1/state.
type State struct {
	Node    string      `json:"node"`
	Ring    string      `json:"ring"` // fingerprint of the node's ring
	Up      []string    `json:"up"`   // members believed to be up
	Keys    int         `json:"keys"`
	Hints   int         `json:"hints"` // hints held for other nodes
	Repairs RepairStats `json:"repairs"`

	Epoch     uint64  `json:"epoch"`               // latest committed purge epoch known to the node
	Stale     bool    `json:"stale"`               // the node may lack data: it just started, or its data predates Epoch
	Refilling bool    `json:"refilling,omitempty"` // the node started empty, and answers no reads until it has synced
	Change    *Change `json:"change,omitempty"`    // the ring change in progress, if any
}

// Change is one node's view of a ring change.
type Change struct {
	Add     string    `json:"add,omitempty"`    // the joining node
	Remove  string    `json:"remove,omitempty"` // the leaving node
	Decided bool      `json:"decided"`          // the reporting node has the new member list
	Since   time.Time `json:"since"`
	Expires time.Time `json:"expires"` // when the node will end the change by itself
}

// String returns the command that resumes the change.
func (c Change) String() string {
	if c.Add != "" {
		return "add " + c.Add
	}
	return "remove " + c.Remove
}

// RepairStats holds the statistics of repairs that a node initiated.
type RepairStats struct {
	Sessions  uint64 `json:"sessions"`
	Failed    uint64 `json:"failed"`     // failed sessions and rejected copies
	HashBytes uint64 `json:"hash_bytes"` // bytes of hashes and positions
	Copies    uint64 `json:"copies"`     // copies fetched or sent
	CopyBytes uint64 `json:"copy_bytes"`
}

// Plus returns the sum of s and o.
func (s RepairStats) Plus(o RepairStats) RepairStats {
	return RepairStats{
		Sessions:  s.Sessions + o.Sessions,
		Failed:    s.Failed + o.Failed,
		HashBytes: s.HashBytes + o.HashBytes,
		Copies:    s.Copies + o.Copies,
		CopyBytes: s.CopyBytes + o.CopyBytes,
	}
}

// Since returns the change in each counter since the snapshot before.
func (s RepairStats) Since(before RepairStats) RepairStats {
	return RepairStats{
		Sessions:  s.Sessions - before.Sessions,
		Failed:    s.Failed - before.Failed,
		HashBytes: s.HashBytes - before.HashBytes,
		Copies:    s.Copies - before.Copies,
		CopyBytes: s.CopyBytes - before.CopyBytes,
	}
}
