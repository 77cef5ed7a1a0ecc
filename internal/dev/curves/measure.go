package curves

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distkit/distkit/internal/dev/memnet"
)

const (
	// neighborRequests is the number of Program.Neighbor calls per point.
	neighborRequests = 20
	// maxRequestTime is the time after which a request without a deadline is canceled, so that a
	// hung request cannot block the test forever.
	maxRequestTime = 24 * time.Hour
)

// sample records the outcome of one request.
type sample struct {
	arrived, ended time.Duration // relative to the start of the point
	err            error
	work           work // in-flight work when the request arrived
}

// work measures in-flight work, either at one time or averaged over a period.
type work struct {
	Requests float64 // requests that have not returned
	Calls    float64 // in-flight calls to dependencies
	Sockets  float64
}

// measureAll measures a program at each load, starting it in a new World every time.
func (c Curve) measureAll(t *testing.T, start func(*testing.T, *World) Program, loads []float64) []result {
	results := make([]result, len(loads))
	for i, load := range loads {
		point := func(t *testing.T) {
			w := &World{Network: &memnet.Network{RoundTrip: c.Distance}, Load: load}
			results[i] = c.measure(t.Context(), w, start(t, w))
		}
		if c.RealTime {
			t.Run("point", point)
			continue
		}
		synctest.Test(t, func(t *testing.T) {
			t.Cleanup(func() { time.Sleep(5 * time.Minute) }) // let pending dials and timers finish
			point(t)
		})
	}
	return results
}

// measure runs a program at the load w.Load for c.Duration. If that is an overload, it then
// continues at 50% of capacity to measure recovery.
func (c Curve) measure(ctx context.Context, w *World, p Program) result {
	began := time.Now()
	mainLoad := &loadGenerator{ctx: ctx, world: w, began: began, deadline: c.Deadline}
	neighborLoad := &loadGenerator{ctx: ctx, world: w, began: began, deadline: c.Deadline}

	var neighbor, after []sample
	var neighboring sync.WaitGroup
	if p.Neighbor != nil {
		neighboring.Go(func() { neighbor = neighborLoad.offer(p.Neighbor, neighborRequests/c.Duration.Seconds(), c.Duration) })
	}
	during := mainLoad.offer(p.Request, w.Load*c.Capacity, c.Duration)
	if w.Load > 1 {
		after = mainLoad.offer(p.Request, c.Capacity/2, c.Recovery+c.Duration/4)
	}
	neighboring.Wait()
	mainLoad.running.Wait()
	neighborLoad.running.Wait()

	r := c.summarize(during, after, neighbor)
	r.Load = w.Load
	r.Calls = float64(w.calls.Load()) / float64(mainLoad.sent+neighborLoad.sent)
	if p.Promise != nil {
		if err := p.Promise(); err != nil {
			r.Broken = err.Error()
		}
	}
	return r
}

// loadGenerator sends requests at a constant rate, each in its own goroutine.
type loadGenerator struct {
	ctx      context.Context
	world    *World
	began    time.Time
	deadline time.Duration

	elapsed  time.Duration // when the previous offer ended, relative to began
	sent     int
	inFlight atomic.Int64
	running  sync.WaitGroup
}

// offer sends requests at the given rate for duration d. It does not wait for them to finish, so
// call s.running.Wait before reading the samples.
func (s *loadGenerator) offer(request func(context.Context, int) error, perSecond float64, d time.Duration) []sample {
	samples := make([]sample, max(1, int(perSecond*d.Seconds())))
	for i := range samples {
		s.sleepUntil(s.elapsed + time.Duration(float64(i)/perSecond*float64(time.Second)))
		samples[i].arrived = time.Since(s.began)
		samples[i].work = work{float64(s.inFlight.Load()), float64(s.world.inFlight.Load()), float64(s.world.Network.Sockets())}
		number := s.sent
		s.sent++
		s.inFlight.Add(1)
		s.running.Go(func() {
			defer s.inFlight.Add(-1)
			samples[i].err = s.send(request, number)
			samples[i].ended = time.Since(s.began)
		})
	}
	s.elapsed += d
	s.sleepUntil(s.elapsed)
	return samples
}

func (s *loadGenerator) sleepUntil(at time.Duration) { time.Sleep(at - time.Since(s.began)) }

// send makes one request, and counts a late success as a timeout. It cancels the context when the
// request returns, as an HTTP server does.
func (s *loadGenerator) send(request func(context.Context, int) error, number int) error {
	ctx, cancel := context.WithCancel(s.ctx)
	defer cancel()
	if s.deadline == 0 {
		defer time.AfterFunc(maxRequestTime, cancel).Stop()
		return request(ctx, number)
	}

	ctx, cancel = context.WithTimeout(ctx, s.deadline)
	defer cancel()
	start := time.Now()
	err := request(ctx, number)
	if err == nil && time.Since(start) > s.deadline {
		return context.DeadlineExceeded
	}
	return err
}
