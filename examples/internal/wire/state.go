package wire

import "time"

// State is the answer to /v1/state.
type State struct {
	Node    string      `json:"node"`
	Ring    string      `json:"ring"` // the fingerprint of the node's ring
	Up      []string    `json:"up"`   // members that seem to be up
	Keys    int         `json:"keys"`
	Hints   int         `json:"hints"` // hints that the node keeps for others
	Repairs RepairStats `json:"repairs"`

	Epoch  uint64  `json:"epoch"`            // the last epoch that the node knows to be committed
	Stale  bool    `json:"stale"`            // the node may lack data: it has just started, or its folder is older than Epoch
	Change *Change `json:"change,omitempty"` // the change of the ring in progress, if any
}

// Change is a change of the ring, as one node sees it.
type Change struct {
	Add     string    `json:"add,omitempty"`    // the node that joins
	Remove  string    `json:"remove,omitempty"` // the node that leaves
	Decided bool      `json:"decided"`          // the node has the new list of members
	Since   time.Time `json:"since"`
	Expires time.Time `json:"expires"` // then the node ends the change on its own
}

// String returns the command that resumes the change.
func (c Change) String() string {
	if c.Add != "" {
		return "add " + c.Add
	}
	return "remove " + c.Remove
}

// RepairStats counts the repairs that a node began.
type RepairStats struct {
	Sessions  uint64 `json:"sessions"`
	Failed    uint64 `json:"failed"`     // sessions that ended with an error, and copies that were refused
	HashBytes uint64 `json:"hash_bytes"` // bytes of hashes and positions
	Copies    uint64 `json:"copies"`     // copies that were fetched or sent
	CopyBytes uint64 `json:"copy_bytes"`
}

// Plus returns the sum of two nodes' counts.
func (s RepairStats) Plus(o RepairStats) RepairStats {
	return RepairStats{
		Sessions:  s.Sessions + o.Sessions,
		Failed:    s.Failed + o.Failed,
		HashBytes: s.HashBytes + o.HashBytes,
		Copies:    s.Copies + o.Copies,
		CopyBytes: s.CopyBytes + o.CopyBytes,
	}
}

// Since returns the difference from earlier counts.
func (s RepairStats) Since(before RepairStats) RepairStats {
	return RepairStats{
		Sessions:  s.Sessions - before.Sessions,
		Failed:    s.Failed - before.Failed,
		HashBytes: s.HashBytes - before.HashBytes,
		Copies:    s.Copies - before.Copies,
		CopyBytes: s.CopyBytes - before.CopyBytes,
	}
}
