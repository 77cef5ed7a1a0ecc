package main

import (
	"context"
	"errors"
	"os"
	"path/filepath"

	"github.com/distkit/distkit/examples/internal/client"
	"github.com/distkit/distkit/examples/internal/storage"
)

// killZone crashes every node in one zone and counts the requests that fail with strict quorums.
// For comparison, it then crashes the same nodes in a cluster without zone-aware placement.
func (s *scenario) killZone(ctx context.Context) (t Tally, err error) {
	if err := withTimeout(ctx, waitTimeout, s.cluster.AwaitAgreement); err != nil {
		return t, err
	}
	var dead []string
	for _, m := range s.cluster.Members() {
		if m.Zone == lostZone {
			dead = append(dead, m.ID)
		}
	}
	d := s.driver
	d.client.Query = "strict=1"
	defer func() { d.client.Query = "" }()
	if t, err = s.withNodesDown(ctx, s.cluster, d, dead, func() Tally { return s.sendTraffic(ctx, 0.15) }); err != nil {
		return t, err
	}
	s.report.zones = t
	s.report.zoneless, err = s.runZoneless(ctx, dead)
	return t, err
}

// withNodesDown crashes the dead nodes, calls traffic, and restarts them.
func (s *scenario) withNodesDown(ctx context.Context, c *Cluster, d *driver, dead []string, traffic func() Tally) (t Tally, err error) {
	for _, name := range dead {
		if err := ensureStopped(c, name); err != nil {
			return t, err
		}
	}
	t = traffic()
	for _, name := range dead {
		if err := ensureRunning(c, name); err != nil {
			return t, err
		}
	}
	return t, ctx.Err()
}

// runZoneless repeats the outage on a temporary cluster of the same size. All of its nodes are in
// one zone, so a key's replicas can be placed on any of them.
func (s *scenario) runZoneless(ctx context.Context, dead []string) (t Tally, err error) {
	settings := s.cluster.settings
	settings.Fsync = storage.FsyncOff
	dir := filepath.Join(s.cluster.dir, "zoneless")
	if err := os.RemoveAll(dir); err != nil { // a run that was killed leaves its directory behind
		return t, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	c, err := startCluster(dir, len(s.cluster.Members()), 1, settings, realPlatform())
	if err != nil {
		return t, err
	}
	defer func() { err = errors.Join(err, c.Close()) }()
	if err := withTimeout(ctx, waitTimeout, c.AwaitAgreement); err != nil {
		return t, err
	}
	client, err := newPacedClient(ctx, c, client.RouteAware)
	if err != nil {
		return t, err
	}
	client.Query = "strict=1"
	client.SinglePass = true
	d := &driver{client: client, clients: s.driver.clients, seed: s.driver.seed, work: s.driver.work, history: newHistory(), exact: newExactUsage()}
	traffic, stop := d.openTraffic()
	defer stop()
	return s.withNodesDown(ctx, c, d, dead, func() Tally { return d.sendTraffic(ctx, traffic, s.duration/20) })
}
