package tracker

import "fmt"

// verify checks that the result and the missed owners are consistent with the replica states.
func (t *Tracker) verify() error {
	var problem string
	all := t.tallyAll()
	met := t.isQuorum(t.direct.acked, all.acked, 0)
	switch {
	case t.missed&(all.acked|all.running) != 0:
		problem = "an owner is reported as missed, but may have the write"
	case t.result == Won && !met:
		problem = "the operation is marked as won without a quorum of acknowledgments"
	case t.result == Pending && (met || t.planned && all.running == 0):
		problem = "the operation is still pending with a quorum reached, or without a call in flight"
	default:
		return nil
	}
	return fmt.Errorf("%s\n%s", problem, t.Describe())
}

// verify checks that every pending key is still undecided and that b.pending matches their number.
func (b *Batch) verify() error {
	pending := 0
	for key, r := range b.results {
		if r != Pending {
			continue
		}
		pending++
		if r := b.evaluate(key); r != Pending {
			return fmt.Errorf("key %d of %d is pending, but its answers have %v the quorum already", key, len(b.results), r)
		}
	}
	if pending != b.pending {
		return fmt.Errorf("%d keys are pending, but %d are counted in Batch.pending", pending, b.pending)
	}
	return nil
}
