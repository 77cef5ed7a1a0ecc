package merkle

import (
	"encoding/binary"

	"github.com/distkit/distkit/merkle/internal/reconcile"
)

// Summary identifies a set of entries by their number and the sum of their fingerprints
// modulo 2^128. It does not depend on the tree that holds them. Summaries of equal sets are
// equal. Those of different sets are equal with a probability of 2^-128; against an
// adversary, this holds only under a secret that the adversary does not know. Compare
// summaries with ==, and only those of trees with the same secret.
type Summary struct {
	Count uint64
	Sum   [16]byte // little-endian
}

// total is a summary to which entries can be added and from which they can be subtracted.
type total = reconcile.Total

// one returns the total of a single entry.
func (k *keying) one(h, v uint64) total {
	lo, hi := k.fingerprint(h, v)
	return total{Count: 1, Lo: lo, Hi: hi}
}

func summaryOf(a total) Summary {
	s := Summary{Count: a.Count}
	binary.LittleEndian.PutUint64(s.Sum[:8], a.Lo)
	binary.LittleEndian.PutUint64(s.Sum[8:], a.Hi)
	return s
}
