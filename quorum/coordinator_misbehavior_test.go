package quorum_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/quorum"
	"github.com/distkit/distkit/quorum/hints"
	"github.com/stretchr/testify/require"
)

// faults lists the ways in which a replica call or a hint store can misbehave. The first two
// replace testkit.Hangs and testkit.IsSlow, because quorum requires calls to honor context
// cancellation.
var faults = []struct {
	name string
	act  func(ctx context.Context) error
	how  testkit.Misbehavior // if set, overrides act
}{
	{name: "hangs", act: func(ctx context.Context) error {
		<-ctx.Done()
		return ctx.Err()
	}},
	{name: "takes 1 s", act: func(ctx context.Context) error {
		select {
		case <-time.After(time.Second):
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	}},
	{name: "returns an error", how: testkit.Fails},
	{name: "panics", how: testkit.Panics},
	{name: "is full", act: func(context.Context) error { return hints.ErrFull }},
	{name: "fakes success"}, // returns no data and stores nothing
}

// A faultCase is one row of the results table: an operation and the component that misbehaves.
type faultCase struct {
	name    string
	opts    []quorum.Option
	faulty  string // a call type and a node, such as "read a", or "hint" for the hint store
	request func(p *faultyCluster, ctx context.Context) error
}

func faultCases() []faultCase {
	type opts = []quorum.Option
	down := func(node string) quorum.Option { return quorum.WithHealth(newCluster().down(node)) }
	sloppy := quorum.WithSloppy(2)
	all := quorum.All()
	return []faultCase{
		{"`Read`: an owner", nil, "read a", (*faultyCluster).read},
		{"`Read`, hedged: an owner", opts{quorum.WithHedge(quorum.Hedge{})}, "read a", (*faultyCluster).read},
		{"`Read`, R = 1: the first owner", opts{quorum.WithReadLevel(quorum.One())}, "read a", (*faultyCluster).read},
		{"`Read`, R = 3, sloppy: an owner", opts{quorum.WithReadLevel(all), sloppy}, "read a", (*faultyCluster).read},
		{"`RepairAsync`: the stale owner", opts{quorum.WithRepair(quorum.RepairAsync)}, "repair b", (*faultyCluster).read},
		{"`RepairBlocking`: the stale owner", opts{quorum.WithRepair(quorum.RepairBlocking)}, "repair b", (*faultyCluster).read},
		{"`Write`: an owner", nil, "write c", (*faultyCluster).write},
		{"`Write`, W = 3, sloppy: an owner", opts{quorum.WithWriteLevel(all), sloppy}, "write c", (*faultyCluster).write},
		{"`Write`, W = 3, sloppy: a fallback", opts{quorum.WithWriteLevel(all), sloppy, down("c")}, "write d", (*faultyCluster).write},
		{"`Write`, an owner fails: the hint store", nil, "hint", (*faultyCluster).write},
		{"`Write`, an owner is down: the hint store", opts{down("c")}, "hint", (*faultyCluster).write},
		{"`WriteBatch`: an owner", nil, "write c", (*faultyCluster).batch},
	}
}

// faultyCluster simulates a cluster with one misbehaving component. Every owner has version 2 of
// every key, except that b has version 1 in the repair cases.
type faultyCluster struct {
	c      *quorum.Coordinator
	faulty string
	act    func(ctx context.Context) error // nil to fake success
}

func (p *faultyCluster) call(ctx context.Context, kind, node string) (version int, err error) {
	time.Sleep(ms)
	switch {
	case kind+" "+node == p.faulty && p.act == nil:
		return 0, nil
	case kind+" "+node == p.faulty:
		return 2, p.act(ctx)
	case p.faulty == "hint" && node == "c":
		return 0, errBoom
	case p.faulty == "repair b" && kind+node == "readb":
		return 1, nil
	case p.faulty == "repair b" && kind+node == "readc": // delay c so that b is in the read quorum
		time.Sleep(ms)
	case node > "c": // fallbacks have no hints
		return 0, nil
	}
	return 2, nil
}

func (p *faultyCluster) read(ctx context.Context) error {
	res, err := quorum.Read(ctx, p.c, abcde, quorum.Op[int]{
		Call:  func(ctx context.Context, t quorum.Target) (int, error) { return p.call(ctx, "read", t.Node) },
		Merge: func(a, b int) int { return max(a, b) },
		Same:  func(a, b int) bool { return a == b },
		Repair: func(ctx context.Context, t quorum.Target, _ int) error {
			_, err := p.call(ctx, "repair", t.Node)
			return err
		},
	})
	if err == nil && res.Value != 2 {
		return errors.New("stale value")
	}
	return err
}

func (p *faultyCluster) put(ctx context.Context, node string, _ []int) error {
	_, err := p.call(ctx, "write", node)
	return err
}

var errCallerPanics = errors.New("panic reaches the caller")

func (p *faultyCluster) write(ctx context.Context) (err error) {
	defer func() {
		if recover() != nil {
			err = errCallerPanics
		}
	}()
	_, err = quorum.Write(ctx, p.c, abcde, quorum.WriteOp{
		Call: func(ctx context.Context, t quorum.Target) error { return p.put(ctx, t.Node, nil) },
		Missed: func(string, error) {
			if p.faulty == "hint" && p.act != nil {
				ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
				defer cancel()
				_ = p.act(ctx)
			}
		},
	})
	return err
}

func (p *faultyCluster) batch(ctx context.Context) error {
	return errors.Join(quorum.WriteBatch(ctx, p.c, 2, func(int, []string) []string { return abc }, p.put)...)
}

// measure runs the given number of concurrent callers, each spreading its requests over 1.5
// seconds. It returns a table cell with the maximum latency and the percentage of requests that
// failed or returned a stale value.
func (p *faultyCluster) measure(ctx context.Context, request func(*faultyCluster, context.Context) error, callers, requests int) string {
	var (
		mu              sync.Mutex
		wg              sync.WaitGroup
		slowest         time.Duration
		wrong, panicked int
	)
	for range callers {
		wg.Go(func() {
			for range requests {
				start := time.Now()
				err := request(p, ctx)
				mu.Lock()
				slowest = max(slowest, time.Since(start))
				if err == errCallerPanics {
					panicked++
				} else if err != nil {
					wrong++
				}
				mu.Unlock()
				time.Sleep(1500 * ms / time.Duration(requests))
			}
		})
	}
	wg.Wait()
	text := slowest.String()
	if slowest > 10*ms { // round up, since the exact time depends on when overdue calls are detected
		text = fmt.Sprint("< ", slowest.Truncate(100*ms)+100*ms)
	}
	if wrong > 0 {
		text += fmt.Sprintf(", %d%% wrong", 100*wrong/(callers*requests))
	}
	if panicked > 0 {
		text += ", " + errCallerPanics.Error()
	}
	return text
}

// TestMisbehavior injects every fault into each component of each operation and compares the effect
// on requests with golden tables, which docs/quorum.md summarizes. The table for 64 callers lists
// only the rows that differ from the single-caller table.
func TestMisbehavior(t *testing.T) {
	shown := map[string]bool{}
	for _, load := range []struct {
		file              string
		callers, requests int
	}{{"misbehavior.md", 1, 100}, {"misbehavior-64.md", 64, 4}} {
		var table strings.Builder
		table.WriteString("| Operation and faulty component |")
		for _, f := range faults {
			table.WriteString(" " + f.name + " |")
		}
		table.WriteString("\n|---" + strings.Repeat("|---", len(faults)) + "|\n")
		for _, row := range faultCases() {
			cells := []string{row.name}
			for _, f := range faults {
				synctest.Test(t, func(t *testing.T) {
					if f.how != "" {
						misbehave := testkit.Misbehave(t, f.how, nil)
						f.act = func(context.Context) error { return misbehave() }
					}
					c := newCoordinator(t, 3, 2, 2, append(row.opts, quorum.WithMaxBackground(64), quorum.WithObserver(func(quorum.Event) {}))...)
					p := &faultyCluster{c: c, faulty: row.faulty, act: f.act}
					cells = append(cells, p.measure(t.Context(), row.request, load.callers, load.requests))
					synctest.Wait()
					require.LessOrEqual(t, c.Stats().Background, 32, "%s %s", row.name, f.name)
					closeAndCheck(t, c)
				})
			}
			if line := "| " + strings.Join(cells, " | ") + " |\n"; !shown[line] {
				shown[line] = true
				table.WriteString(line)
			}
		}
		testkit.Golden(t, "testdata/failures/"+load.file, []byte(table.String()))
	}
}
