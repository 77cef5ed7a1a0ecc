package quorum

import (
	"context"
	"errors"
	"math"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/anishathalye/porcupine"
	"github.com/distkit/distkit/quorum"
	"github.com/distkit/distkit/vclock/hlc"
	"github.com/stretchr/testify/require"
)

// version is a written value. Versions are totally ordered by the writer's timestamp, with ties
// broken by writer ID.
type version struct {
	at     hlc.Timestamp
	writer int
	value  int
}

func newer(a, b version) version {
	if b.at > a.at || b.at == a.at && b.writer > a.writer {
		return b
	}
	return a
}

// simulation runs one replicated register in virtual time. The seed determines every message delay
// and loss, which makes runs reproducible.
type simulation struct {
	seed     uint64
	start    time.Time
	stop     chan struct{}
	mu       sync.Mutex
	replicas map[quorum.Target]version
	history  []porcupine.Operation
	done     sync.WaitGroup
	clients  []*client
}

// stage is a client's quorum configuration during one phase of a run.
type stage struct {
	read, write *quorum.Coordinator // write is also used for the read that precedes a write
	prefs       []string
}

// newStage returns a stage that reads with c, and writes with a copy of c that has read repair
// disabled.
func newStage(c *quorum.Coordinator, prefs ...string) stage {
	return stage{c, must(c.With(quorum.WithRepair(quorum.RepairNone))), prefs}
}

const (
	clients      = 4
	simDuration  = 500 * time.Millisecond
	timeout      = 15 * time.Millisecond
	lossRate     = 0.03
	ackLoss      = 0.05
	slowRate     = 0.05
	slowBy       = 25 * time.Millisecond
	downFraction = 0.15
	downTime     = 40 * time.Millisecond
)

var errLost = errors.New("no response")

// messageRand returns the deterministic random source for one message's delay and loss.
func (l *simulation) messageRand(id uint64, node string) *rand.Rand {
	h := uint64(14695981039346656037) // FNV-1a
	for _, b := range []byte(node) {
		h = (h ^ uint64(b)) * 1099511628211
	}
	return rand.New(rand.NewPCG(l.seed, h^id*0x9E3779B97F4A7C15))
}

// down reports whether a node is currently down. Such a node does not respond, but keeps its data.
func (l *simulation) down(node string) bool {
	return l.messageRand(uint64(time.Since(l.start)/downTime), node+" crash").Float64() < downFraction
}

// deliver simulates a round trip to a node, calling act on its stored version. It ignores
// cancellation, so the request can take effect after the caller has stopped waiting.
func (l *simulation) deliver(id uint64, t quorum.Target, act func(*version)) error {
	rng := l.messageRand(id, t.Node)
	travel := func() {
		d := time.Duration(rng.ExpFloat64() * float64(time.Millisecond))
		if rng.Float64() < slowRate {
			d += slowBy
		}
		time.Sleep(d)
	}
	travel()
	if l.down(t.Node) || rng.Float64() < lossRate {
		time.Sleep(timeout)
		return errLost
	}
	l.mu.Lock()
	cell := l.replicas[t]
	act(&cell)
	l.replicas[t] = cell
	l.mu.Unlock()
	travel()
	if rng.Float64() < ackLoss {
		time.Sleep(timeout)
		return errLost
	}
	return nil
}

func (l *simulation) get(id uint64) func(context.Context, quorum.Target) (version, error) {
	return func(_ context.Context, t quorum.Target) (v version, err error) {
		err = l.deliver(id, t, func(cell *version) { v = *cell })
		return v, err
	}
}

func (l *simulation) put(id uint64, t quorum.Target, v version) error {
	return l.deliver(id, t, func(cell *version) { *cell = newer(*cell, v) })
}

// client runs operations sequentially.
type client struct {
	simulation *simulation
	id         int
	clock      *hlc.Clock // skewed relative to the other clients' clocks
	rng        *rand.Rand
	stage      chan stage // holds the current stage between operations; doubles as a lock
	ops        int
}

// input is a register read or write.
type input struct {
	write bool
	value int
}

func (c *client) run() {
	for {
		select {
		case <-c.simulation.stop:
			return
		case <-time.After(time.Duration(c.rng.Int64N(int64(2 * time.Millisecond)))):
		}
		s := <-c.stage
		c.ops++
		id := uint64(c.id)<<40 | uint64(c.ops)<<8
		call := time.Now()
		if c.rng.IntN(2) == 0 {
			if v, err := c.read(s, id); err == nil {
				c.record(call, input{}, v.value, time.Now())
			}
		} else {
			value := c.id*1000 + c.ops
			sent, err := c.write(s, id, value)
			switch {
			case err == nil:
				c.record(call, input{true, value}, 0, time.Now())
			case sent: // the write may take effect at any later time, or never
				c.record(call, input{true, value}, 0, time.Time{})
			}
		}
		c.stage <- s
	}
}

func (c *client) read(s stage, id uint64) (version, error) {
	res, err := quorum.Read(context.Background(), s.read, s.prefs, quorum.Op[version]{
		Call:   c.simulation.get(id),
		Merge:  newer,
		Same:   func(a, b version) bool { return a == b },
		Repair: func(_ context.Context, t quorum.Target, v version) error { return c.simulation.put(id|1, t, v) },
	})
	return res.Value, err
}

// write reads the latest version and then writes a newer one. If it fails, sent reports whether the
// write may still have taken effect.
func (c *client) write(s stage, id uint64, value int) (sent bool, err error) {
	res, err := quorum.Read(context.Background(), s.write, s.prefs, quorum.Op[version]{Call: c.simulation.get(id | 2), Merge: newer})
	if err != nil {
		return false, err
	}
	v := version{must(c.clock.Observe(res.Value.at)), c.id, value}
	_, err = quorum.Write(context.Background(), s.write, s.prefs, quorum.WriteOp{
		Call: func(_ context.Context, t quorum.Target) error { return c.simulation.put(id|3, t, v) },
	})
	e, ok := errors.AsType[*quorum.Error](err)
	return ok && e.Indeterminate(), err
}

func (c *client) record(call time.Time, in input, out int, end time.Time) {
	op := porcupine.Operation{ClientId: c.id, Input: in, Call: int64(call.Sub(c.simulation.start)), Output: out, Return: math.MaxInt64}
	if !end.IsZero() {
		op.Return = int64(end.Sub(c.simulation.start))
	}
	c.simulation.mu.Lock()
	defer c.simulation.mu.Unlock()
	c.simulation.history = append(c.simulation.history, op)
}

// simulate runs a simulation and returns its history. It calls system to get a function that
// returns each client's initial stage. If change is not nil, it runs concurrently with the clients.
func simulate(t *testing.T, seed uint64, system func() func(client int) stage, change func(*simulation)) []porcupine.Operation {
	l := &simulation{seed: seed}
	synctest.Test(t, func(t *testing.T) {
		l.start, l.stop = time.Now(), make(chan struct{})
		l.replicas = make(map[quorum.Target]version)
		first := system()
		for i := range clients {
			skew := time.Duration(i) * 3 * time.Millisecond
			clock := must(hlc.New(hlc.WithSource(func() time.Time { return time.Now().Add(skew) }), hlc.WithMaxDrift(time.Minute)))
			c := &client{simulation: l, id: i + 1, clock: clock, rng: rand.New(rand.NewPCG(seed, uint64(i))), stage: make(chan stage, 1)}
			c.stage <- first(i)
			l.clients = append(l.clients, c)
			l.done.Go(c.run)
		}
		if change != nil {
			change(l)
		}
		time.Sleep(time.Until(l.start.Add(simDuration)))
		close(l.stop)
		l.done.Wait()
		for _, c := range l.clients {
			require.NoError(t, (<-c.stage).read.Close(context.Background()))
		}
	})
	return l.history
}

// linearizable reports whether a single atomic register could have produced the history.
func linearizable(history []porcupine.Operation) bool {
	return porcupine.CheckOperations(porcupine.Model{
		Init: func() any { return 0 },
		Step: func(state, in, out any) (bool, any) {
			if in := in.(input); in.write {
				return true, in.value
			}
			return out == state, state
		},
	}, history)
}

// rotatedReplicas returns the three replicas in a different preference order for each client.
func rotatedReplicas(client int) []string {
	abc := []string{"a", "b", "c"}
	return slices.Concat(abc[client%3:], abc[:client%3])
}

// countSystem configures a register on three replicas with read quorum r and write quorum w. With
// r = w = 2 and RepairBlocking, this is the Attiya, Bar-Noy and Dolev (ABD) algorithm.
func countSystem(r, w int, opts ...quorum.Option) func() func(int) stage {
	return func() func(int) stage {
		c := must(quorum.New(3, r, w, opts...))
		return func(client int) stage { return newStage(c, rotatedReplicas(client)...) }
	}
}

const seeds = 24

// countLinearizable returns the number of seeds that produce a linearizable history.
func countLinearizable(t *testing.T, system func() func(int) stage) (n int) {
	for seed := range uint64(seeds) {
		if linearizable(simulate(t, seed, system, nil)) {
			n++
		}
	}
	return n
}
