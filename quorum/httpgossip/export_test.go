package httpgossip

import (
	"context"
	"math/rand/v2"
)

// Round runs one interval of Run synchronously, using the given random source.
func (n *Node) Round(ctx context.Context, random *rand.Rand) {
	n.round(ctx, random, func(exchange func()) { exchange() })
}

// TimedOutPeers returns the number of peers whose next request will close its connection.
func (n *Node) TimedOutPeers() (count int) {
	for range n.timedOut.Range {
		count++
	}
	return count
}
