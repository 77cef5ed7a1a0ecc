package gossip

// newcomer has what a node needs that joins on its own for the first time, with an empty
// disk. Its name may have belonged to a node that left, or to an earlier machine with another
// weight or zone. The others then send it that decision, and it answers with a new one.
type newcomer struct {
	began  uint64 // the first incarnation of this process
	joined Admin  // the last decision that this process made about itself
	rounds int    // further ticks in which the node may hear of an old decision
}

// rejoin makes this node join again if an entry has a decision about an earlier node with its name,
// and reports whether it did.
func (t *Table) rejoin(me *node, e entry) bool {
	if me.admin.Status != Member || e.admin.Generation < me.admin.Generation || !t.isEarlier(me, e) {
		return false
	}
	own := me.admin == t.newcomer.joined
	me.admin.Generation = e.admin.Generation + 1
	me.summed = false
	if own {
		t.newcomer.joined = me.admin
	}
	return true
}

// isEarlier reports whether the decision in e, which contradicts this node's own, is about an
// earlier node with the same name.
func (t *Table) isEarlier(me *node, e entry) bool {
	isNew := t.newcomer.rounds > 0
	switch {
	case e.admin.mayForget() && t.replaceable():
		// A predecessor that drains may leave at any time. It has seen the versions of this process
		// by then, so nothing tells its Leave from an operator's.
		return !t.leftItself
	case e.admin.Status != Member:
		return isNew && e.admin.mayForget() && !t.heardOfThis(me, e)
	case e.admin.Weight == me.admin.Weight && e.admin.Zone == me.admin.Zone, e.admin.Generation == removed:
		return false
	case e.admin.Generation == me.admin.Generation && me.admin == t.newcomer.joined:
		return true // a later decision would have a later generation
	}
	// Earlier releases send a decision with the latest version that they know, so in the first
	// exchange the version tells nothing.
	return t.newcomer.rounds == newsRounds || isNew && !t.heardOfThis(me, e)
}

// heardOfThis reports whether the member that made a decision had heard from this process. Then
// the decision is about this node, and not about an earlier one.
func (t *Table) heardOfThis(me *node, e entry) bool {
	return t.newcomer.began > 0 && e.version.incarnation >= t.newcomer.began && !e.version.after(me.version)
}

// settle counts a tick in which the node has been in contact with others. After some
// rounds, all old departures have arrived.
func (t *Table) settle(inTouch bool) {
	if inTouch && t.newcomer.rounds > 0 {
		t.newcomer.rounds--
	}
}
