package hll

import (
	"fmt"
	"math/bits"

	"github.com/distkit/distkit/internal/invariants"
)

// With the invariants build tag, adding, merging and reducing end with a call to checkChange or
// checkInvariants. checkChange verifies a sample of earlier keys every time, but scans all
// registers only when invariants.History schedules it. Concurrent needs no checks, because any
// register value is valid and it caches no stats.

// keySample holds some of the keys added to a sketch. Adding one of them again must have no effect.
type keySample = invariants.Value[invariants.History]

// checkKeys returns an error if adding a sampled key again would change the sketch.
func checkKeys(sampled *keySample, isDuplicate func(h uint64) bool) error {
	for h := range sampled.Get().Keys() {
		if !isDuplicate(h) {
			return fmt.Errorf("key %#x was lost: adding it again would change the sketch", h)
		}
	}
	return nil
}

// check verifies that every token can be looked up and that the cached counts match the tokens.
func (t *tokenSet) check() error {
	n, counts := 0, zeroCounts{}
	for _, token := range t.sorted() {
		if !t.has(token) {
			return fmt.Errorf("token %#x is stored, but a lookup does not find it", token)
		}
		n++
		counts.add(token)
	}
	if n != int(t.n) || counts != t.counts() {
		return fmt.Errorf("set has %d tokens with zero counts %v, but the cached values are %d and %v", n, counts, t.n, t.counts())
	}
	return nil
}

func (s *Sketch) check() error {
	if err := s.tokens.check(); err != nil {
		return err
	}
	if len(s.regs) > 0 {
		switch {
		case len(s.regs) != 1<<s.p || s.tokens.n > 0:
			return fmt.Errorf("dense sketch has %d registers and %d tokens, want 2^%d registers and no tokens", len(s.regs), s.tokens.n, s.p)
		case !s.stale && s.stats != computeStats(s.regs, s.q()):
			return fmt.Errorf("cached sums are %+v, but the registers add up to %+v", s.stats, computeStats(s.regs, s.q()))
		}
	}
	return checkKeys(&s.sampled, s.isDuplicate)
}

// isDuplicate reports whether AddHash(h) would leave s unchanged.
func (s *Sketch) isDuplicate(h uint64) bool {
	x := remix(h)
	if len(s.regs) == 0 {
		return s.tokens.has(tokenOf(x))
	}
	return s.regs[x>>(64-s.p)] >= uint8(bits.LeadingZeros64(x<<s.p|1<<(s.p-1)))+1
}

func (s *Sketch) checkInvariants() { invariants.Check("hll.Sketch", s.check()) }

// checkChange checks s after AddHash(h).
func (s *Sketch) checkChange(h uint64) {
	if s.p == 0 {
		return // AddHash is panicking
	}
	s.sampled.Get().Add(h, 1)
	invariants.Check("hll.Sketch", checkKeys(&s.sampled, s.isDuplicate))
	if s.sampled.Get().Due(len(s.regs) + int(s.tokens.n)) {
		s.checkInvariants()
	}
}

func (e *ExaLogLog) check() error {
	if err := e.tokens.check(); err != nil {
		return err
	}
	if len(e.regs) > 0 {
		switch {
		case len(e.regs) != 1<<e.p || e.tokens.n > 0:
			return fmt.Errorf("dense sketch has %d registers and %d tokens, want 2^%d registers and no tokens", len(e.regs), e.tokens.n, e.p)
		case e.sums != nil && *e.sums != *newExaSums(e.regs, e.p):
			return fmt.Errorf("cached sums are %+v, but the registers add up to %+v", *e.sums, *newExaSums(e.regs, e.p))
		}
	}
	return checkKeys(&e.sampled, e.isDuplicate)
}

// isDuplicate reports whether AddHash(h) would leave e unchanged.
func (e *ExaLogLog) isDuplicate(h uint64) bool {
	x := remix(h)
	if len(e.regs) == 0 {
		return e.tokens.has(tokenOf(bits.RotateLeft64(x, tokenRestBits)))
	}
	i, k := e.locate(x)
	return exaCovers(e.regs[i], k)
}

func (e *ExaLogLog) checkInvariants() { invariants.Check("hll.ExaLogLog", e.check()) }

// checkChange checks e after AddHash(h).
func (e *ExaLogLog) checkChange(h uint64) {
	if e.p == 0 {
		return // AddHash is panicking
	}
	e.sampled.Get().Add(h, 1)
	invariants.Check("hll.ExaLogLog", checkKeys(&e.sampled, e.isDuplicate))
	// A register takes eight times as long to check as in a Sketch.
	if e.sampled.Get().Due(8*len(e.regs) + int(e.tokens.n)) {
		e.checkInvariants()
	}
}

// check verifies that the cached union equals the union of the panes.
func (w *Window) check() error {
	if len(w.panes) == 0 {
		return nil
	}
	union := &Sketch{p: w.p, keyed: w.keyed}
	for _, pane := range w.panes {
		if pane != nil {
			union.mergeFrom(pane)
		}
	}
	if !union.Equal(w.union) && !(union.IsEmpty() && w.union.IsEmpty()) {
		return fmt.Errorf("cached union (%v) differs from the union of the panes (%v)", w.union, union)
	}
	return nil
}

func (w *Window) checkInvariants() { invariants.Check("hll.Window", w.check()) }

// checkChange checks w after AddHashAt. Each pane runs its own checks.
func (w *Window) checkChange() {
	if len(w.panes) == 0 {
		return // AddHashAt is panicking
	}
	if w.sampled.Get().Due(len(w.panes) << w.p) {
		w.checkInvariants()
	}
}
