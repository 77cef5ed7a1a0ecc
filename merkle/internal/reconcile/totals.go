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
	cached []Total // indexed like domain; nil for a single span
	known  []bool  // whether each element of cached has been computed
}

// totalsOf returns the totals of a domain, which the caller must not modify afterward. The session keeps
// the cache of one domain at a time.
func (s *Session) totalsOf(domain []Span) domainTotals {
	// A single span, usually the whole ring, saves too little to pay for allocating a cache.
	if len(domain) <= 1 {
		return domainTotals{set: s.Set, domain: domain}
	}
	if s.totals == nil || !slices.Equal(domain, s.totals.domain) {
		n := len(domain)
		s.totals = &domainTotals{set: s.Set, domain: domain, cached: make([]Total, n), known: make([]bool, n)}
	}
	return *s.totals
}

// sum returns the total of the local entries in both the session's domain and the given span.
func (s *Session) sum(in Span) Total {
	totals := s.totalsOf(s.Domain)
	return totals.sum(in)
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
	cacheable := t.cached != nil && part == t.domain[i]
	if !cacheable {
		return t.set.Sum(part)
	}
	if !t.known[i] {
		t.cached[i] = t.set.Sum(part)
		t.known[i] = true
	}
	return t.cached[i]
}
