package expr

// maxDiagram is the maximum number of vertices in a diagram, and of memoized steps. A
// threshold of n nodes needs n² vertices.
const maxDiagram = 1 << 20

// diagram stores reduced ordered binary decision diagrams over the nodes of an expression,
// in their order (Bryant 1986). Equal functions have the same number. 0 is false, and 1 is
// true. If the diagram overflows, it sets full, and all later results are invalid.
type diagram struct {
	index map[string]int32   // the level of each node
	at    []vertex           // the vertices, by their numbers
	known map[vertex]int32   // the inverse of at
	memo  map[[3]int32]int32 // the results of ite
	full  bool               // set by whichever step exceeds a limit
}

// vertex branches on whether the set has the node of its level.
type vertex struct{ level, no, yes int32 }

func newDiagram(nodes []string) *diagram {
	d := &diagram{
		index: make(map[string]int32, len(nodes)),
		known: make(map[vertex]int32),
		memo:  make(map[[3]int32]int32),
	}
	for i, name := range nodes {
		d.index[name] = int32(i)
	}
	end := vertex{level: int32(len(nodes))}
	d.at = append(d.at, end, end)
	return d
}

// node returns the number of the function that v describes. A vertex with equal branches is left out.
func (d *diagram) node(v vertex) int32 {
	if v.no == v.yes {
		return v.no
	}
	return d.intern(v)
}

// intern returns the number of v, and adds v if it is new.
func (d *diagram) intern(v vertex) int32 {
	if i, ok := d.known[v]; ok {
		return i
	}
	d.full = d.full || len(d.at) >= maxDiagram
	if d.full {
		return 0
	}
	i := int32(len(d.at))
	d.at = append(d.at, v)
	d.known[v] = i
	return i
}

// ite returns the function "if f then g else h". All other operations are built from it.
func (d *diagram) ite(f, g, h int32) int32 {
	switch {
	case f == 1 || g == h:
		return g
	case f == 0:
		return h
	case g == 1 && h == 0:
		return f
	}
	key := [3]int32{f, g, h}
	if r, ok := d.memo[key]; ok {
		return r
	}
	d.full = d.full || len(d.memo) >= 4*maxDiagram
	if d.full {
		return 0
	}
	level := min(d.at[f].level, d.at[g].level, d.at[h].level)
	f0, f1 := d.split(f, level)
	g0, g1 := d.split(g, level)
	h0, h1 := d.split(h, level)
	r := d.node(vertex{level, d.ite(f0, g0, h0), d.ite(f1, g1, h1)})
	d.memo[key] = r
	return r
}

// split returns what is left of f if the set lacks the node of a level, and if it has that node.
func (d *diagram) split(f, level int32) (no, yes int32) {
	if d.at[f].level == level {
		return d.at[f].no, d.at[f].yes
	}
	return f, f
}

// build returns the function of a gate. It decides a threshold member by member, where only
// the weight that is still needed matters.
func (d *diagram) build(g *gate) int32 {
	if len(g.kids) == 0 {
		return d.node(vertex{d.index[g.name], 0, 1})
	}
	kids := make([]int32, len(g.kids))
	rest := make([]int, len(g.kids)+1) // rest[i] is the weight of the members from i on
	for i := len(kids) - 1; i >= 0; i-- {
		kids[i] = d.build(g.kids[i])
		rest[i] = rest[i+1] + g.weight(i)
	}

	// from returns the function "the satisfied members from i on weigh at least need".
	type state struct{ i, need int }
	memo := make(map[state]int32)
	var from func(i, need int) int32
	from = func(i, need int) int32 {
		if need <= 0 {
			return 1
		}
		if rest[i] < need || d.full {
			return 0
		}
		s := state{i, need}
		if r, ok := memo[s]; ok {
			return r
		}
		d.full = d.full || len(memo) >= maxDiagram
		r := d.ite(kids[i], from(i+1, need-g.weight(i)), from(i+1, need))
		memo[s] = r
		return r
	}
	return from(0, g.need)
}
