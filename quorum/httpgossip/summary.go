package httpgossip

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"

	"github.com/distkit/distkit/quorum/gossip"
	"github.com/distkit/distkit/quorum/internal/httpcall"
)

// An exchange with a member starts with a summary request. The summary travels in a header, as unpadded
// base64url, and the body is an ACK2 with no entries. A node that can expand the summary responds with
// its own in place of a delta. Any other node returns the empty response of an ACK2, and the full
// exchange follows. The same happens if a proxy strips the header.
const summaryHeader = "Gossip-Summary"

// maxSummary keeps the encoded header within 6 KiB, because common proxies reject headers over 8 KiB.
// It is enough for at least 4,300 nodes.
const maxSummary = 6 << 10 * 3 / 4

// emptyDelta returns a delta with the table's cluster name and no entries, or nil if the table does not
// use summaries. A table's own summary never holds a newer heartbeat, so it expands to such a delta.
func emptyDelta(table *gossip.Table) []byte {
	delta, _, _ := table.ExpandSummary(nil, table.AppendSummary(nil))
	return delta
}

// summaryFirst exchanges summaries with a peer, and falls back to pushPull if that does not
// synchronize the tables. For a seed it uses only pushPull, which also spreads the old departures
// that summaries omit. It does the same for a member marked down, whose summary cannot match
// because no node considers itself down.
func (n *Node) summaryFirst(ctx context.Context, p peer) error {
	if p.name != "" && n.table.Up(p.name) {
		// A proxy that strips the summary header also invalidates the request's signature.
		if done, err := n.exchangeSummaries(ctx, p); done || err != nil && !errors.Is(err, errForbidden) {
			return err
		}
	}
	return n.pushPull(ctx, p)
}

// exchangeSummaries sends a summary request, and reports whether that synchronized both tables.
func (n *Node) exchangeSummaries(ctx context.Context, p peer) (done bool, err error) {
	summary := n.table.AppendSummary(nil)
	if len(summary) == 0 || len(summary) > maxSummary {
		return false, nil
	}
	ctx, cancel := context.WithTimeout(ctx, n.timeout)
	defer cancel()
	const keepOpen = false
	request := message{delta: n.emptyDelta, summary: base64.RawURLEncoding.EncodeToString(summary)}
	response, _, err := n.call(ctx, p, request, keepOpen)
	if err != nil || len(response.delta) == 0 {
		return false, err
	}
	delta, ok, err := n.table.ExpandSummary(nil, response.delta)
	if !ok {
		return false, err
	}
	return true, n.table.Apply(delta)
}

// respondToSummary returns the response to a summary request with the given header value.
func (n *Node) respondToSummary(header string) (message, error) {
	if int64(base64.RawURLEncoding.DecodedLen(len(header))) > n.maxMessage {
		return message{}, fmt.Errorf("%w: %s has more than %d bytes", httpcall.ErrTooLarge, summaryHeader, n.maxMessage)
	}
	summary, err := base64.RawURLEncoding.DecodeString(header)
	if err != nil {
		return message{}, fmt.Errorf("%w: %s: %w", gossip.ErrCorrupt, summaryHeader, err)
	}
	delta, ok, err := n.table.ExpandSummary(nil, summary)
	if errors.Is(err, gossip.ErrNewerVersion) {
		return message{}, nil // lets a future release change the layout
	}
	if !ok {
		return message{}, err
	}
	// Build the summary before Apply, which can make a member auto-leave and change the hash.
	response := message{delta: n.table.AppendSummary(nil)}
	return response, n.table.Apply(delta)
}
