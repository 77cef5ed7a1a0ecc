package main

import (
	"slices"
	"testing"

	"github.com/distkit/distkit/bench/bar"
)

// TestPicksExist checks that every pick names a comparison that its suite contains.
func TestPicksExist(t *testing.T) {
	found := 0
	for _, suite := range suites {
		s := suite()
		for _, p := range slices.Concat(picks[s.Package], behind[s.Package]) {
			if !slices.ContainsFunc(s.Bars, func(b bar.Bar) bool { return b.Name == p.Name && b.Peer.Impl == p.Peer }) {
				t.Errorf("%s has no bar %q against %q", s.Package, p.Name, p.Peer)
			}
			found++
		}
	}
	want := 0
	for _, p := range picks {
		want += len(p)
	}
	for _, p := range behind {
		want += len(p)
	}
	if found != want {
		t.Errorf("%d rows belong to a suite, want all %d", found, want)
	}
}
