package assign

import "slices"

// leaders chooses the owner of each partition among the nodes that hold it. Every node
// owns its part of the partitions that it holds, rounded down or up, and as few
// partitions as possible change their owner.
type leaders struct {
	of     *assignment
	owners []int32 // by partition
	*flow
}

// lead returns the owner of each partition.
func (a *assignment) lead() []int32 {
	n := len(a.loads)
	quotas := make([]Quota, n)
	for i, load := range a.loads {
		quotas[i] = Quota{load / a.copies, (load + a.copies - 1) / a.copies}
	}
	l := &leaders{of: a, owners: make([]int32, a.partitions())}
	l.flow = newFlow(l, make([]int, n), quotas, a.partitions())
	l.begin()
	l.settle(newOwners)
	l.settle(keptOwners)
	l.minimize()
	return l.owners
}

func (l *leaders) partitions() int { return len(l.owners) }

func (l *leaders) partitionOf(vertex int) int { return vertex - l.hub() - 1 }

func (l *leaders) restart() { l.unlabel(l.hub()+1, l.partitions()) }

func (l *leaders) nextFor(s swap) int {
	if k := slices.Index(l.owners[s.p+1:], int32(s.out)); k >= 0 {
		return s.p + 1 + k
	}
	return l.partitions()
}

func (l *leaders) canExchange(p, out, in int) bool {
	return l.owners[p] == int32(out) && slices.Contains(l.of.row(p), int32(in))
}

// costs returns how many more owners change if node in replaces node out as the owner
// of p.
func (l *leaders) costs(p, out, in int) (changes int) {
	switch l.was(p) {
	case int32(out):
		return 1
	case int32(in):
		return -1
	}
	return 0
}

func (l *leaders) exchange(p, _, in int) { l.owners[p] = int32(in) }

// was returns the previous owner of p, or -1 if there was none or it was removed.
func (l *leaders) was(p int) int32 {
	if l.of.width == 0 {
		return -1
	}
	return l.of.held(p)[0]
}

// begin keeps the owners that still hold their partition. It gives each other partition
// to the node that lacks the most.
func (l *leaders) begin() {
	for p := range l.owners {
		l.owners[p] = -1
		if was := l.was(p); was >= 0 && slices.Contains(l.of.row(p), was) {
			l.owners[p] = was
			l.loads[was]++
		}
	}
	for p, owner := range l.owners {
		if owner >= 0 {
			continue
		}
		best := l.of.row(p)[0]
		for _, i := range l.of.row(p)[1:] {
			if l.loads[i]-l.quotas[i].High < l.loads[best]-l.quotas[best].High {
				best = i
			}
		}
		l.owners[p] = best
		l.loads[best]++
	}
}

// The partitions that one call of settle considers. A partition with a new owner can be passed
// on at no cost, so these go first.
const (
	newOwners  = false
	keptOwners = true
)

// settle passes partitions from owners that have too many to nodes that lack some, as
// long as there are any. kept is newOwners or keptOwners.
func (l *leaders) settle(kept bool) {
	for passed := true; passed; {
		passed = false
		for p, owner := range l.owners {
			if (owner == l.was(p)) != kept || l.gain(int(owner), -1) > 0 {
				continue
			}
			for _, i := range l.of.row(p) {
				if i != owner && l.gain(int(owner), -1)+l.gain(int(i), 1) < 0 {
					l.owners[p] = i
					l.loads[owner]--
					l.loads[i]++
					passed = true
					break
				}
			}
		}
	}
}

// relax shortens paths along the arcs of all partitions: from the owner to the other
// nodes that hold the partition. A changed owner costs as much as a move.
func (l *leaders) relax() (shorter bool) {
	for p, owner := range l.owners {
		part := l.hub() + 1 + p
		was := l.was(p)
		cost := int64(0)
		if owner == was {
			cost = 1
		}
		if l.shorten(int(owner), part, cost) {
			shorter = true
		} else if owner == was {
			continue // no arc of p has a negative cost, so only a new label can shorten a path
		}
		for _, i := range l.of.row(p) {
			cost := int64(0)
			if i == was {
				cost = -1
			}
			if i != owner {
				shorter = l.shorten(part, int(i), cost) || shorter
			}
		}
	}
	return shorter
}
