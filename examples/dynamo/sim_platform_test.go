package main

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"hash/fnv"
	"io"
	"maps"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/distkit/distkit/examples/internal/node"
	"github.com/distkit/distkit/examples/internal/wire"
)

// sim is a seeded platform that runs in virtual time. It delays and drops messages, hangs
// processes, skews clocks, and provides the disks in sim_disk_test.go.
//
// A message's delay depends on its content and on how many times it has been sent, not on goroutine
// scheduling, so a given seed produces nearly the same run each time.
type sim struct {
	seed  uint64
	bug   injectedBug
	start time.Time
	nodes func(name string) *node.Node

	mu         sync.Mutex
	counts     map[string]uint64
	disks      map[string]*simDisk
	actorCount map[string]uint64
	faults     map[string]*nodeFaults
	drops      func(r *http.Request, body []byte) bool // selects messages to drop during a drill
	asleep     chan struct{}                           // non-nil while the cluster is suspended; closed when it resumes
}

// nodeFaults holds the faults currently injected into one node.
type nodeFaults struct {
	hung  chan struct{} // non-nil while the node is hung; closed when it resumes
	clock time.Duration // clock skew; positive means ahead
	disk  diskFault
}

func newSim(seed uint64, p injectedBug) *sim {
	return &sim{
		seed: seed, bug: p, start: time.Now(), counts: map[string]uint64{}, actorCount: map[string]uint64{},
		disks: map[string]*simDisk{}, faults: map[string]*nodeFaults{},
	}
}

func (s *sim) platform() Platform {
	return Platform{
		Open:  s.open,
		Actor: s.actor,
		Rand:  func(name string) *rand.Rand { return rand.New(rand.NewPCG(s.seed, s.draw("rand "+name))) },
		Now:   func(name string) time.Time { return time.Now().Add(s.fault(name).clock) },
		Wait: func(ctx context.Context, name string, d time.Duration) bool {
			return pause(ctx, d) == nil && s.awaitRunnable(ctx, name) == nil
		},
		Transport: s,
		Remove: func(dir string) error {
			s.mu.Lock()
			defer s.mu.Unlock()
			maps.DeleteFunc(s.disks, func(path string, _ *simDisk) bool { return strings.HasPrefix(path, dir+string(os.PathSeparator)) })
			return os.RemoveAll(dir)
		},
	}
}

func (s *sim) actor(name string) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.actorCount[name]++
	return fmt.Sprintf("%s~%d", name, s.actorCount[name])
}

// fault returns a node's current faults.
func (s *sim) fault(name string) nodeFaults {
	s.mu.Lock()
	defer s.mu.Unlock()
	if p := s.faults[name]; p != nil {
		return *p
	}
	return nodeFaults{}
}

// updateFaults calls f to modify a node's faults while holding mu.
func (s *sim) updateFaults(name string, f func(p *nodeFaults)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.faults[name] == nil {
		s.faults[name] = &nodeFaults{}
	}
	f(s.faults[name])
}

// hang suspends a node, like SIGSTOP, until resume is called.
func (s *sim) hang(name string) {
	s.updateFaults(name, func(p *nodeFaults) {
		if p.hung == nil {
			p.hung = make(chan struct{})
		}
	})
}

func (s *sim) resume(name string) {
	s.updateFaults(name, func(p *nodeFaults) {
		if p.hung != nil {
			close(p.hung)
			p.hung = nil
		}
	})
}

// awaitRunnable blocks while the node is hung or the whole cluster is suspended.
func (s *sim) awaitRunnable(ctx context.Context, name string) error {
	for {
		s.mu.Lock()
		stopped := s.asleep
		if p := s.faults[name]; stopped == nil && p != nil {
			stopped = p.hung
		}
		s.mu.Unlock()
		if stopped == nil {
			return ctx.Err()
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-stopped:
		}
	}
}

// sleep suspends all nodes while virtual time advances by d.
func (s *sim) sleep(d time.Duration) {
	asleep := make(chan struct{})
	s.mu.Lock()
	s.asleep = asleep
	clear(s.counts) // bound memory use over a simulated year
	s.mu.Unlock()
	time.Sleep(d)
	s.mu.Lock()
	s.asleep = nil
	s.mu.Unlock()
	close(asleep)
}

// count records an occurrence of the event and returns the total so far.
func (s *sim) count(what string) uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.counts[what]++
	return s.counts[what]
}

// draw returns a pseudorandom number determined by the seed, the event, and the number of times
// that event has occurred.
func (s *sim) draw(what string) uint64 {
	h := fnv.New64a()
	fmt.Fprint(h, s.seed, " ", s.count(what), " ", what)
	return rand.NewPCG(h.Sum64(), s.seed).Uint64()
}

// delay maps a random number to a latency of 0.1 to 1.6 ms. One in 64 is up to 50 ms longer.
func delay(draw uint64) time.Duration {
	d := 100*time.Microsecond + time.Duration(draw%1_500_000)
	if draw>>32%64 == 0 {
		d += time.Duration(draw >> 40 % 50_000_000)
	}
	return d
}

// RoundTrip delivers a request to the node named by the URL's host.
func (s *sim) RoundTrip(r *http.Request) (*http.Response, error) {
	var body []byte
	if r.Body != nil {
		body, _ = io.ReadAll(r.Body)
		r.Body.Close()
	}
	from, to := cmp.Or(r.Header.Get(wire.HeaderFrom), r.Header.Get("X-Forwarded")), r.URL.Host
	what := r.Method + " " + r.URL.String() + from + r.Header.Get(wire.HeaderClient)
	if r.URL.Path == "/i/put" || r.URL.Path == "/i/get" {
		what += fmt.Sprint(parseFields(body, 2)) // only the owner and key, since the rest can vary between runs
	}
	requestDraw, responseDraw := s.draw(what), s.draw(what)
	if err := s.awaitRunnable(r.Context(), from); err != nil {
		return nil, err
	}
	if err := pause(r.Context(), delay(requestDraw)); err != nil {
		return nil, err
	}
	if err := s.awaitRunnable(r.Context(), to); err != nil {
		return nil, err
	}
	n := s.nodes(to)
	s.mu.Lock()
	drops := s.drops
	s.mu.Unlock()
	if drops != nil && drops(r, body) {
		n = nil
	}
	if resp := s.bug.interceptRequest(r, body, n); resp != nil {
		return resp, nil
	}
	if n == nil {
		return nil, &net.OpError{Op: "dial", Err: os.NewSyscallError("connect", syscall.ECONNREFUSED)}
	}
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	defer context.AfterFunc(n.Life(), cancel)()
	serverReq := httptest.NewRequestWithContext(ctx, r.Method, r.URL.String(), bytes.NewReader(body))
	serverReq.Header = r.Header.Clone()
	recorder := httptest.NewRecorder()
	served := make(chan struct{})
	go func() {
		defer close(served)
		n.ServeHTTP(recorder, serverReq)
	}()
	select {
	case <-served:
	case <-ctx.Done():
	}
	if n.Life().Err() != nil || responseDraw>>16%200 == 0 {
		return nil, &net.OpError{Op: "read", Err: syscall.ECONNRESET} // the request may still have been processed
	}
	if err := s.awaitRunnable(r.Context(), to); err != nil {
		return nil, err
	}
	if err := pause(r.Context(), delay(responseDraw)); err != nil {
		return nil, err
	}
	if err := s.awaitRunnable(r.Context(), from); err != nil {
		return nil, err
	}
	resp := recorder.Result()
	s.bug.interceptResponse(r, resp, recorder.Body.Bytes(), s.nodes(from))
	return resp, nil
}

func pause(ctx context.Context, d time.Duration) error {
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(d):
		return nil
	}
}
