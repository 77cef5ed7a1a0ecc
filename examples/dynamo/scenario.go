package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/distkit/distkit"
	"github.com/distkit/distkit/examples/internal/client"
	"github.com/distkit/distkit/examples/internal/node"
	"github.com/distkit/distkit/internal/sleep"
)

// victim is the node that the script crashes and later wipes.
const victim = "node-3"

// lostZone is the zone that the script takes down.
const lostZone = "zone-b"

// scenario runs the demo script. After the last phase, it waits for all requests to finish and all
// hints to be delivered, then checks every replica against the history.
type scenario struct {
	cluster     *Cluster
	driver      *driver
	duration    time.Duration // total time for the phases that send traffic
	report      *report
	showStep    func(step)    // displays the current step on the dashboard
	minStepTime time.Duration // minimum time for which each step is displayed

	traffic traffic
}

// A step describes the current part of the script for the dashboard.
type step struct {
	Number int    `json:"number"` // starts at 1; 0 before and after the script
	Of     int    `json:"of"`
	Title  string `json:"title"` // what the script is doing
	Watch  string `json:"watch"`
}

// A phase is one step of the script and produces one row of the report.
type phase struct {
	name         string // row label in the report
	title, watch string // text for the dashboard; see step
	run          func(context.Context) (Tally, error)
}

func (s *scenario) phases() []phase {
	newcomer := s.cluster.nextNode().ID
	return []phase{
		{
			"load", "Loading the data",
			"Watch the key counts grow. Each key is replicated across zones.", s.load,
		},
		{
			"steady", "Steady state",
			"Watch the dots in the ring: each is a request, with lines to its key's owners.", s.steady,
		},
		{
			victim + " down", fmt.Sprintf("%s crashes and misses %d deletes", victim, numKeysToDelete),
			"Watch the hints: other nodes store its writes, and no request fails.", s.kill,
		},
		{
			victim + " back", victim + " comes back with stale data",
			"Watch the hints drain to 0. No deleted key is resurrected.", s.revive,
		},
		{
			lostZone + " down", "All nodes in " + lostZone + " crash",
			"Watch the failed requests: the other two zones have replicas of every key.", s.killZone,
		},
		{
			"partition", "The network is partitioned",
			"Watch some requests fail by design: they require two owners, so only one side can write a key.", s.partition,
		},
		{
			"healed", "The network partition heals",
			"Watch the replicas converge. Conflicting writes are kept as siblings until a client merges them.", s.heal,
		},
		{
			victim + " wiped", victim + " crashes and loses its disk",
			"Watch the lost writes stay at 0, because other nodes have replicas.", s.wipe,
		},
		{
			victim + " empty", victim + " comes back with an empty disk",
			"Watch its keys return: Merkle trees find the missing data.", s.refill,
		},
		{
			"flood", "One client floods the store with requests",
			"Watch the Clients panel: only this client is rate limited.", s.flood,
		},
		{
			newcomer + " joins", newcomer + " joins",
			"Watch the ring: only the new node's share of the keys moves.", s.join,
		},
	}
}

// run runs the script and prints its report, which ends with a verdict unless the user stopped the
// script. It returns an error if a phase fails or an invariant is violated.
func (s *scenario) run(ctx context.Context) error {
	err := s.runSteps(ctx)
	stopped := err != nil && ctx.Err() != nil && !errors.Is(err, errViolated)
	if !stopped {
		s.report.printVerdict(err)
	}
	return err
}

// runSteps runs every phase and then the final checks.
func (s *scenario) runSteps(ctx context.Context) error {
	s.report.printHeader(s.cluster, s.driver)
	if err := withTimeout(ctx, waitTimeout, s.cluster.AwaitAgreement); err != nil {
		return err
	}
	var stop func()
	s.traffic, stop = s.driver.openTraffic()
	defer stop()
	phases := s.phases()
	steps := len(phases) + 1
	for i, p := range phases {
		showUntil := s.show(step{i + 1, steps, p.title, p.watch})
		tally, err := p.run(ctx)
		if err == nil {
			sleep.For(ctx, time.Until(showUntil))
			err = ctx.Err()
		}
		if err != nil {
			s.cluster.Heal() // in case the script stopped during the partition
			return fmt.Errorf("%s: %w", p.name, err)
		}
		state, err := s.cluster.State()
		if err != nil {
			return err
		}
		s.report.printRow(p.name, tally, state)
	}
	showUntil := s.show(step{steps, steps, "Traffic stops and every replica is verified", "Watch the replicas converge around the ring."})
	if err := s.quiesce(ctx); err != nil {
		return err
	}
	if err := s.report.printChecks(s.cluster, s.driver); err != nil {
		return err
	}
	sleep.For(ctx, time.Until(showUntil))
	return nil
}

// show displays a step on the dashboard and returns the earliest time to move on to the next one.
func (s *scenario) show(current step) time.Time {
	s.showStep(current)
	return time.Now().Add(s.minStepTime)
}

// finalTitle returns the dashboard's title for a script that finished with no failed checks.
func (s *scenario) finalTitle() string {
	if s.report.flood.result() == notMeasured {
		return "The script is over. No check failed, but the flood was too slow to reach the rate limit"
	}
	return "The script is over, and every check passed"
}

// sendTraffic sends requests for the given fraction of the script's duration.
func (s *scenario) sendTraffic(ctx context.Context, fraction float64) Tally {
	return s.driver.sendTraffic(ctx, s.traffic, time.Duration(fraction*float64(s.duration)))
}

func (s *scenario) load(ctx context.Context) (Tally, error) {
	return s.driver.load(ctx, s.cluster.mergedContext).then(s.driver.writeKeysToDelete(ctx)), nil
}

// steady measures both routing modes: it first sends requests to random nodes, as a load balancer
// would, and then directly to the owners. Afterward it checks the nodes' sketches against the exact
// counts.
func (s *scenario) steady(ctx context.Context) (Tally, error) {
	d := s.driver
	network := &s.cluster.network
	defaultRoute := d.client.Route
	measure := func(route client.Route, fraction float64) Tally {
		d.client.Route = route
		before := network.messages.Load()
		t := s.sendTraffic(ctx, fraction)
		s.report.routes = append(s.report.routes, routeTally{route, float64(network.messages.Load()-before) / float64(t.Count()), t})
		return t
	}
	t := measure(client.RouteAny, 0.05).then(measure(client.RouteAware, 0.15))
	d.client.Route = defaultRoute
	return t, s.checkUsage(ctx)
}

// checkUsage waits for the usage counts to reach every node and then verifies them.
//
// The nodes also count users' requests, so a node's total can reach the expected value while some
// of the script's counts are still in transit. A mismatch is therefore reported only if it
// persists.
func (s *scenario) checkUsage(ctx context.Context) error {
	want := s.driver.exact.total()
	err := withTimeout(ctx, waitTimeout, func(ctx context.Context) error {
		return await(ctx, "not every node has all counts", func() bool {
			return !slices.ContainsFunc(s.cluster.Running(), func(n *node.Node) bool {
				hot, _, err := n.Usage()
				return err != nil || hot.Total() < want
			})
		})
	})
	if err != nil {
		return err
	}

	var found []Violation
	var failed error
	// Ignore the timeout error, since found holds the actual violations.
	_ = withTimeout(ctx, convergeTimeout, func(ctx context.Context) error {
		return await(ctx, "the counts are wrong", func() bool {
			found, failed = s.compareUsage()
			return failed != nil || len(found) == 0
		})
	})
	s.report.violations = append(s.report.violations, found...)
	return errors.Join(failed, ctx.Err())
}

// compareUsage checks each running node's estimates against the exact counts.
func (s *scenario) compareUsage() (found []Violation, err error) {
	exact := s.driver.exact
	for _, n := range s.cluster.Running() {
		hot, clients, err := n.Usage()
		if err != nil {
			return nil, err
		}
		found = append(found, exact.check(hot, clients)...)
		s.report.hot = exact.formatHotKeys(hot, 3)
		s.report.clients = clients
		s.report.exactClients = exact.clientCount()
	}
	return found, nil
}

func (s *scenario) kill(ctx context.Context) (Tally, error) {
	if err := ensureStopped(s.cluster, victim); err != nil {
		return Tally{}, err
	}
	killed := time.Now()
	detected := make(chan error, 1)
	go func() {
		err := withTimeout(ctx, waitTimeout, s.cluster.AwaitAgreement)
		s.report.detectTime = time.Since(killed)
		detected <- err
	}()
	t := s.driver.deleteKeys(ctx).then(s.sendTraffic(ctx, 0.2))
	return t, <-detected
}

func (s *scenario) revive(ctx context.Context) (Tally, error) {
	if err := ensureRunning(s.cluster, victim); err != nil {
		return Tally{}, err
	}
	return s.sendTraffic(ctx, 0.1), nil
}

// partition splits the network and writes the same keys on both sides, first with a strict W=2
// quorum and then with W=1. The Tally covers only the requests made during the partition, which
// lasts until the next phase.
func (s *scenario) partition(ctx context.Context) (t Tally, err error) {
	// Start from identical replicas, so that only the partition can cause conflicts.
	if setup := s.driver.reconcile(ctx); setup.Failed > 0 {
		return t, setup.Error
	}
	if _, err := s.awaitConvergence(ctx, waitTimeout); err != nil {
		return t, err
	}

	sides := [][]string{nil, nil}
	for i, m := range s.cluster.Members() {
		side := min(1, i/3)
		sides[side] = append(sides[side], m.ID)
	}
	s.report.sides = sides
	if err := s.cluster.Partition(sides...); err != nil {
		return t, err
	}
	if err := withTimeout(ctx, waitTimeout, s.cluster.AwaitAgreement); err != nil {
		return t, err
	}

	for _, c := range []struct {
		w      int
		strict bool
		report *PartitionReport
	}{
		{w: min(2, s.cluster.settings.N), strict: true, report: &s.report.strict},
		{w: 1, report: &s.report.sloppy},
	} {
		var requests Tally
		*c.report, requests, err = s.driver.writeOnBothSides(ctx, c.w, c.strict, sides)
		if err != nil {
			return t, err
		}
		t = t.then(requests)
		c.report.Siblings, err = s.cluster.Conflicts(conflictPrefix)
		if err != nil {
			return t, err
		}
	}
	return t, nil
}

func (s *scenario) heal(ctx context.Context) (t Tally, err error) {
	s.cluster.Heal()
	if err := withTimeout(ctx, waitTimeout, s.cluster.AwaitAgreement); err != nil {
		return t, err
	}
	if _, err = s.awaitConvergence(ctx, waitTimeout); err != nil {
		return t, err
	}
	s.report.sloppy.Siblings, err = s.cluster.Conflicts(conflictPrefix)
	if err != nil {
		return t, err
	}
	t = s.driver.reconcile(ctx)
	return t, t.Error
}

func (s *scenario) wipe(ctx context.Context) (Tally, error) {
	if err := ensureStopped(s.cluster, victim); err != nil {
		return Tally{}, err
	}
	t := s.sendTraffic(ctx, 0.1)
	return t, s.cluster.Wipe(victim)
}

func (s *scenario) refill(ctx context.Context) (t Tally, err error) {
	existing, err := s.cluster.Inspect()
	if err != nil {
		return t, err
	}
	refilled := make(chan error, 1)
	go func() { refilled <- s.measureRefill(ctx, existing) }()
	t = s.sendTraffic(ctx, 0.1)
	if err := <-refilled; err != nil {
		return t, err
	}
	_, err = s.awaitConvergence(ctx, waitTimeout)
	return t, err
}

// measureRefill restarts the wiped node and waits until it has synced with the other owners. Only
// the existing keys count as restored, because clients keep adding new ones.
func (s *scenario) measureRefill(ctx context.Context, existing map[string]Replicas) error {
	before := s.cluster.RepairStats()
	start := time.Now()
	if err := ensureRunning(s.cluster, victim); err != nil {
		return err
	}
	n := s.cluster.runningNode(victim)
	if n == nil {
		return fmt.Errorf("%w: %s", errNotRunning, victim)
	}
	err := withTimeout(ctx, waitTimeout, func(ctx context.Context) error {
		return await(ctx, victim+" is still stale", func() bool { return !n.State().Stale })
	})
	if err != nil {
		return err
	}
	s.report.refillTime = time.Since(start)
	s.report.repairs = s.cluster.RepairStats().Since(before)
	restored := n.Tree()
	for key := range existing {
		if _, ok := restored.Get(distkit.HashString(key)); ok {
			s.report.refilled++
		}
	}
	return nil
}

// floodExtraTime is how much longer the flood may run if a slow machine has not yet exceeded the
// rate limit.
const floodExtraTime = 10 * time.Second

// flood runs the flooder alongside the normal traffic for 10% of the script's duration. On a slow
// machine, it continues until the flooder is first rejected, for up to floodExtraTime.
func (s *scenario) flood(ctx context.Context) (t Tally, err error) {
	flooding, cancel := context.WithCancel(ctx)
	defer cancel()
	done := make(chan error, 1)
	rejected := make(chan struct{})
	go func() {
		var err error
		s.report.flood, err = s.driver.flood(flooding, sync.OnceFunc(func() { close(rejected) }))
		done <- err
	}()
	duration := time.Duration(0.1 * float64(s.duration))
	time.AfterFunc(duration, func() {
		select {
		case <-rejected:
		case <-flooding.Done():
		}
		cancel()
	})
	t = s.driver.sendTraffic(flooding, s.traffic, duration+floodExtraTime)
	cancel()
	err = <-done
	s.report.flood.OthersRejected = t.RateLimited
	s.report.violations = append(s.report.violations, s.report.flood.violations()...)
	return t, err
}

func (s *scenario) join(ctx context.Context) (t Tally, err error) {
	joined := make(chan error, 1)
	go func() {
		var err error
		s.report.join, err = s.cluster.Add(context.WithoutCancel(ctx), s.cluster.nextNode())
		joined <- err
	}()
	t = s.sendTraffic(ctx, 0.15)
	return t, <-joined
}

// ensureStopped crashes a node unless it is already down.
func ensureStopped(c *Cluster, name string) error {
	if err := c.Kill(name); !errors.Is(err, errNotRunning) {
		return err
	}
	return nil
}

// ensureRunning starts a node unless it is already running.
func ensureRunning(c *Cluster, name string) error {
	if err := c.Start(name); !errors.Is(err, errRunning) {
		return err
	}
	return nil
}

// convergeTimeout is how long the final replicas and the usage counts may take to converge before
// the script reports a violation. waitTimeout bounds all other waits.
const (
	convergeTimeout = 15 * time.Second
	waitTimeout     = 2 * time.Minute
)

// awaitConvergence waits until all hints are delivered and all replicas match. It ignores
// differences in keys that users have modified, and returns the last state that it saw.
func (s *scenario) awaitConvergence(ctx context.Context, limit time.Duration) (state State, err error) {
	err = withTimeout(ctx, limit, func(ctx context.Context) error {
		var failed error
		err := await(ctx, "the replicas have not converged", func() bool {
			state, failed = s.cluster.State()
			return failed != nil || state.Hints == 0 && !s.driver.history.tracksAny(state.divergedKeys)
		})
		return errors.Join(err, failed)
	})
	return state, err
}

// quiesce waits for the final convergence and records whether it happened and how long it took.
func (s *scenario) quiesce(ctx context.Context) error {
	start := time.Now()
	state, err := s.awaitConvergence(ctx, convergeTimeout)
	took := time.Since(start)
	if err != nil && (ctx.Err() != nil || took < convergeTimeout) {
		return err
	}
	s.report.converged = err == nil
	s.report.convergeTime = took
	s.report.final = state
	s.report.printRow("quiet", Tally{}, state)
	return nil
}

// withTimeout calls f with a context that times out after d.
func withTimeout(ctx context.Context, d time.Duration, f func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, d)
	defer cancel()
	return f(ctx)
}
