//go:build invariants

package tlog

import (
	"testing"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/merkle"
)

func TestInvariantsDetectCorruption(t *testing.T) {
	const n = 3000
	for want, corrupt := range map[string]func(s *store){
		"node 1 at level 2 ":        func(s *store) { s.node(2, 1)[0]++ },
		"node 2 at level 1 ":        func(s *store) { s.node(0, 5)[31]++ },
		"part 1 of the cached edge": func(s *store) { s.edges.cached.Load().hashes[1][7]++ },
		"cached edge has 2 parts for size ": func(s *store) {
			e := s.edges.cached.Load()
			e.hashes = e.hashes[:2]
		},
	} {
		for name, change := range map[string]func(l *Log){
			"append":     func(l *Log) { l.Append(nil) },
			"append all": func(l *Log) { l.AppendAll(make([][]byte, 3)) },
		} {
			t.Run(want+"/"+name, func(t *testing.T) {
				l := NewLog()
				l.AppendAll(make([][]byte, n))
				l.Root()
				l.Root() // populates the edge cache
				corrupt(l.store())
				testkit.BreaksInvariant(t, want, func() {
					for range n / 12 {
						change(l)
					}
				})
			})
		}
	}
}

func TestFrontierInvariantsDetectCorruption(t *testing.T) {
	f := NewFrontier()
	for range 7 {
		f.Append(merkle.Hash{})
	}
	f.hashes = append(f.hashes, merkle.Hash{})
	testkit.BreaksInvariant(t, "2 hashes for the entries [0, 8)", func() {
		f.Append(merkle.Hash{})
	})
}
