package main

import (
	"context"
	"net/http"

	"github.com/distkit/distkit/examples/internal/client"
	"github.com/distkit/distkit/examples/internal/node"
	"github.com/distkit/distkit/examples/internal/wire"
	"github.com/distkit/distkit/ratelimit"
)

// A pacer is a transport that keeps every client but the flooder within node.ClientLimit, even if
// the whole workload comes from one client. If a node rejects a paced client, its limiter has a bug.
//
// Delayed requests can reach a node together with later ones, so the pacer reserves half of the
// burst for those in flight.
type pacer struct {
	next     http.RoundTripper
	rate     *ratelimit.Keyed
	inFlight *ratelimit.Slots
}

// newPacedClient returns a client for c that sends its requests through a pacer.
func newPacedClient(ctx context.Context, c *Cluster, route client.Route) (*client.Client, error) {
	half := node.ClientLimit.Burst / 2
	rate, err := ratelimit.NewKeyed(node.ClientLimit.WithBurst(half))
	if err != nil {
		return nil, err
	}
	inFlight, err := ratelimit.NewSlots(func(context.Context, string) (int, error) { return int(half), nil })
	if err != nil {
		return nil, err
	}
	paced := *c.client
	paced.Transport = pacer{next: c.client.Transport, rate: rate, inFlight: inFlight}
	return client.New(ctx, &paced, c.Addr, c.Members()[0].ID, route)
}

// RoundTrip sends r as soon as its client's limit allows.
func (p pacer) RoundTrip(r *http.Request) (*http.Response, error) {
	name := r.Header.Get(wire.HeaderClient)
	if name == flooder {
		return p.next.RoundTrip(r)
	}
	key := r.URL.Host + " " + name // each node has its own limiter
	release, err := p.inFlight.Wait(r.Context(), key)
	if err != nil {
		return nil, err
	}
	defer release()
	// Wait for the token last, so that every request that has one counts as in flight.
	if err := p.rate.WaitString(r.Context(), key, 1); err != nil {
		return nil, err
	}
	return p.next.RoundTrip(r)
}
