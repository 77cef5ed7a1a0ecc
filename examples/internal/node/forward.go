package node

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"log"
	"slices"
	"time"

	"github.com/distkit/distkit/examples/internal/wire"
	"github.com/distkit/distkit/lru"
	"github.com/distkit/distkit/quorum"
)

// forward sends a request to the first owner that accepts it. A request is forwarded at most once,
// even if the owner has a different view of the ring.
//
// A write sent to a hung node cannot be retried elsewhere, because that node may still apply it.
// forward therefore prefers owners that respond to a probe in time. If none does, they may just be
// busy, so it tries them in preference order.
func (n *Node) forward(r *request, key string) ([]byte, error) {
	if r.forwarded() {
		return nil, fmt.Errorf("%w: %w", quorum.ErrUnavailable, errNotOwner)
	}
	owners := slices.DeleteFunc(n.owners(key), func(name string) bool { return !n.members.Up(name) })
	// An owner that fails the probe moves to the end of the list, where it is tried without a
	// probe.
	for i, probed := 0, len(owners); i < len(owners); i++ {
		if i < probed && !n.isResponsive(r.Context(), owners[i]) {
			owners = append(owners, owners[i])
			continue
		}
		body, err := n.forwardTo(owners[i], r)
		if err == nil {
			return body, nil
		}
		if !wire.Unsent(err) {
			log.Printf("%s: forwarding a %s to %s failed: %v", n.name, r.Method, owners[i], err)
			return nil, errMaybeDone
		}
	}
	return nil, fmt.Errorf("%w: %.100q", errNoOwner, key)
}

// forwardRead retries a failed strict read at an owner, and returns the original error if none
// responds. A node that is not a member takes no part in ring changes, so the fence rejects its reads
// of moving keys even if nothing is down (see fence.go).
func (n *Node) forwardRead(r *request, key string, failed error) ([]byte, error) {
	body, err := n.forward(r, key)
	if err != nil {
		return nil, failed
	}
	return body, nil
}

// forwardTo proxies a request to owner and relays the response.
func (n *Node) forwardTo(owner string, r *request) ([]byte, error) {
	req := r.Clone(r.Context())
	req.RequestURI = "" // must be empty in client requests
	req.Body = io.NopCloser(bytes.NewReader(r.body))
	req.ContentLength = int64(len(r.body))
	req.Header.Set(wire.HeaderForwarded, n.name)
	resp, err := n.peers.Do(owner, req)
	if err != nil {
		return nil, err
	}

	body, err := wire.ReadBody(resp)
	for _, name := range []string{wire.HeaderContext, wire.HeaderVersion, wire.HeaderUntouched, "Content-Type", "X-Content-Type-Options", "Retry-After"} {
		if v := resp.Header.Get(name); v != "" && err == nil {
			r.respHeader.Set(name, v)
		}
	}
	r.status = resp.StatusCode
	return body, err
}

const (
	probeTimeout  = 250 * time.Millisecond // how long to wait for a probe before trying the next owner
	probeInterval = 250 * time.Millisecond // minimum time between probes of the same owner
)

// probeCache is an interface so that the packages that import this one do not compile the cache again.
type probeCache interface {
	GetOrLoad(ctx context.Context, name string, probe func(context.Context, string) (bool, error)) (bool, error)
}

// newProbes returns a cache of each node's latest probe result. All forwarded writes share it, so
// that a busy node is not flooded with probes.
func newProbes() *lru.Concurrent[string, bool] {
	return must(lru.NewConcurrent[string, bool](1024, lru.WithTTL(probeInterval), lru.WithShards(1)))
}

// isResponsive reports whether a node responded to its latest probe in time. It sends a new probe
// if the cached result has expired.
func (n *Node) isResponsive(ctx context.Context, name string) bool {
	ok, _ := n.probes.GetOrLoad(ctx, name, func(ctx context.Context, name string) (bool, error) {
		ctx, cancel := context.WithTimeout(ctx, probeTimeout)
		defer cancel()
		_, err := n.call(ctx, name, "/i/get", replicaMessage(name, "", nil))
		return err == nil, nil
	})
	return ok
}
