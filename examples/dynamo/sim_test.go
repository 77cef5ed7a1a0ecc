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

// sim is a platform in fake time that a seed drives: messages take their time and are
// lost, processes hang, clocks are wrong, and disks are as in sim_disk_test.go.
//
// Delays depend on what is sent and how often it was sent before, not on the
// order in which goroutines run, so that a seed plays nearly the same story again.
type sim struct {
	seed  uint64
	bug   injectedBug
	start time.Time
	nodes func(name string) *node.Node

	mu        sync.Mutex
	sent      map[string]uint64
	disks     map[string]*simDisk
	lives     map[string]uint64
	processes map[string]*process
	loses     func(r *http.Request, body []byte) bool // messages that a drill lets the network lose
	night     chan struct{}                           // closed when the whole cluster wakes; nil while it is awake
}

// process is what is wrong with a node.
type process struct {
	hangs chan struct{} // closed when it goes on; nil while it runs
	clock time.Duration // ahead of the time
	disk  diskFault
}

func newSim(seed uint64, p injectedBug) *sim {
	return &sim{
		seed: seed, bug: p, start: time.Now(), sent: map[string]uint64{}, lives: map[string]uint64{},
		disks: map[string]*simDisk{}, processes: map[string]*process{},
	}
}

func (s *sim) platform() Platform {
	return Platform{
		Platform: node.Platform{
			Open:  s.open,
			Actor: s.actor,
			Rand:  func(name string) *rand.Rand { return rand.New(rand.NewPCG(s.seed, s.draw("rand "+name))) },
			Now:   func(name string) time.Time { return time.Now().Add(s.fault(name).clock) },
			Wait: func(ctx context.Context, name string, d time.Duration) bool {
				return pause(ctx, d) == nil && s.runs(ctx, name) == nil
			},
		},
		Transport: s,
		Remove: func(dir string) error {
			s.mu.Lock()
			defer s.mu.Unlock()
			maps.DeleteFunc(s.disks, func(path string, _ *simDisk) bool { return strings.HasPrefix(path, dir+"/") })
			return os.RemoveAll(dir)
		},
	}
}

func (s *sim) actor(name string) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.lives[name]++
	return fmt.Sprintf("%s~%d", name, s.lives[name])
}

// fault returns what is wrong with a node now.
func (s *sim) fault(name string) process {
	s.mu.Lock()
	defer s.mu.Unlock()
	if p := s.processes[name]; p != nil {
		return *p
	}
	return process{}
}

// change makes something go wrong with a node, or right again.
func (s *sim) change(name string, f func(p *process)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.processes[name] == nil {
		s.processes[name] = &process{}
	}
	f(s.processes[name])
}

// hang stops a process as SIGSTOP does, and cont lets it go on.
func (s *sim) hang(name string) {
	s.change(name, func(p *process) {
		if p.hangs == nil {
			p.hangs = make(chan struct{})
		}
	})
}

func (s *sim) cont(name string) {
	s.change(name, func(p *process) {
		if p.hangs != nil {
			close(p.hangs)
			p.hangs = nil
		}
	})
}

// runs returns when the node does not hang, and all are awake.
func (s *sim) runs(ctx context.Context, name string) error {
	for {
		s.mu.Lock()
		stopped := s.night
		if p := s.processes[name]; stopped == nil && p != nil {
			stopped = p.hangs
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

// sleep lets time pass in which no node does anything.
func (s *sim) sleep(d time.Duration) {
	night := make(chan struct{})
	s.mu.Lock()
	s.night = night
	clear(s.sent) // a year has too many messages to remember
	s.mu.Unlock()
	time.Sleep(d)
	s.mu.Lock()
	s.night = nil
	s.mu.Unlock()
	close(night)
}

// count returns how often what happened before.
func (s *sim) count(what string) uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.sent[what]++
	return s.sent[what]
}

// draw returns a number that depends on the seed, on what happens, and on how
// often it happened before.
func (s *sim) draw(what string) uint64 {
	h := fnv.New64a()
	fmt.Fprint(h, s.seed, " ", s.count(what), " ", what)
	return rand.NewPCG(h.Sum64(), s.seed).Uint64()
}

// delay is 0.1 to 1.6 ms, and now and then some 50 ms more.
func delay(draw uint64) time.Duration {
	d := 100*time.Microsecond + time.Duration(draw%1_500_000)
	if draw>>32%64 == 0 {
		d += time.Duration(draw >> 40 % 50_000_000)
	}
	return d
}

// RoundTrip carries a request to the node that its host names.
func (s *sim) RoundTrip(r *http.Request) (*http.Response, error) {
	var body []byte
	if r.Body != nil {
		body, _ = io.ReadAll(r.Body)
		r.Body.Close()
	}
	from, to := cmp.Or(r.Header.Get(wire.HeaderFrom), r.Header.Get("X-Forwarded")), r.URL.Host
	what := r.Method + " " + r.URL.String() + from + r.Header.Get(wire.HeaderClient)
	if r.URL.Path == "/i/put" || r.URL.Path == "/i/get" {
		what += fmt.Sprint(fields(body, 2)) // owner and key; what follows may differ from play to play
	}
	there, back := s.draw(what), s.draw(what)
	if err := s.runs(r.Context(), from); err != nil {
		return nil, err
	}
	if err := pause(r.Context(), delay(there)); err != nil {
		return nil, err
	}
	if err := s.runs(r.Context(), to); err != nil {
		return nil, err
	}
	n := s.nodes(to)
	s.mu.Lock()
	loses := s.loses
	s.mu.Unlock()
	if loses != nil && loses(r, body) {
		n = nil
	}
	if answer := s.bug.answer(r, body, n); answer != nil {
		return answer, nil
	}
	if n == nil {
		return nil, &net.OpError{Op: "dial", Err: os.NewSyscallError("connect", syscall.ECONNREFUSED)}
	}
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	defer context.AfterFunc(n.Life(), cancel)()
	on := httptest.NewRequestWithContext(ctx, r.Method, r.URL.String(), bytes.NewReader(body))
	on.Header = r.Header.Clone()
	answer := httptest.NewRecorder()
	served := make(chan struct{})
	go func() {
		defer close(served)
		n.ServeHTTP(answer, on)
	}()
	select {
	case <-served:
	case <-ctx.Done():
	}
	if n.Life().Err() != nil || back>>16%200 == 0 {
		return nil, &net.OpError{Op: "read", Err: syscall.ECONNRESET} // it may have been done
	}
	if err := s.runs(r.Context(), to); err != nil {
		return nil, err
	}
	if err := pause(r.Context(), delay(back)); err != nil {
		return nil, err
	}
	if err := s.runs(r.Context(), from); err != nil {
		return nil, err
	}
	resp := answer.Result()
	s.bug.receive(r, resp, answer.Body.Bytes(), s.nodes(from))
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
