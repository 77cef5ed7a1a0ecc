package gossip

import "github.com/distkit/distkit/quorum/internal/namesake"

func init() { namesake.TakeClaim = takeClaim }

func takeClaim(table any) namesake.Claim {
	t := table.(*Table)
	t.mu.Lock()
	defer t.mu.Unlock()
	claim := t.claim
	t.claim = namesake.Claim{}
	return claim
}
