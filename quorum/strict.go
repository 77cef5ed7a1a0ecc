package quorum

// Strict reports whether every read quorum intersects every write quorum, so that reads see the
// last completed write. It accounts for r and w, levels, quorum systems and fallbacks.
//
// With zone levels, the quorums must intersect for every placement of replicas. A majority in each
// zone intersects a majority in zone "a", but majorities in two zones need not intersect majorities
// in two others. With fallbacks, [WithPrimaries] must set pr + pw > n, because owners do not see
// the writes that fallbacks hold.
//
// This guarantee is weaker than linearizability; see the package documentation.
func (c *Coordinator) Strict() bool {
	switch {
	case c == nil || c.shared == nil:
		return false
	case c.pr+c.pw > c.n:
		return true
	case c.fallbacks > 0:
		return false
	case c.system != nil:
		return true
	}
	return intersect(c.n, c.read.level, c.write.level)
}

// intersect reports whether a set of level a and one of level b have a replica in common for
// every distribution of n replicas over zones. It searches for a distribution in which both
// levels hold on disjoint sets.
func intersect(n int, a, b Level) bool {
	if a.scope == everywhere && b.scope == everywhere {
		return a.share.of(n)+b.share.of(n) > n
	}
	if a.scope == everywhere {
		a, b = b, a
	}
	if a.scope == inZone && b.scope == inZone && a.zone != b.zone {
		return a.share.minimum()+b.share.minimum() > n
	}

	start := spread{left: n, a: a.wanted(), b: b.wanted()}
	if b.scope == everywhere {
		start.free = b.share.of(n)
	}
	s := search{a: a, b: b, dead: make(map[spread]bool)}
	named := a.scope == inZone || b.scope == inZone
	return !s.zone(start, named)
}

// minimum returns the smallest number of replicas that a share can need, over all sizes of a
// zone.
func (s share) minimum() int {
	if s.kind == exactly {
		return s.k
	}
	return 1
}

// wanted returns the number of zones in which the level must hold.
func (l Level) wanted() int {
	switch l.scope {
	case everywhere:
		return 0
	case someZones:
		return l.zones
	}
	return 1
}

// spread is what a search still has to distribute.
type spread struct {
	left int // replicas that are in no zone yet
	a, b int // zones in which level a and level b must still hold
	free int // replicas that a level without zones still needs for itself
}

// search looks for a distribution of replicas over zones in which two levels hold on disjoint sets.
type search struct {
	a, b Level
	dead map[spread]bool // the states that are known to lead to no such distribution
}

// zone reports whether the search succeeds from state at. It tries every size of the next zone and
// every choice of the levels that hold in it. named is set for the zone of an InZone level, which
// comes first.
func (s *search) zone(at spread, named bool) bool {
	if at.left == 0 {
		return at.a <= 0 && at.b <= 0 && at.free <= 0
	}
	if s.dead[at] || max(at.a, at.b, at.free) > at.left {
		return false
	}
	for size := 1; size <= at.left; size++ {
		for _, holdsA := range s.a.choices(named) {
			for _, holdsB := range s.b.choices(named) {
				next := at
				used := 0
				next.left -= size
				if holdsA {
					next.a--
					used += s.a.share.of(size)
				}
				if holdsB {
					next.b--
					used += s.b.share.of(size)
				}
				if used > size {
					continue
				}
				next.a, next.b = max(next.a, 0), max(next.b, 0)
				next.free = max(next.free-(size-used), 0)
				const named = false // only the first zone can be
				if s.zone(next, named) {
					return true
				}
			}
		}
	}
	if !named {
		s.dead[at] = true
	}
	return false
}

// choices returns the possible answers to whether the level holds in a zone.
func (l Level) choices(named bool) []bool {
	switch l.scope {
	case eachZone:
		return []bool{true}
	case someZones:
		return []bool{true, false}
	case inZone:
		return []bool{named}
	}
	return []bool{false}
}
