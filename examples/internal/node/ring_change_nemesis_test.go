package node

import (
	"context"
	"flag"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distkit/distkit/examples/internal/storage"
	"github.com/distkit/distkit/examples/internal/wire"
	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/stretchr/testify/assert"
)

var nemesisSeeds = flag.Uint64("nemesis.seeds", 0, "number of seeds for TestStrictRequestsUnderNemesis; 0 means a few")

// A strict read that succeeds must return the write that was acknowledged before it, whatever
// crashes, pauses, partitions and ring changes occur. Failing every request would satisfy that too, so
// the test also limits the requests that still fail after one retry. A seed fixes the random choices of
// faults and commands, but not the timing of calls, so a failure may need several runs to reproduce.
func TestStrictRequestsUnderNemesis(t *testing.T) {
	testkit.SkipIfShortOrInstrumented(t)
	seeds := *nemesisSeeds
	if seeds == 0 {
		seeds = testkit.Size[uint64](t, 1, 2)
	}
	var total nemesisCounts
	for seed := range testkit.Seeds(t, seeds) {
		synctest.Test(t, func(t *testing.T) {
			s := &nemesis{group: startChangeGroup(t), counts: &total, faults: map[string]fault{}}
			s.run(seed)
			assert.Empty(t, s.misses, "seed %d:\n%s", seed, strings.Join(s.events, "\n"))
		})
	}
	t.Logf("%+v", total)

	// One seed can spend much of its time with two owners down, so only many seeds have a stable rate.
	limit := 0.5
	if seeds >= 200 {
		limit = 0.05
	}
	assert.Less(t, float64(total.failedWrites)/float64(total.writes), limit)
	assert.Less(t, float64(total.failedReads)/float64(total.reads), 0.5)
}

// A nemesis injects faults into a group, while an operator changes the members and clients send strict
// requests.
//
// It stays within the limits that ring_change.go describes: faults are shorter than a lease, and no node
// loses a change to a crash or a cancellation while the change may be decided without its knowledge.
type nemesis struct {
	*group
	nodesMu chan struct{} // guards group.nodes; a channel, because a restart holds it while time passes

	mu       sync.Mutex
	counts   *nemesisCounts
	faults   map[string]fault
	fetching bool     // the command's last call was a fetch
	deciding bool     // a command has finished fetching, and none has succeeded since
	written  []string // the keys whose write was acknowledged
	misses   []string
	events   []string
}

// nemesisCounts counts changes, and the requests for keys that lose no calls on purpose.
type nemesisCounts struct{ changes, writes, retriedWrites, failedWrites, reads, failedReads int }

type fault string

const (
	crashed fault = "crashed"
	paused  fault = "paused"  // calls to and from the node hang
	cutOff  fault = "cut off" // the node reaches only clients and other nodes that are cut off
)

const nemesisTime = 90 * time.Second

func (s *nemesis) run(seed uint64) {
	s.nodesMu = make(chan struct{}, 1)
	s.setLinks(s.link)
	length := nemesisTime
	if *nemesisSeeds == 0 {
		length = testkit.Size(s.t, nemesisTime/4, nemesisTime)
	}
	ctx, cancel := context.WithTimeout(s.t.Context(), length)
	defer cancel()
	var wg sync.WaitGroup
	repeat := func(stream uint64, maxPause time.Duration, step func(*rand.Rand)) {
		rng := rand.New(rand.NewPCG(seed, stream))
		wg.Go(func() {
			for pause(ctx, upTo(rng, maxPause)) {
				step(rng)
			}
		})
	}
	repeat(0, 10*time.Second, s.injectFault)
	repeat(1, 40*time.Second, s.injectFault) // sometimes a second node at the same time
	repeat(2, 4*time.Second, s.operate)
	repeat(3, 200*time.Millisecond, func(rng *rand.Rand) {
		order := rng.Perm(len(s.names))
		key := fmt.Sprint("key-", rng.Uint64())
		if rng.IntN(2) == 0 {
			key = s.names[rng.IntN(len(s.names))] + lossy + key
		}
		wg.Go(func() { s.write(order, key) })
	})
	repeat(4, 200*time.Millisecond, func(rng *rand.Rand) {
		order := rng.Perm(len(s.names))
		age := rng.IntN(1 << rng.IntN(10))
		wg.Go(func() { s.read(order, age) })
	})
	wg.Wait()
	time.Sleep(settleTime) // let background calls finish
}

func upTo(rng *rand.Rand, d time.Duration) time.Duration { return time.Duration(rng.Int64N(int64(d))) }

// locked runs f while holding s.mu.
func (s *nemesis) locked(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f()
}

// withNodes runs f while no node is starting or stopping.
func (s *nemesis) withNodes(f func()) {
	s.nodesMu <- struct{}{}
	defer func() { <-s.nodesMu }()
	f()
}

func (s *nemesis) note(format string, args ...any) {
	s.locked(func() { s.events = append(s.events, time.Now().Format("04:05.000 ")+fmt.Sprintf(format, args...)) })
}

func (s *nemesis) faultOf(name string) (f fault) {
	s.locked(func() { f = s.faults[name] })
	return f
}

func (s *nemesis) isDeciding() (deciding bool) {
	s.locked(func() { deciding = s.deciding })
	return deciding
}

// A key that starts with a node's name and this marker loses all its writes to that node. A spare copy
// would otherwise hide most writes that have too few.
const lossy = "-misses-"

// link delays each call, and applies the faults to it.
func (s *nemesis) link(from, to string, r *http.Request) error {
	ctx, cancel := context.WithTimeout(r.Context(), s.client.Timeout)
	defer cancel()
	pause(ctx, rand.N(40*time.Millisecond))
	for ctx.Err() == nil && (s.faultOf(from) == paused || s.faultOf(to) == paused) {
		pause(ctx, 250*time.Millisecond)
	}
	if ctx.Err() != nil {
		return ctx.Err()
	}
	if from != "client" && (s.faultOf(from) == cutOff) != (s.faultOf(to) == cutOff) {
		return wire.ErrUnsent
	}

	switch r.URL.Path {
	case "/i/put":
		m := storage.NewReader(must(io.ReadAll(must(r.GetBody()))))
		m.Text() // the owner
		if strings.HasPrefix(m.Text(), to+lossy) {
			return wire.ErrUnsent
		}
	case "/i/fetch":
		s.locked(func() { s.fetching = true })
	case "/i/move":
		s.locked(func() {
			s.deciding = s.deciding || s.fetching
			s.fetching = false
		})
	}
	return nil
}

// injectFault subjects a healthy node to a fault, and later ends the fault.
func (s *nemesis) injectFault(rng *rand.Rand) {
	name := s.names[rng.IntN(len(s.names))]
	f := []fault{crashed, paused, cutOff}[rng.IntN(3)]
	duration := upTo(rng, 15*time.Second)
	injected := false
	s.withNodes(func() {
		if s.faultOf(name) != "" {
			return
		}
		if c := s.nodes[name].State().Change; f == crashed && c != nil && !c.Decided && s.isDeciding() {
			f = cutOff
		}
		injected = true
		s.note("%s %s", name, f)
		s.locked(func() { s.faults[name] = f })
		if f == crashed {
			s.kill(name)
		}
	})
	time.Sleep(duration)
	if !injected {
		return
	}
	s.withNodes(func() {
		if f == crashed {
			s.restart(name)
		}
		s.locked(func() { delete(s.faults, name) })
		s.note("%s is back", name)
	})
}

// operate runs a command at a random member. It resumes or cancels an interrupted change, or else
// adds or removes a random node.
func (s *nemesis) operate(rng *rand.Rand) {
	var n *Node
	s.withNodes(func() {
		running := slices.Sorted(maps.Keys(s.nodes))
		n = s.nodes[running[rng.IntN(len(running))]]
	})
	current := n.members.Ring()
	if _, member := current.Lookup(n.name); !member {
		return
	}
	target := rng.IntN(len(s.names))
	_, remove := current.Lookup(s.names[target])
	if c := n.State().Change; c != nil {
		if !s.isDeciding() && rng.IntN(3) == 0 {
			_, err := n.Cancel(n.Life())
			s.note("%s cancels: %v", n.name, err)
			return
		}
		target = max(0, slices.Index(s.names, c.Add+c.Remove))
		remove = c.Remove != ""
	}

	s.locked(func() { s.fetching = false })
	s.note("%s changes %s (remove: %t)", n.name, s.names[target], remove)
	var err error
	switch {
	case remove:
		_, err = n.Remove(n.Life(), s.names[target], nil)
	case n.members.Up(s.names[target]):
		_, err = n.Add(n.Life(), s.settings.Founders[target], nil)
	default:
		return
	}
	s.note("the command returned %v", err)
	s.locked(func() {
		s.fetching = false
		if err == nil {
			s.deciding = false
			s.counts.changes++
		}
	})
}

// request sends a strict request to a node, and retries once at another if it fails. It skips nodes
// that refuse the connection, like a load balancer. It returns the last status, or 0 after a timeout.
func (s *nemesis) request(order []int, method, key string) (status, attempts int) {
	for _, i := range order {
		_, _, err := wire.Send(s.t.Context(), s.peers("client"), s.names[i], method, keyPath+key+"?strict=1", nil, nil)
		if wire.Unsent(err) {
			continue
		}
		attempts++
		status = wire.Status(err)
		if err == nil {
			status = http.StatusOK
		}
		if !isFailed(status) || attempts == 2 {
			break
		}
	}
	return status, attempts
}

func isFailed(status int) bool {
	return status != http.StatusOK && status != http.StatusNoContent && status != http.StatusNotFound
}

func (s *nemesis) write(order []int, key string) {
	status, attempts := s.request(order, "PUT", key)
	s.locked(func() {
		if status == http.StatusNoContent {
			s.written = append(s.written, key)
		}
		if !strings.Contains(key, lossy) {
			s.counts.writes++
			if attempts > 1 {
				s.counts.retriedWrites++
			}
			if isFailed(status) {
				s.counts.failedWrites++
			}
		}
	})
}

// read reads the key that was acknowledged the given number of writes ago, if there is one.
func (s *nemesis) read(order []int, age int) {
	var key string
	s.locked(func() {
		if age < len(s.written) {
			key = s.written[len(s.written)-1-age]
		}
	})
	if key == "" {
		return
	}
	status, _ := s.request(order, "GET", key)
	s.locked(func() {
		if status == http.StatusNotFound {
			s.misses = append(s.misses, time.Now().Format("04:05.000 ")+key)
		}
		s.counts.reads++
		if isFailed(status) {
			s.counts.failedReads++
		}
	})
}
