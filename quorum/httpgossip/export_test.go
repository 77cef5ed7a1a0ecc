package httpgossip

import (
	"context"
	"math/rand/v2"
)

// Round does what Run does in one interval, but on the caller's goroutine and with the caller's
// random numbers.
func (n *Node) Round(ctx context.Context, random *rand.Rand) {
	n.round(ctx, random, func(exchange func()) { exchange() })
}
