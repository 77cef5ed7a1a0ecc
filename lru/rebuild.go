package lru

// fitTable makes room in the table for one more entry: it grows the table or frees
// deleted slots.
func (c *core) fitTable() {
	t := &c.table
	if t.old != nil {
		c.move(movesPerInsert)
	} else if t.manyDeleted() && !t.shared && t.groupsFor(c.limit()) == t.count {
		c.purge()
	}
	if !t.fits() {
		c.remake(t.groupsFor(c.limit()), t.secret)
	}
}

// purge frees the deleted slots in the next run of groups without an empty slot. It works in
// place, so a full cache allocates nothing. Lock-free readers could miss an entry while it moves,
// so a shared table is rebuilt instead.
//
// purge empties one group after another and inserts its entries again. Each one lands in the same
// group or an earlier one. The run ends with the first group that had an empty slot, because no
// search passed that group.
func (c *core) purge() {
	t := &c.table
	if t.purged = t.next(t.purged); t.At(t.purged).empties() != 0 {
		return
	}
	for ; ; t.purged = t.next(t.purged) {
		g := t.At(t.purged)
		last := g.empties() != 0
		c.reinsert(t.emptyGroup(g))
		if last {
			return
		}
	}
}

// reinsert puts the first n nodes, which were taken from one group, into the table.
func (c *core) reinsert(nodes [groupSize]uint32, n int) {
	hashes := c.hashesOf(nodes, n)
	for k, hash := range hashes[:n] {
		c.table.insert(hash, nodes[k])
	}
}

// relieve rebuilds the table after entry i, which is in no list yet, was put far from where its
// search begins: larger if the table would grow soon anyway, and with a secret if that does
// not help. No secret separates keys for which a user's function returns the same hash.
func (c *core) relieve(hash, i uint32) {
	if c.fixedHash {
		return
	}
	t, far := &c.table, true
	rebuild := func(groups int, secret uint64) {
		t.remove(hash, i)
		c.remake(groups, secret)
		far = t.insert(hash, i)
	}
	if n := t.groupsFor(c.limit()); n > t.count {
		rebuild(n, t.secret)
	}
	if far {
		if secret, ok := t.rekey(c.stats.Inserts); ok {
			rebuild(t.count, secret)
		}
	}
}

// rebuiltAtOnce is the largest number of entries that remake moves at once. That takes some
// milliseconds. It is a variable for tests.
var rebuiltAtOnce = 1 << 15

// movesPerInsert is the number of groups that each insert moves. A rebuild must be finished before
// the next one is due; one group per insert would be enough for that.
const movesPerInsert = 2

// remake rebuilds the table with that many groups and that secret. If there are many entries, it only
// begins, and move continues.
func (c *core) remake(groups int, secret uint64) {
	t := &c.table
	if t.live > rebuiltAtOnce {
		for t.old != nil {
			c.move(t.old.count)
		}
		t.startMove(groups, secret)
		c.holder.publish()
		return
	}
	t.secret = secret
	t.reset(groups)
	for list := range c.heads {
		for i := c.at(list).newer; i != list; i = c.at(i).newer {
			t.insert(c.hashOf(i), i)
		}
	}
	c.holder.publish()
}

// move continues a rebuild in progress by that many groups.
func (c *core) move(groups int) {
	t := &c.table
	for ; groups > 0 && t.old != nil; groups-- {
		c.reinsert(t.takeGroup())
	}
	if t.old == nil {
		c.holder.publish()
	}
}
