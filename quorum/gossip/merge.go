package gossip

import (
	"errors"
	"time"
)

var errZero = errors.New("gossip: Apply called on a zero Table; use New")

// Apply merges a delta into the table. It calls [Table.ApplyAt] with the current time.
func (t *Table) Apply(delta []byte) error { return t.ApplyAt(time.Now(), delta) }

// ApplyAt merges a delta into the table. It returns [ErrCorrupt] for a malformed message and
// [ErrIncompatible] for one from another cluster (see [WithCluster]), without applying either.
// Individual entries are skipped and counted in [Stats] if they would exceed [WithMaxNodes] or
// their incarnation is thousands of years in the future.
func (t *Table) ApplyAt(now time.Time, delta []byte) error {
	entries, contacts, cluster, err := parseDelta(delta)
	if err != nil {
		return err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.nodes == nil {
		return errZero
	}
	if err := t.acceptCluster(cluster); err != nil {
		return err
	}
	local := t.clock.read(now, t.interval)
	limit := counterLimit(now)

	// Merge membership records before liveness, because only suspicions from members count.
	changed := make([]bool, len(entries)) // whether each entry changed the table
	for i, e := range entries {
		if t.nodes[e.name] == nil && t.supersededByTombstone(e) {
			continue
		}
		if t.nodes[e.name] == nil && t.replaceable() && e.admin.leftNotRemoved() {
			// Store the departure directly as a tombstone. As an entry, it would restart the
			// WithForget timeout and be passed to the next new table, so it would never be
			// forgotten while new tables keep appearing.
			t.takeTombstone(e.name)
			t.addTombstone(e.name, e.admin)
			continue
		}
		if n, err := t.getOrAdd(e.name); err == nil {
			changed[i] = n.name == t.self && t.rejoin(n, e) || n.mergeAdmin(e)
		}
	}

	for i, e := range entries {
		n := t.nodes[e.name]
		switch {
		case n == nil && t.supersededByTombstone(e): // a stale message must not resurrect a node
			t.stats.Stale++
			continue
		case n == nil, e.version.incarnation > limit:
			t.stats.Refused++
			continue
		case n.name == t.self:
			changed[i] = t.refute(n, e) || changed[i]
		case n.admin.Status == Left && e.admin != n.admin:
			// This may be a new node that does not yet know that its predecessor with the same name
			// left. Keep the predecessor's version, so that the new node can tell that the
			// departure is not its own.
		default:
			changed[i] = t.mergeLiveness(n, e, local) || changed[i]
		}
		if changed[i] {
			t.stats.Applied++
		} else {
			t.stats.Stale++
		}
	}
	t.mergeContacts(contacts, limit)
	t.evaluateAll(local)
	return nil
}

// counterLimit returns the largest incarnation or contact revision that a table accepts. The limit
// grows with time, because a node refutes a forged value by using the next higher one. It is about
// 9,000 years ahead, so that a wrong clock cannot reach it.
func counterLimit(now time.Time) uint64 { return uint64(max(now.UnixMilli(), 0)) + 1<<48 }

// mergeAdmin merges an entry's membership record into n, and reports whether n changed. The higher
// generation wins, and winsTie breaks ties.
func (n *node) mergeAdmin(e entry) bool {
	a := e.admin
	if a.Generation < n.admin.Generation || a.Generation == n.admin.Generation && !winsTie(a, n.admin) {
		return false
	}
	n.admin = a
	n.adminVersion = e.version
	n.sumValid = false
	return true
}

// mergeLiveness merges another node's version and observers from a delta entry. A newer version
// counts as a heartbeat and clears the suspicion, while observers of the same version accumulate.
func (t *Table) mergeLiveness(n *node, e entry, now time.Time) (changed bool) {
	if n.version.after(e.version) {
		return false
	}
	if e.version.after(n.version) {
		if e.version.incarnation > n.version.incarnation {
			n.detector = detector{}
		}
		n.version = e.version
		n.suspicion = suspicion{}
		n.autoLeft = false
		n.sumValid = false
		n.detector.beat(now, t.interval, t.threshold)
		changed = true
	}
	for _, observer := range e.observers {
		if t.member(observer) && observer != t.self { // only TickAt adds this node as an observer
			if n.suspicion.add(observer, now, &t.config) {
				n.sumValid = false
				changed = true
			}
		}
	}
	return changed
}

// refute handles a delta entry about this node, and reports whether anything changed. It raises the
// incarnation if peers suspect the current version, or if the entry has a later version, which must
// come from another process or a forged message.
func (t *Table) refute(me *node, e entry) bool {
	if me.version.incarnation == 0 { // before the first tick
		old := t.priorIncarnation
		t.priorIncarnation = max(t.priorIncarnation, e.version.incarnation)
		return t.priorIncarnation != old
	}
	switch {
	case e.version.after(me.version):
		me.version.incarnation = e.version.incarnation + 1
		t.join.firstIncarnation = me.version.incarnation // lower incarnations belong to another process
		t.claim.Heard = true
	case e.version == me.version && len(e.observers) > 0:
		me.version.incarnation++
	default:
		return false
	}
	return true
}
