package reconcile

import (
	"iter"
	"slices"
)

// domainTotals computes totals of the local entries in one domain.
//
// Every round needs the total of each of the domain's spans several times, and computing one hashes
// the entries at both of its ends, so the results are cached. They never become stale, because the
// Set does not change during a session.
type domainTotals struct {
	set    Set
	domain []Span
	cached []Total // indexed like domain; allocated on first use
	known  []bool  // whether each element of cached has been computed
}

// setDomain switches to the given domain, and discards the cache if it was for a different one. The
// caller must not modify domain afterward.
func (t *domainTotals) setDomain(domain []Span) {
	if !slices.Equal(domain, t.domain) {
		*t = domainTotals{set: t.set, domain: domain}
	}
}

// sum returns the total of the entries in both the domain and s.
func (t *domainTotals) sum(s Span) (sum Total) {
	for _, total := range t.overlap(s) {
		sum = sum.Plus(total)
	}
	return sum
}

// overlap is like Overlap, but also yields the total of each intersection.
func (t *domainTotals) overlap(s Span) iter.Seq2[Span, Total] {
	return func(yield func(Span, Total) bool) {
		for i := firstEndingFrom(t.domain, s.Lo); i < len(t.domain) && t.domain[i].Lo <= s.Last; i++ {
			part := t.domain[i].intersect(s)
			if !yield(part, t.sumWithin(i, part)) {
				return
			}
		}
	}
}

// sumWithin returns the total of the entries in part, which lies within span i of the domain.
func (t *domainTotals) sumWithin(i int, part Span) Total {
	// A single span, usually the whole ring, saves too little to pay for allocating the cache.
	cacheable := len(t.domain) > 1 && part == t.domain[i]
	if !cacheable {
		return t.set.Sum(part)
	}
	if t.cached == nil {
		t.cached = make([]Total, len(t.domain))
		t.known = make([]bool, len(t.domain))
	}
	if !t.known[i] {
		t.cached[i] = t.set.Sum(part)
		t.known[i] = true
	}
	return t.cached[i]
}
