//go:build invariants

package smt

import (
	"encoding/binary"
	"testing"

	"github.com/distkit/distkit/internal/dev/testkit"
)

func TestInvariantsDetectCorruption(t *testing.T) {
	const n = 3000
	key := func(i int) []byte { return binary.BigEndian.AppendUint32(nil, uint32(i)) }
	for want, corrupt := range map[string]func(m *Map){
		"has a wrong hash of child ": func(m *Map) { m.root.child[1].child[0].hash[0][3]++ },
		"has no child 1": func(m *Map) {
			n := m.root
			for !n.child[0].isLeaf() {
				n = n.child[0]
			}
			n.child[1] = nil
		},
		"belongs in another subtree": func(m *Map) {
			c := &m.root.child[0].child
			c[0], c[1] = c[1], c[0]
		},
		"in a subtree that begins at":      func(m *Map) { m.root.child[0].bit = 0 },
		"which lacks hashes itself":        func(m *Map) { m.root.child[0].child[0].hashValid[1] = false },
		"map of 3001 keys has 3000 leaves": func(m *Map) { m.len++ },
	} {
		for name, change := range map[string]func(m *Map, i int){
			"set": func(m *Map, i int) {
				m.Set(key(i), key(i+1))
				m.Root()
			},
			"delete": func(m *Map, i int) {
				m.Delete(key(i))
				m.Set(key(i), nil)
				m.Root()
			},
		} {
			t.Run(want+"/"+name, func(t *testing.T) {
				m := New()
				for i := range n {
					m.Set(key(i), nil)
				}
				m.Root()
				corrupt(m)
				testkit.BreaksInvariant(t, want, func() {
					for i := range n / 15 {
						change(m, i)
					}
				})
			})
		}
	}
}
