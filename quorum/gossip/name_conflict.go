package gossip

import "github.com/distkit/distkit/quorum/internal/nameconflict"

func init() { nameconflict.TakeClaim = takeClaim }

func takeClaim(table any) nameconflict.Claim {
	t := table.(*Table)
	t.mu.Lock()
	defer t.mu.Unlock()
	claim := t.claim
	t.claim = nameconflict.Claim{}
	return claim
}
