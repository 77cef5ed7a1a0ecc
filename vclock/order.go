package vclock

// Ordering is the relation between two clocks, and so between two events or versions.
type Ordering int8

// These are the results of Compare. Concurrent is Before|After.
const (
	Equal      Ordering = iota // both clocks have seen the same events
	Before                     // the other clock has seen all events of this one, and more
	After                      // this clock has seen all events of the other one, and more
	Concurrent                 // each clock has seen events that the other one has not
)

// String returns "equal", "before", "after" or "concurrent".
func (o Ordering) String() string {
	switch o {
	case Equal:
		return "equal"
	case Before:
		return "before"
	case After:
		return "after"
	case Concurrent:
		return "concurrent"
	}
	return "invalid"
}

// Compare returns the relation of c to o. c is Before o if no counter of c is larger than that of
// o and at least one is smaller. A missing counter is zero. Comparing equal clocks takes one
// comparison of strings. Compare allocates nothing.
func (c Clock) Compare(o Clock) Ordering {
	if c.enc == o.enc {
		return Equal
	}
	a, b := c.enc, o.enc
	order, i := alike(a, b, nil, Equal)
	for j := i; order != Concurrent; {
		if i == len(a) || j == len(b) {
			return order | compare(len(a)-i, len(b)-j)
		}
		var na, nb uint64
		na, nb, i, j = step(a, b, i, j)
		order |= compare(na, nb)
		if beginAlike(a, b, i, j) {
			run, n := alike(a[i:], b[j:], nil, Equal)
			order |= run
			i, j = i+n, j+n
		}
	}
	return Concurrent
}

// compare returns the relation of two counters.
func compare[N int | uint64](a, b N) Ordering {
	switch {
	case a < b:
		return Before
	case a > b:
		return After
	}
	return Equal
}

// Descends reports whether c has seen every event that o has seen, so that c is After o or Equal
// to it. A value with the context c may replace one with the context o.
func (c Clock) Descends(o Clock) bool { return c.Compare(o)&Before == 0 }

// Merge returns the clock that has seen every event that c or o has seen. It contains the larger
// of each pair of counters. If one clock descends from the other, Merge returns it and allocates
// nothing.
func (c Clock) Merge(o Clock) Clock { return c.bound(o, Before) }

// Meet returns the clock of the events that both c and o have seen. It contains the smaller of
// each pair of counters. The Meet of the clocks of all replicas contains the events that are
// known everywhere. If one clock descends from the other, Meet returns the other one and
// allocates nothing.
func (c Clock) Meet(o Clock) Clock { return c.bound(o, After) }

// bound merges c and o entry by entry. It takes the entry of o if the entry of c has the relation
// replaced to it: Before for Merge, and After for Meet.
func (c Clock) bound(o Clock, replaced Ordering) Clock {
	if c.enc == o.enc {
		return c
	}
	// Small clocks take one pass, into the stack. For others the first pass only finds the size.
	const small = 256
	var out []byte
	if len(c.enc)+len(o.enc) <= small {
		out = make([]byte, small)
	}
	switch order, size := splice(out, c.enc, o.enc, replaced); {
	case order == replaced:
		return o
	case order != Concurrent:
		return c
	case out != nil:
		return Clock{string(out[:size])}
	default:
		exact := make([]byte, size)
		splice(exact, c.enc, o.enc, replaced)
		return seal(exact)
	}
}

// splice returns the relation of a to b and the size of the result of bound. It writes that result
// to out, unless out is nil.
func splice(out []byte, a, b string, replaced Ordering) (order Ordering, size int) {
	put := func(s string) {
		if out != nil && s != "" {
			copy(out[size:], s)
		}
		size += len(s)
	}
	i, j := 0, 0
	for i < len(a) && j < len(b) {
		if beginAlike(a, b, i, j) {
			run, n := alike(a[i:], b[j:], out[min(size, len(out)):], replaced)
			order |= run
			size += n
			i, j = i+n, j+n
			if i == len(a) || j == len(b) {
				break
			}
		}
		na, nb, ea, eb := step(a, b, i, j)
		order |= compare(na, nb)
		if compare(na, nb) == replaced {
			put(b[j:eb])
		} else {
			put(a[i:ea])
		}
		i, j = ea, eb
	}
	if replaced == Before {
		put(a[i:])
		put(b[j:])
	}
	return order | compare(len(a)-i, len(b)-j), size
}
