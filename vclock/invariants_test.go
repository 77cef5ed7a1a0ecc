//go:build invariants

package vclock

import (
	"testing"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/stretchr/testify/require"
)

func TestSiblingsInvariantsDetectCorruption(t *testing.T) {
	for want, corrupt := range map[string]func(s *Siblings[int]){
		`the newest value of "a" has dot 7`:      func(s *Siblings[int]) { s.live[0].dot.N = 7 },
		`value 2 of "a" follows value 2`:         func(s *Siblings[int]) { s.live[1].dot.N = 2 },
		`values of "a" follow those of "b"`:      func(s *Siblings[int]) { s.live = append(s.live[2:3:3], s.live[:2]...) },
		`counter 1 of "b" follows that of "b"`:   func(s *Siblings[int]) { s.seen.enc += s.seen.enc[len(s.seen.enc)-3:] },
		`the newest value of "b" has dot 1, but`: func(s *Siblings[int]) { s.seen = s.seen.Tick("b") },
	} {
		for name, change := range map[string]func(s Siblings[int]){
			"put":     func(s Siblings[int]) { s.Put(Clock{}, ResumeActor("c"), 9) },
			"discard": func(s Siblings[int]) { s.Discard(Clock{}) },
			"merge":   func(s Siblings[int]) { s.Merge(s) },
		} {
			t.Run(want+"/"+name, func(t *testing.T) {
				var s Siblings[int]
				for i, id := range []string{"a", "a", "b"} {
					s, _ = s.Put(Clock{}, ResumeActor(id), i)
				}
				corrupt(&s)
				testkit.BreaksInvariant(t, want, func() { change(s) })
			})
		}
	}
}

func TestCausalInvariantsDetectCorruption(t *testing.T) {
	stamp := func(dots ...Dot) Clock {
		c, err := Make(dots...)
		require.NoError(t, err)
		return c
	}
	for want, corrupt := range map[string]func(c *Causal[int]){
		"2 messages wait, but 3 are held": func(c *Causal[int]) { c.buffered[Dot{"x", 9}] = true },
		"is not buffered or was already delivered": func(c *Causal[int]) {
			delete(c.buffered, Dot{"b", 3})
			c.buffered[Dot{"x", 9}] = true
		},
		"an undelivered dependency": func(c *Causal[int]) { c.clock = c.clock.Tick("b").Tick("b") },
		"not one of its dependencies": func(c *Causal[int]) {
			c.waiting = map[Dot][]message[int]{{"x", 1}: c.waiting[Dot{"b", 2}]}
		},
		"3 messages wait, want at most 1": func(c *Causal[int]) {
			c.maxPending = 1
			c.buffered[Dot{"x", 9}] = true
		},
	} {
		t.Run(want, func(t *testing.T) {
			c, err := NewCausal[int](ResumeActor("a"), 10)
			require.NoError(t, err)
			for n := uint64(3); n <= 4; n++ {
				_, err = c.Receive("b", stamp(Dot{"b", n}), 0)
				require.NoError(t, err)
			}
			corrupt(c)
			testkit.BreaksInvariant(t, want, func() { _, _ = c.Receive("c", stamp(Dot{"c", 1}), 0) })
		})
	}
}
