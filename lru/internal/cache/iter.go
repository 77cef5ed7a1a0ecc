package cache

import "iter"

// cursor is an iteration in progress. If its next entry leaves the list, the slab moves the
// cursor.
type cursor struct {
	at, list uint32
	backward bool
	outer    *cursor
}

// leave moves c, and the iterations around it, away from node i.
func (c *cursor) leave(i, older, newer uint32) {
	for ; c != nil; c = c.outer {
		switch {
		case c.at != i:
		case c.backward:
			c.at = older
		default:
			c.at = newer
		}
	}
}

func (c *Cache[K, V]) All(backward bool) iter.Seq2[K, V] {
	return func(yield func(K, V) bool) {
		c.walk(backward, c.living(func(i uint32) bool { return yield(c.nodes.At(i).key, c.nodes.At(i).value) }))
	}
}

// living returns a function that calls visit for each entry, unless it had expired
// when the iteration began.
func (c *core) living(visit func(i uint32) bool) func(i uint32) bool {
	if c.life.wheel == nil {
		return visit
	}
	now := c.life.clock.Now()
	return func(i uint32) bool { return c.dead(i, now) || visit(i) }
}

func (c *core) walk(backward bool, visit func(i uint32) bool) {
	if c.table.live == 0 {
		return
	}
	cur := &cursor{backward: backward, outer: c.cursors}
	c.cursors = cur
	defer c.forget(cur)

	turns := c.table.live
	for at := range c.heads {
		list := c.inOrder(at)
		if backward {
			list = c.inOrder(c.heads - 1 - at)
		}
		cur.list, cur.at = list, list
		cur.step(c.at(list).older, c.at(list).newer)
		for ; turns > 0 && cur.at != list; turns-- {
			i := cur.at
			cur.step(c.at(i).older, c.at(i).newer)
			if !visit(i) {
				return
			}
		}
	}
}

func (c *cursor) step(older, newer uint32) {
	c.at = newer
	if c.backward {
		c.at = older
	}
}

// forget removes an iteration. It is the innermost one, unless the caller ended loops in
// another order with iter.Pull.
func (c *core) forget(done *cursor) {
	for p := &c.cursors; *p != nil; p = &(*p).outer {
		if *p == done {
			*p = done.outer
			return
		}
	}
}
