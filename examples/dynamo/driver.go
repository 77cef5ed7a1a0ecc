package main

import (
	"context"
	"fmt"
	"iter"
	"math/rand/v2"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/distkit/distkit/examples/internal/client"
	"github.com/distkit/distkit/examples/internal/wire"
	"github.com/distkit/distkit/vclock"
)

// driver runs clients against the cluster, measures their requests, and records acknowledged
// writes in the history.
type driver struct {
	client  *client.Client
	clients int
	seed    uint64
	work    *Workload
	history *history
	exact   *exactUsage
	total   atomic.Uint64 // number of operations, for the page
	recent  recent        // the last operations, for the page

	usual  [2]int                 // R and W of the nodes
	chosen atomic.Pointer[[2]int] // R and W chosen on the page
}

// Tally has the results of all clients in one phase.
type Tally struct {
	Took    time.Duration
	Gets    []time.Duration // sorted
	Puts    []time.Duration
	Retries int
	Failed  int
	Refused int   // failures that told the client to wait
	Error   error // the first failure
}

// Count returns the number of operations.
func (t Tally) Count() int { return len(t.Gets) + len(t.Puts) }

// Ops returns the operations per second.
func (t Tally) Ops() float64 { return float64(t.Count()) / t.Took.Seconds() }

// setLevels changes the levels of the traffic.
func (d *driver) setLevels(r, w int) { d.chosen.Store(&[2]int{r, w}) }

// levels returns the levels of the traffic.
func (d *driver) levels() (r, w int) {
	if chosen := d.chosen.Load(); chosen != nil {
		return chosen[0], chosen[1]
	}
	return d.usual[0], d.usual[1]
}

// percentile returns the p-th of sorted durations, 0 if there are none.
func percentile(sorted []time.Duration, p float64) time.Duration {
	if len(sorted) == 0 {
		return 0
	}
	return sorted[min(len(sorted)-1, int(p*float64(len(sorted))))]
}

// session runs one client in a phase.
type session struct {
	*driver
	client client.Client // a copy, whose name changes with the traffic
	rng    *rand.Rand
	tally  Tally
}

// run runs all clients, and returns the sum of their results.
func (d *driver) run(work func(s *session, share int)) Tally {
	sessions := make([]*session, d.clients)
	start := time.Now()
	var wg sync.WaitGroup
	for i := range sessions {
		s := &session{driver: d, client: *d.client, rng: rand.New(rand.NewPCG(d.seed, uint64(i)))}
		sessions[i] = s
		wg.Go(func() { work(s, i) })
	}
	wg.Wait()
	all := Tally{Took: time.Since(start)}
	for _, s := range sessions {
		all.Gets = append(all.Gets, s.tally.Gets...)
		all.Puts = append(all.Puts, s.tally.Puts...)
		all.Retries += s.tally.Retries
		all.Failed += s.tally.Failed
		all.Refused += s.tally.Refused
		if all.Error == nil {
			all.Error = s.tally.Error
		}
	}
	slices.Sort(all.Gets)
	slices.Sort(all.Puts)
	return all
}

// load writes every item once. It replaces the versions that an earlier run has left, and gets
// their context from seen.
func (d *driver) load(ctx context.Context, seen func(key string) (vclock.Clock, error)) Tally {
	return d.run(func(s *session, share int) {
		for i := share; i < len(d.work.Items) && ctx.Err() == nil; i += d.clients {
			s.client.Name = fmt.Sprint("loader-", share)
			left, err := seen(d.work.Items[i].Key)
			if err != nil {
				s.note(d.work.Items[i].Key, client.Answer{}, err)
				continue
			}
			s.put(ctx, d.work.Items[i].Key, left, d.work.Items[i].Value)
		}
	})
}

// traffic has the clients' requests, which continue from one phase to the next.
type traffic []func() (Request, bool)

func (d *driver) openTraffic() (t traffic, stop func()) {
	var stops []func()
	for i := range d.clients {
		next, stop := iter.Pull(d.work.Traffic(i, d.clients))
		t = append(t, next)
		stops = append(stops, stop)
	}
	return t, func() {
		for _, stop := range stops {
			stop()
		}
	}
}

// visitWrites is the share u of visits that write. Such a visit also reads, so writes are
// u/(1+u) = 30 % of all operations.
const visitWrites = 0.3 / 0.7

// serve sends requests for the duration.
func (d *driver) serve(ctx context.Context, t traffic, duration time.Duration) Tally {
	ctx, cancel := context.WithTimeout(ctx, duration)
	defer cancel()
	return d.run(func(s *session, share int) {
		for ctx.Err() == nil {
			r, ok := t[share]()
			if !ok {
				return
			}
			s.request(ctx, r)
		}
	})
}

func (s *session) request(ctx context.Context, r Request) {
	// A request that has begun is finished, because the history needs its result.
	ctx = context.WithoutCancel(ctx)
	s.client.Name = r.Mark
	if chosen := s.chosen.Load(); chosen != nil && s.driver.client.Query == "" {
		s.client.Query = fmt.Sprintf("r=%d&w=%d", chosen[0], chosen[1])
	}
	verb := r.Verb
	if verb == Visit && s.rng.Float64() < visitWrites {
		verb = Update
	}
	a, ok := s.get(ctx, r.Key)
	if !ok {
		return
	}
	switch verb {
	case Update:
		s.put(ctx, r.Key, a.Context, union(a.Values, r.Mark))
	case Delete:
		s.delete(ctx, r.Key, a)
	}
}

func (s *session) get(ctx context.Context, key string) (client.Answer, bool) {
	start := time.Now()
	a, err := s.client.Get(ctx, key, vclock.Clock{})
	took := time.Since(start)
	s.tally.Gets = append(s.tally.Gets, took)
	s.recent.add(recentRequest{key: key}, took)
	return a, s.note(key, a, err)
}

func (s *session) put(ctx context.Context, key string, seen vclock.Clock, value []byte) {
	start := time.Now()
	a, err := s.client.Put(ctx, key, seen, value)
	took := time.Since(start)
	s.tally.Puts = append(s.tally.Puts, took)
	s.recent.add(recentRequest{key: key, write: true}, took)
	s.history.add(key, seen, err == nil, a.Dot, a.Maybe)
	s.note(key, a, err)
}

func (s *session) delete(ctx context.Context, key string, found client.Answer) {
	if len(found.Values) == 0 {
		return
	}
	start := time.Now()
	a, deleted, err := s.client.Delete(ctx, key, found.Context)
	s.tally.Puts = append(s.tally.Puts, time.Since(start))
	if deleted || err != nil || a.Maybe > 0 { // otherwise another client was faster
		s.history.add(key, found.Context, deleted, vclock.Dot{}, a.Maybe)
	}
	s.note(key, a, err)
}

// note counts the end of a request, and reports whether it has succeeded.
func (s *session) note(key string, a client.Answer, err error) bool {
	s.total.Add(1)
	s.tally.Retries += a.Retries
	if err == nil {
		s.exact.add(key, s.client.Name)
		return true
	}
	s.tally.Failed++
	if wire.Status(err) == http.StatusTooManyRequests {
		s.tally.Refused++
	}
	if s.tally.Error == nil {
		s.tally.Error = fmt.Errorf("client: %w", err)
	}
	return false
}
