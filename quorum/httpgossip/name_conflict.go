package httpgossip

import (
	"cmp"
	"fmt"
	"time"

	"github.com/distkit/distkit/quorum/internal/nameconflict"
)

const (
	// maxOverlap is how long two processes may share a name before it is reported, which allows for
	// overlapping restarts.
	maxOverlap = 30 * time.Second
	// maxOverlapRounds extends maxOverlap for long intervals, because a restart causes claims for a
	// few rounds.
	maxOverlapRounds = 5
	// reportInterval is the minimum time between conflict reports.
	reportInterval = time.Minute

	// A conflict ends after quietRounds intervals without a claim, or quietTime if that is longer.
	// A claim and its refutation take several rounds to propagate, and longer in a large cluster.
	quietRounds = 20
	quietTime   = 10 * time.Second
)

// nameConflict detects two running processes with the same name. Each process mistakes the other's
// records for a predecessor's and refutes them, and its table records each refutation as a claim.
// Claims stop soon after a restart, but keep arriving during a conflict.
type nameConflict struct {
	first, last time.Time     // times of the conflict's first and latest claims
	longestGap  time.Duration // the longest time between consecutive claims
	address     string        // the other process's address, or "" if unknown
	reported    time.Time
}

// observe records one round's claim, and reports whether to call the error handler now.
func (c *nameConflict) observe(claim nameconflict.Claim, now time.Time, interval time.Duration) bool {
	if !claim.Heard {
		return false
	}
	if gap := now.Sub(c.last); gap > max(quietRounds*interval, quietTime) {
		*c = nameConflict{first: now, reported: c.reported}
	} else {
		c.longestGap = max(c.longestGap, gap)
	}
	c.last = now
	c.address = cmp.Or(claim.Address, c.address)

	// A process may overlap first with its predecessor and later with its successor. The time in
	// between is not a conflict, so exclude the longest gap.
	overlap := now.Sub(c.first) - c.longestGap
	if overlap < max(maxOverlap, maxOverlapRounds*interval) || now.Sub(c.reported) < reportInterval {
		return false
	}
	c.reported = now
	return true
}

// err returns the error to report for the conflict, with as much of the other process's address as may be shown.
func (c *nameConflict) err(name, address string) error {
	where := ""
	if address != "" {
		where = fmt.Sprintf(" at %.100q", address)
	}
	lasted := c.last.Sub(c.first).Round(time.Second)
	return fmt.Errorf("httpgossip: another process%s has used this node's name %q for %v; give each process a unique name", where, name, lasted)
}
