package assign

import (
	"slices"

	"github.com/distkit/distkit/internal/hash64"
)

// filler makes a first assignment that is nearly optimal. It keeps the old nodes of
// each partition as far as the zone rule allows. Then it gives more replicas to the
// nodes that have too few. It takes them from nodes that have too many, or assigns
// replicas that have no node. It draws these nodes at random, in proportion to the
// replicas that they lack. So the partitions of one node have their other replicas on
// all other nodes, which share its work when it fails.
type filler struct {
	*assignment
	lack  *sampler // by node: the replicas that it lacks to reach its lower quota
	room  *sampler // by node: the further replicas that it may take, up to its upper quota
	spare int      // nodes of a partition beyond the low ends of all zones' spans
	state uint64   // state of the random number generator
	rest  []int32  // scratch memory: a row without the node that leaves it
}

// fill makes the first assignment.
func (a *assignment) fill(seed uint64) {
	f := &filler{assignment: a, lack: newSampler(len(a.loads)), room: newSampler(len(a.loads)), spare: a.copies, state: seed}
	for _, s := range a.spans {
		f.spare -= s.Low
	}
	for i := range a.loads {
		f.count(i, 0)
	}
	for p := range a.partitions() {
		f.keep(p)
	}
	// Begin with the moves that help twice: a replica that must move anyway, or that
	// has no node, goes to a node that lacks one.
	f.relieve(excess, f.lack)
	f.tour(f.complete)
	f.relieve(excess, f.room)
	f.relieve(surplus, f.lack)
}

// tour visits all partitions, starting at a random one. The step is odd and the number
// of partitions is a power of two, so it reaches all of them. A random order prevents
// the same partitions from always moving first.
func (f *filler) tour(visit func(p int)) {
	last := f.partitions() - 1
	at := int(f.random() >> 33)
	step := int(f.random()>>33) | 1
	for range f.partitions() {
		visit(at & last)
		at = at&last + step
	}
}

func (f *filler) random() uint64 {
	f.state += 0x9E3779B97F4A7C15 // the step of SplitMix64
	return hash64.Mix(f.state, hash64.SaltRing)
}

// count adds by to the load of a node.
func (f *filler) count(node, by int) {
	f.loads[node] += by
	load := f.loads[node]
	q := f.quotas[node]
	f.lack.set(node, max(0, q.Low-load))
	f.room.set(node, max(0, q.High-max(load, q.Low)))
}

// keep fills the row of p with the nodes that held p before, if they still exist and
// the zone rule allows them. The free places follow.
func (f *filler) keep(p int) {
	row := f.row(p)
	n := 0
	for k := range row {
		row[k] = -1
	}
	for _, i := range f.held(p) {
		if i >= 0 && n < len(row) && f.takes(row[:n], int(i)) {
			row[n] = i
			n++
			f.count(int(i), 1)
		}
	}
}

// takes reports whether row, which does not contain node, may take it.
func (f *filler) takes(row []int32, node int) bool {
	zone := f.zones.Zone(node)
	count := 0
	spare := f.spare
	for k, i := range row {
		z := f.zones.Zone(int(i))
		if z == zone {
			count++
		}
		// nth counts the nodes of the same zone up to this one.
		nth := 1
		for _, j := range row[:k] {
			if f.zones.Zone(int(j)) == z {
				nth++
			}
		}
		if nth > f.spans[z].Low {
			spare--
		}
	}
	s := f.spans[zone]
	return count < s.Low || count < s.High && spare > 0
}

// excess returns the amount by which a load exceeds the upper quota, and surplus the
// amount by which it exceeds the lower one.
func excess(load int, q Quota) int  { return load - q.High }
func surplus(load int, q Quota) int { return load - q.Low }

// relieve moves replicas from nodes that have too many to nodes drawn from to, as long
// as that is possible. It moves at most one replica of a partition in each tour;
// otherwise the first partitions would move completely.
func (f *filler) relieve(tooMany func(load int, q Quota) int, to *sampler) {
	for moved := true; moved && to.sum > 0; {
		moved = false
		f.tour(func(p int) { moved = to.sum > 0 && f.relieveOne(p, tooMany, to) || moved })
	}
}

// relieveOne moves one replica of p away from its most overloaded node, and reports whether it did.
func (f *filler) relieveOne(p int, tooMany func(load int, q Quota) int, to *sampler) bool {
	row := f.row(p)
	over := -1
	maxOver := 0
	for k, i := range row {
		if i >= 0 && tooMany(f.loads[i], f.quotas[i]) > maxOver {
			over = k
			maxOver = tooMany(f.loads[i], f.quotas[i])
		}
	}
	if over < 0 {
		return false
	}
	out := row[over]
	f.rest = slices.DeleteFunc(append(f.rest[:0], row...), func(i int32) bool { return i < 0 || i == out })
	in := f.find(to, f.rest)
	if in < 0 {
		return false
	}
	row[over] = int32(in)
	f.count(int(out), -1)
	f.count(in, 1)
	return true
}

// complete fills the free places of p.
func (f *filler) complete(p int) {
	row := f.row(p)
	for k, i := range row {
		if i >= 0 {
			continue
		}
		in := f.find(f.lack, row[:k])
		if in < 0 {
			in = f.find(f.room, row[:k])
		}
		if in < 0 {
			in = f.any(row[:k])
		}
		row[k] = int32(in)
		f.count(in, 1)
	}
}

// find draws a node that row may take. It returns -1 if it finds none after a few
// tries.
func (f *filler) find(from *sampler, row []int32) int {
	const tries = 16
	for range tries {
		if from.sum == 0 {
			break
		}
		if i := from.draw(f.random()); !slices.Contains(row, int32(i)) && f.takes(row, i) {
			return i
		}
	}
	return -1
}

// any returns the node with the least load above its quota that row may take.
func (f *filler) any(row []int32) int {
	best := -1
	for i, load := range f.loads {
		better := best < 0 || load-f.quotas[i].High < f.loads[best]-f.quotas[best].High
		if better && !slices.Contains(row, int32(i)) && f.takes(row, i) {
			best = i
		}
	}
	return best
}
