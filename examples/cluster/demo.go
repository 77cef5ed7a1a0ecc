package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"time"

	"github.com/distkit/distkit/examples/internal/wire"
)

const (
	nodeCount     = 5
	zoneCount     = 3
	writers       = 8
	keysPerWriter = 250

	victim = "node-3" // killed, then restarted with its data
	wiped  = "node-5" // killed, then restarted with an empty directory

	waitTimeout = 2 * time.Minute // how long await polls before it gives up
)

// demo runs the script against five node processes. It kills and restarts one node, kills and wipes
// another, and finally kills all five simultaneously.
type demo struct {
	*fleet
	traffic      *traffic
	out          io.Writer
	stepDuration time.Duration // how long each step sends writes
	steps        int           // number of report rows printed so far
	acked        int           // acknowledged writes across all steps

	detectTime time.Duration    // time for all nodes to detect the victim's crash
	drainTime  time.Duration    // time to deliver the victim's hints after its restart
	refillTime time.Duration    // time to restore the wiped node's replicas
	hintCount  int              // hints stored for the victim while it was down
	refilled   int              // replicas on the wiped node after refillTime
	repaired   wire.RepairStats // repairs made during refillTime
}

// runDemo runs the script and prints its report. It returns an error if an acknowledged write was
// lost, or if a write failed while at most one node was down.
func (o options) runDemo(ctx context.Context, out io.Writer) (err error) {
	dir, err := os.MkdirTemp("", "cluster-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	s := o.settings
	f := newFleet(dir, nodeCount, zoneCount, "-n", fmt.Sprint(s.N), "-r", fmt.Sprint(s.R), "-w", fmt.Sprint(s.W),
		"-fsync", string(s.Fsync), "-repair-every", s.RepairEvery.String(), "-hint-rate", fmt.Sprint(s.HintRate), "-pause", o.pause.String(),
		fmt.Sprint("-sloppy=", !s.Strict))
	defer func() { err = errors.Join(err, f.close()) }()
	d := &demo{fleet: f, out: out, stepDuration: o.duration / 5}
	fmt.Fprintf(out, "distkit cluster: %d processes in %d zones, N=%d R=%d W=%d, memberlist, bbolt, fsync %s\n",
		nodeCount, zoneCount, s.N, s.R, s.W, s.Fsync)

	start := time.Now()
	for _, name := range f.names {
		if err := f.start(ctx, name); err != nil {
			return err
		}
	}
	d.traffic, err = newTraffic(ctx, f, s.N, writers, keysPerWriter)
	if err != nil {
		return err
	}
	defer d.traffic.close()
	if err := d.await(ctx, "membership to converge", d.membersAgree); err != nil {
		return err
	}
	formed := time.Since(start)

	fmt.Fprintf(out, "%-28s %9s %13s %7s %7s\n", "step", "writes/s", "p50/p99 ms", "failed", "hints")
	for _, step := range []struct {
		name string
		run  func(context.Context) (tally, error)
	}{
		{"load, all five up", d.load},
		{victim + " killed", d.killOne},
		{victim + " back", d.restart},
		{wiped + " killed, disk lost", d.killAndWipe},
		{wiped + " back, empty", d.refill},
		{"all killed, all back", d.killAll},
	} {
		t, err := step.run(ctx)
		if err == nil {
			err = d.printRow(ctx, step.name, t)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", step.name, err)
		}
	}
	return d.printFindings(ctx, formed)
}

// duringWrites sends writes for stepDuration and calls do a third of the way through.
func (d *demo) duringWrites(ctx context.Context, do func(context.Context) error) (tally, error) {
	writing, cancel := context.WithTimeout(ctx, d.stepDuration)
	defer cancel()
	done := make(chan tally, 1)
	go func() { done <- d.traffic.run(writing) }()
	err := sleep(ctx, d.stepDuration/3)
	if err == nil {
		err = do(ctx)
	}
	if err != nil {
		cancel()
	}
	return <-done, err
}

func sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-time.After(d):
		return nil
	}
}

func (d *demo) load(ctx context.Context) (tally, error) { return d.traffic.load(ctx), ctx.Err() }

func (d *demo) killOne(ctx context.Context) (tally, error) {
	return d.duringWrites(ctx, func(ctx context.Context) error {
		if err := d.kill(victim); err != nil {
			return err
		}
		killed := time.Now()
		err := d.await(ctx, "all nodes to notice the crash", d.membersAgree)
		d.detectTime = time.Since(killed)
		return err
	})
}

func (d *demo) restart(ctx context.Context) (t tally, err error) {
	d.hintCount, err = d.hints(ctx)
	if err != nil {
		return t, err
	}
	return d.duringWrites(ctx, func(ctx context.Context) error {
		if err := d.start(ctx, victim); err != nil {
			return err
		}
		start := time.Now()
		err := d.await(ctx, "hints to be delivered", func(ctx context.Context) (bool, error) {
			hintCount, err := d.hints(ctx)
			return hintCount == 0, err
		})
		d.drainTime = time.Since(start)
		return err
	})
}

func (d *demo) killAndWipe(ctx context.Context) (tally, error) {
	return d.duringWrites(ctx, func(context.Context) error {
		return errors.Join(d.kill(wiped), d.wipe(wiped))
	})
}

func (d *demo) refill(ctx context.Context) (tally, error) {
	refilled := make(chan error, 1)
	go func() { refilled <- d.measureRefill(ctx) }()
	writing, cancel := context.WithTimeout(ctx, d.stepDuration)
	defer cancel()
	t := d.traffic.run(writing)
	if err := <-refilled; err != nil {
		return t, err
	}
	return t, d.await(ctx, "replicas to converge", d.converged)
}

// measureRefill restarts the wiped node and waits until it has synced with the other owners.
func (d *demo) measureRefill(ctx context.Context) error {
	before, err := d.repairs(ctx)
	if err != nil {
		return err
	}
	start := time.Now()
	if err := d.start(ctx, wiped); err != nil {
		return err
	}
	err = d.await(ctx, wiped+" to sync", func(ctx context.Context) (bool, error) {
		s, err := d.traffic.client.State(ctx, wiped)
		d.refilled = s.Keys
		return !s.Stale, err
	})
	if err != nil {
		return err
	}
	d.refillTime = time.Since(start)
	after, err := d.repairs(ctx)
	d.repaired = after.Since(before)
	return err
}

// killAll kills all processes while clients are writing, then restarts them.
func (d *demo) killAll(ctx context.Context) (t tally, err error) {
	t, err = d.duringWrites(ctx, func(ctx context.Context) error {
		for _, name := range d.names {
			if err := d.kill(name); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return t, err
	}
	t.err = nil // writes are expected to fail while all processes are down
	for _, name := range d.names {
		if err := d.start(ctx, name); err != nil {
			return t, err
		}
	}
	if err := d.await(ctx, "membership to converge", d.membersAgree); err != nil {
		return t, err
	}
	return t, d.await(ctx, "replicas to converge", d.converged)
}

// printRow prints a step's results and the number of hints pending when it ended.
func (d *demo) printRow(ctx context.Context, name string, t tally) error {
	hints, err := d.hints(ctx)
	if err != nil {
		return err
	}
	d.steps++
	d.acked += t.acked
	fmt.Fprintf(d.out, "%-28s %9.0f %13s %7d %7d\n", fmt.Sprintf("%d %s", d.steps, name),
		float64(t.acked)/t.took.Seconds(), t.quantiles(), t.failed, hints)
	if t.err != nil {
		return fmt.Errorf("a write failed: %w", t.err)
	}
	return nil
}

// printFindings prints the recovery measurements and verifies every replica of every key.
func (d *demo) printFindings(ctx context.Context, formed time.Duration) error {
	p := func(name, format string, args ...any) {
		fmt.Fprintf(d.out, "%-9s"+format+"\n", append([]any{name}, args...)...)
	}
	p("members", "ring formed in %.1f s; all nodes detected within %.1f s that %s was down", formed.Seconds(), d.detectTime.Seconds(), victim)
	p("hints", "%d stored for %s, delivered %.1f s after it restarted", d.hintCount, victim, d.drainTime.Seconds())
	p("merkle", "%d replicas restored to %s's empty disk in %.1f s;", d.refilled, wiped, d.refillTime.Seconds())
	p("", "repairs sent %d bytes of data and %d bytes of hashes and positions", d.repaired.CopyBytes, d.repaired.HashBytes)
	copies, err := d.traffic.check(ctx)
	if err != nil {
		return err
	}
	p("check", "none of %d acknowledged writes was lost, and all %d replicas match", d.acked, copies)
	return nil
}

// membersAgree reports whether every running node lists exactly the running nodes as up.
func (d *demo) membersAgree(ctx context.Context) (bool, error) {
	running := d.running()
	for _, name := range running {
		s, err := d.traffic.client.State(ctx, name)
		if err != nil || !slices.Equal(s.Up, running) {
			return false, nil // the node may still be starting
		}
	}
	return true, nil
}

// hints returns the total number of pending hints on the running nodes.
func (d *demo) hints(ctx context.Context) (sum int, err error) {
	err = d.forEachState(ctx, func(s wire.State) { sum += s.Hints })
	return sum, err
}

// repairs returns the combined repair statistics of the running nodes.
func (d *demo) repairs(ctx context.Context) (sum wire.RepairStats, err error) {
	err = d.forEachState(ctx, func(s wire.State) { sum = sum.Plus(s.Repairs) })
	return sum, err
}

func (d *demo) forEachState(ctx context.Context, f func(wire.State)) error {
	for _, name := range d.running() {
		s, err := d.traffic.client.State(ctx, name)
		if err != nil {
			return err
		}
		f(s)
	}
	return nil
}

// converged reports whether all hints have been delivered and all replicas match.
func (d *demo) converged(ctx context.Context) (bool, error) {
	if hints, err := d.hints(ctx); err != nil || hints > 0 {
		return false, err
	}
	return d.traffic.replicasMatch(ctx)
}

// await polls cond until it returns true. Errors can be transient, for example just after a node
// starts, so await keeps polling and reports the last error only if waitTimeout expires or ctx is
// canceled.
func (d *demo) await(ctx context.Context, what string, cond func(context.Context) (bool, error)) error {
	ctx, cancel := context.WithTimeout(ctx, waitTimeout)
	defer cancel()
	var last error
	for {
		ok, err := cond(ctx)
		if ok && err == nil {
			return nil
		}
		if err != nil && ctx.Err() == nil {
			last = err
		}
		if err := sleep(ctx, 25*time.Millisecond); err != nil {
			return fmt.Errorf("waiting for %s: %w", what, cmp.Or(last, err))
		}
	}
}

func (t tally) quantiles() string {
	if len(t.latencies) == 0 {
		return "-"
	}
	ms := func(p float64) float64 { return float64(t.latencies[int(p*float64(len(t.latencies)-1))]) / 1e6 }
	return fmt.Sprintf("%.1f/%.1f", ms(0.5), ms(0.99))
}
