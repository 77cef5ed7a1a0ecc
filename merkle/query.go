package merkle

// Summary returns the summary of the entries in r, in O(log n) time.
func (t *Tree) Summary(r Range) Summary {
	a, b, two := r.spans()
	s := t.sum(a)
	if two {
		s.Add(t.sum(b))
	}
	return summaryOf(s)
}

func (t *Tree) sum(s span) total {
	if t.root == nil {
		return total{}
	}
	if s == everything {
		return t.total
	}
	return t.below(s.Last, inclusive).Minus(t.below(s.Lo, exclusive))
}

// Whether below counts the entry at its position.
const (
	exclusive = false
	inclusive = true
)

// below returns the total of the entries before h, and of the one at h if withH is set.
func (t *Tree) below(h uint64, withH bool) (s total) {
	if withH && h == everything.Last {
		return t.total
	}
	x := t.root
	for level := t.height; ; level-- {
		i := x.find(h)
		s.Add(x.prefix(i))
		if level > 1 {
			x = x.kids[i]
			continue
		}
		l := x.leaves[i]
		p := x.place(i, h)
		if withH && p < l.n && l.e[p].Hash == h {
			p++
		}
		if p > l.n/2 {
			s.Add(x.totals[i])
			for q := p; q < l.n; q++ {
				s.Sub(t.keying.one(l.e[q].Hash, l.e[q].Version))
			}
			return s
		}
		for q := range p {
			s.Add(t.keying.one(l.e[q].Hash, l.e[q].Version))
		}
		return s
	}
}

// prefix returns the total of the first i children of x.
func (x *inner) prefix(i int) (s total) {
	for k := range x.totals[:i] {
		s.Add(x.totals[k])
	}
	return s
}

// part returns the indexes [from, to) of the entries of l that are in s.
func (l *leaf) part(s span) (from, to int) {
	if l.n == 0 {
		return 0, 0
	}
	from, to = l.find(s.Lo), l.n
	if l.e[l.n-1].Hash > s.Last {
		to = l.find(s.Last + 1)
	}
	return from, to
}

// rank returns the position of the entry that has k entries before it. k must be less than the number of
// entries.
func (t *Tree) rank(k uint64) uint64 {
	x := t.root
	for level := t.height; ; level-- {
		i := 0
		for ; i < x.n-1 && k >= x.totals[i].Count; i++ {
			k -= x.totals[i].Count
		}
		if level == 1 {
			return x.leaves[i].e[k].Hash
		}
		x = x.kids[i]
	}
}
