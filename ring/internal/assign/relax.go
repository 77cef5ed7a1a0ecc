package assign

import "slices"

// relax shortens paths along the arcs of all partitions that [pruning] does not rule out.
func (a *assignment) relax() (shorter bool) {
	for i := range a.loads {
		a.viaPart[i], a.viaPlace[i] = -1, -1
	}
	for p := 0; p < a.partitions(); {
		a.updateLimits()
		// Updating the limits reads all nodes, so a batch is larger if there are many.
		for range max(minBatch, len(a.loads)) {
			if p = a.nextToVisit(p); p == a.partitions() {
				break
			}
			a.visit(p)
			a.survey(p)
			shorter = a.leave(p) || shorter
			shorter = a.comeBack(p) || shorter
			a.collect(p)
			p++
		}
		a.enterZones()
		a.enterPlaces()
	}
	for i := range a.loads {
		for _, via := range [...]int{a.viaPart[i], a.viaPlace[i]} {
			shorter = via >= 0 && a.shorten(via, i, 0) || shorter
		}
	}
	return shorter
}

// minBatch is the smallest number of partitions that relax visits before it updates the limits.
const minBatch = 64

// survey finds out which places of p are of the same zone.
func (a *assignment) survey(p int) {
	row := a.row(p)
	for k, i := range row {
		head := 0
		zone := a.zones.Zone(int(i))
		for a.zones.Zone(int(row[head])) != zone {
			head++
		}
		a.heads[k] = head
		a.counts[k] = 0
		a.counts[head]++
	}
}

// leave shortens paths along the arcs of nodes that leave partition p, and along the
// arcs between its zones. If the node held the partition before, leaving costs a move.
func (a *assignment) leave(p int) (shorter bool) {
	row := a.row(p)
	part := a.part(p)
	for k, i := range row {
		cost := int64(0)
		if slices.Contains(a.held(p), i) {
			cost = 1
		}
		shorter = a.shorten(int(i), a.place(p, a.heads[k]), cost) || shorter
	}
	for k, n := range a.counts {
		if n > a.spans[a.zones.Zone(int(row[k]))].Low {
			shorter = a.shorten(a.place(p, k), part, 0) || shorter
		}
	}
	for k, n := range a.counts {
		zone := a.zones.Zone(int(row[k]))
		if n > 0 && n < a.spans[zone].High {
			shorter = a.shorten(part, a.place(p, k), 0) || shorter
		}
	}
	return shorter
}

// collect adds the vertices of p that are worth entering to parts and places. All labels
// begin at 0, so only a negative one can lower those of nodes.
func (a *assignment) collect(p int) {
	for k, i := range a.row(p) {
		if a.counts[k] > 0 && a.dist[a.place(p, k)] < 0 {
			zone := a.zones.Zone(int(i))
			a.places[zone] = append(a.places[zone], a.place(p, k))
		}
	}
	if a.dist[a.part(p)] < 0 {
		a.parts = append(a.parts, p)
	}
}

// comeBack shortens paths along the arcs of nodes that held p before and return to it,
// which saves a move.
func (a *assignment) comeBack(p int) (shorter bool) {
	row := a.row(p)
	for _, j := range a.held(p) {
		if j < 0 || slices.Contains(row, j) {
			continue
		}
		from := a.part(p)
		if k := a.find(row, a.zones.Zone(int(j))); k >= 0 {
			from = a.place(p, k)
		}
		if a.shorten(from, int(j), -1) {
			a.slack = max(a.slack, a.slackOf(j))
			shorter = true
		}
	}
	return shorter
}

// find returns the first place in row with a node of that zone, or -1.
func (a *assignment) find(row []int32, zone int) int {
	return slices.IndexFunc(row, func(i int32) bool { return i >= 0 && a.zones.Zone(int(i)) == zone })
}

// offer replaces the vertex in via with v if the label of v is lower.
func (a *assignment) offer(via *int, v int) {
	if *via < 0 || a.dist[v] < a.dist[*via] {
		*via = v
	}
}

// enterZones offers the collected partitions to the nodes of the zones that they lack, and
// empties the list. The best partition is the right one for nearly all nodes.
func (a *assignment) enterZones() {
	best := a.nearest(func(int) bool { return true })
	if best < 0 {
		return
	}
	for zone, nodes := range a.byZone {
		if a.spans[zone].Low > 0 { // no partition lacks this zone
			continue
		}
		p := best
		if a.find(a.row(best), zone) >= 0 {
			p = a.nearest(func(p int) bool { return a.find(a.row(p), zone) < 0 })
		}
		if p < 0 {
			continue
		}
		for _, i := range nodes {
			a.offer(&a.viaPart[i], a.part(p))
		}
	}
	a.parts = a.parts[:0]
}

// nearest returns the suitable partition with the lowest label among those worth
// entering, or -1.
func (a *assignment) nearest(suitable func(p int) bool) int {
	best := -1
	for _, p := range a.parts {
		if (best < 0 || a.dist[a.part(p)] < a.dist[a.part(best)]) && suitable(p) {
			best = p
		}
	}
	return best
}

// enterPlaces offers the collected places to the nodes of their zones, and empties the
// lists. Again the best place is the right one for all nodes except the few in its partition.
func (a *assignment) enterPlaces() {
	for zone, places := range a.places {
		best := a.lowest(places, -1)
		if best < 0 {
			continue
		}
		row := a.row(a.partitionOf(best))
		for _, i := range a.byZone[zone] {
			from := best
			if slices.Contains(row, i) {
				from = a.lowest(places, i)
				if from < 0 {
					continue
				}
			}
			a.offer(&a.viaPlace[i], from)
		}
		a.places[zone] = places[:0]
	}
}

// lowest returns the place with the lowest label whose partition does not have node, or
// -1.
func (a *assignment) lowest(places []int, node int32) int {
	best := -1
	for _, v := range places {
		if (best < 0 || a.dist[v] < a.dist[best]) && !slices.Contains(a.row(a.partitionOf(v)), node) {
			best = v
		}
	}
	return best
}
