package quorum

import (
	"fmt"
	"slices"

	"github.com/distkit/distkit/quorum/internal/tracker"
)

// checkPrefs validates a preference list and truncates it to the owners plus at most the given
// number of fallbacks. op names the operation in errors.
func (c *Coordinator) checkPrefs(op string, prefs []string, fallbacks int) ([]string, error) {
	if len(prefs) < c.n {
		return nil, &Error{Op: op, reason: fmt.Errorf("%w: preference list has %d nodes, want %d", ErrUnavailable, len(prefs), c.n)}
	}
	prefs = prefs[:c.n+min(len(prefs)-c.n, fallbacks)]
	if node, ok := findDuplicate(prefs); ok { // a node must not count twice toward the quorum
		return nil, fmt.Errorf("quorum: node %q is listed twice", node)
	}
	return prefs, nil
}

// findDuplicate returns a node that appears more than once in prefs. It sorts a copy of a long
// list, and compares a short list pairwise to avoid allocating.
func findDuplicate(prefs []string) (node string, ok bool) {
	if len(prefs) > 16 {
		prefs = slices.Sorted(slices.Values(prefs))
		for i, node := range prefs[1:] {
			if node == prefs[i] {
				return node, true
			}
		}
		return "", false
	}
	for i, node := range prefs {
		for _, other := range prefs[:i] {
			// Node names often differ only at the end, so check the last byte before comparing in
			// full.
			if n := len(node); n == len(other) && (n == 0 || node[n-1] == other[n-1]) && node == other {
				return node, true
			}
		}
	}
	return "", false
}

// quorumFor returns the quorum for a key with the given owners. For a zone level, it builds a rule
// from the owners' zones. For a quorum system, it maps each owner to its bit in the system's rule,
// since the preference list may order the nodes differently.
func (c *Coordinator) quorumFor(need *requirement, owners []string) (q tracker.Quorum, err error) {
	q = need.Quorum
	switch {
	case c.system != nil:
		q.Bits = make([]uint8, len(owners))
		for i, node := range owners {
			bit, ok := c.nodeBits[node]
			if !ok {
				return q, fmt.Errorf("quorum: node %q is not in the system", node)
			}
			q.Bits[i] = bit
		}
	case need.level.scope != overall:
		q.Rule, err = need.level.zoneRule(owners, c.zones)
	}
	return q, err
}

// isUp reports whether the WithHealth function, if any, considers node to be up.
func (c *Coordinator) isUp(node string) bool { return c.health == nil || c.health(node) }
