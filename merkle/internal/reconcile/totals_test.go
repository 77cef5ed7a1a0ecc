package reconcile

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/stretchr/testify/require"
)

// evenSet has an entry at each even position, and counts the calls to Sum. It supports no other method.
type evenSet struct {
	Set
	sums int
}

func (e *evenSet) Sum(s Span) (sum Total) {
	e.sums++
	for h := s.Lo + s.Lo%2; h <= s.Last; h += 2 {
		sum.Add(Total{Count: 1, Lo: ^h, Hi: h * h})
	}
	return sum
}

// Totals must match the sum over single positions, while the domain switches among some that differ in
// only one edge or in length.
func TestDomainTotalsMatchDirectSums(t *testing.T) {
	domains := [][]Span{
		{{0, 4}, {7, 7}, {10, 16}, {20, 30}},
		{{0, 4}, {7, 7}, {10, 18}, {20, 30}},
		{{0, 4}, {7, 7}, {10, 16}},
		{{0, 30}},
	}
	rng := rand.New(rand.NewPCG(1, 2))
	set := new(evenSet)
	domain := domains[0]
	session := New(Config{Set: set})
	for range testkit.Cases(t, 2000) {
		if rng.IntN(4) == 0 {
			domain = domains[rng.IntN(len(domains))]
		}
		s := Span{Lo: rng.Uint64N(32)}
		s.Last = s.Lo + rng.Uint64N(32)
		var want Total
		for h := s.Lo; h <= s.Last; h++ {
			if slices.ContainsFunc(domain, func(d Span) bool { return d.Contains(h) }) {
				want.Add(set.Sum(Span{h, h}))
			}
		}
		totals := session.totalsOf(domain)
		require.Equal(t, want, totals.sum(s), "span %v of %v", s, domain)
	}
}

// Each span is summed once, even if it is empty, and even if every request has its own copy of the domain.
func TestDomainTotalsReuse(t *testing.T) {
	domain := []Span{{0, 4}, {7, 7}, {10, 16}}
	set := new(evenSet)
	session := New(Config{Set: set})
	for range 3 {
		totals := session.totalsOf(slices.Clone(domain))
		totals.sum(Everything)
	}
	require.Equal(t, len(domain), set.sums)
}
