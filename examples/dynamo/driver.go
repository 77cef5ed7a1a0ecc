package main

import (
	"cmp"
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

// driver is the load generator. It runs clients against the cluster, measures their requests, and
// records their writes in the history.
type driver struct {
	client  *client.Client
	clients int
	seed    uint64
	work    *Workload
	history *history
	exact   *exactUsage
	total   atomic.Uint64  // successful operations, for the dashboard
	recent  recentRequests // for the dashboard

	defaultLevels [2]int                 // the nodes' configured R and W
	chosenLevels  atomic.Pointer[[2]int] // R and W set on the dashboard, or nil
}

// A Tally holds the combined results of all clients for one phase.
type Tally struct {
	Took        time.Duration
	Gets        []time.Duration // sorted latencies of successful reads
	Puts        []time.Duration // sorted latencies of successful writes and deletes
	Retries     int
	Failed      int
	Expected    int   // failures that the phase causes on purpose
	RateLimited int   // failures with status 429
	Error       error // the first failure
}

// Count returns the total number of operations, including failed ones.
func (t Tally) Count() int { return len(t.Gets) + len(t.Puts) + t.Failed }

// Ops returns the number of successful operations per second.
func (t Tally) Ops() float64 { return float64(len(t.Gets)+len(t.Puts)) / t.Took.Seconds() }

// sumTallies combines parts into a single Tally with the given total duration.
func sumTallies(took time.Duration, parts ...Tally) Tally {
	all := Tally{Took: took}
	for _, t := range parts {
		all.Gets = append(all.Gets, t.Gets...)
		all.Puts = append(all.Puts, t.Puts...)
		all.Retries += t.Retries
		all.Failed += t.Failed
		all.Expected += t.Expected
		all.RateLimited += t.RateLimited
		all.Error = cmp.Or(all.Error, t.Error)
	}
	slices.Sort(all.Gets)
	slices.Sort(all.Puts)
	return all
}

// then combines t with the Tally of a run that followed it.
func (t Tally) then(next Tally) Tally { return sumTallies(t.Took+next.Took, t, next) }

// setLevels overrides R and W for subsequent requests.
func (d *driver) setLevels(r, w int) { d.chosenLevels.Store(&[2]int{r, w}) }

// levels returns the R and W currently in use.
func (d *driver) levels() (r, w int) {
	if chosenLevels := d.chosenLevels.Load(); chosenLevels != nil {
		return chosenLevels[0], chosenLevels[1]
	}
	return d.defaultLevels[0], d.defaultLevels[1]
}

// percentile returns the p-quantile (0 to 1) of the sorted durations, or 0 if there are none.
func percentile(sorted []time.Duration, p float64) time.Duration {
	if len(sorted) == 0 {
		return 0
	}
	return sorted[min(len(sorted)-1, int(p*float64(len(sorted))))]
}

// A session is one client's state during a phase.
type session struct {
	*driver
	client client.Client // a private copy, since Name changes per request
	rng    *rand.Rand
	tally  Tally
}

// run calls work concurrently for each client and returns the combined results.
func (d *driver) run(work func(s *session, worker int)) Tally {
	tallies := make([]Tally, d.clients)
	start := time.Now()
	var wg sync.WaitGroup
	for i := range tallies {
		wg.Go(func() {
			s := &session{driver: d, client: *d.client, rng: rand.New(rand.NewPCG(d.seed, uint64(i)))}
			work(s, i)
			tallies[i] = s.tally
		})
	}
	wg.Wait()
	return sumTallies(time.Since(start), tallies...)
}

// load writes every item once. Each write uses the context returned by seen, so that it overwrites
// any versions left by an earlier run.
func (d *driver) load(ctx context.Context, seen func(key string) (vclock.Clock, error)) Tally {
	return d.run(func(s *session, worker int) {
		for i := worker; i < len(d.work.Items) && ctx.Err() == nil; i += d.clients {
			s.client.Name = fmt.Sprint("loader-", worker)
			existing, err := seen(d.work.Items[i].Key)
			if err != nil {
				s.recordResult(d.work.Items[i].Key, client.Response{}, err)
				continue
			}
			s.put(ctx, d.work.Items[i].Key, existing, d.work.Items[i].Value)
		}
	})
}

// traffic holds one request iterator per client. Each phase resumes where the previous one stopped.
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

// visitWriteFraction is the fraction u of Visit requests that write. Those requests also read
// first, so writes make up u/(1+u) = 30% of all operations.
const visitWriteFraction = 0.3 / 0.7

// sendTraffic sends requests for the given duration. Each client sends at least one, so that even a
// short phase on a busy machine has results to report.
func (d *driver) sendTraffic(ctx context.Context, t traffic, duration time.Duration) Tally {
	end := time.Now().Add(duration)
	return d.run(func(s *session, worker int) {
		for ctx.Err() == nil {
			r, ok := t[worker]()
			if !ok {
				return
			}
			s.request(ctx, r)
			if !time.Now().Before(end) {
				return
			}
		}
	})
}

func (s *session) request(ctx context.Context, r Request) {
	// Let in-flight requests finish, because the history needs their outcomes.
	ctx = context.WithoutCancel(ctx)
	s.client.Name = r.Mark
	if chosenLevels := s.chosenLevels.Load(); chosenLevels != nil && s.driver.client.Query == "" {
		s.client.Query = fmt.Sprintf("r=%d&w=%d", chosenLevels[0], chosenLevels[1])
	}
	verb := r.Verb
	if verb == Visit && s.rng.Float64() < visitWriteFraction {
		verb = Update
	}
	resp, err := s.get(ctx, r.Key)
	if err != nil {
		return
	}
	switch verb {
	case Update:
		s.history.beginOverwrite(r.Key, resp)
		s.put(ctx, r.Key, resp.Context, union(resp.Values, r.Mark))
	case Delete:
		s.delete(ctx, r.Key, resp)
	}
}

func (s *session) get(ctx context.Context, key string) (client.Response, error) {
	start := time.Now()
	resp, err := s.client.Get(ctx, key, vclock.Clock{})
	if err == nil {
		s.recordLatency(&s.tally.Gets, recentRequest{key: key}, start)
	} else {
		s.history.addFailedRead()
	}
	s.recordResult(key, resp, err)
	return resp, err
}

func (s *session) put(ctx context.Context, key string, seen vclock.Clock, value []byte) error {
	start := time.Now()
	resp, err := s.client.Put(ctx, key, seen, value)
	if err == nil {
		s.recordLatency(&s.tally.Puts, recentRequest{key: key, write: true}, start)
		s.history.addValue(key, resp.Dot, value)
	}
	s.history.add(key, seen, err == nil, resp.Dot, resp.MaybeStored)
	s.recordResult(key, resp, err)
	return err
}

// delete deletes the values returned by an earlier read, and reports whether the delete was
// acknowledged.
func (s *session) delete(ctx context.Context, key string, found client.Response) bool {
	if len(found.Values) == 0 {
		return false
	}
	s.history.beginOverwrite(key, found)
	start := time.Now()
	resp, deleted, err := s.client.Delete(ctx, key, found.Context)
	if err == nil {
		s.recordLatency(&s.tally.Puts, recentRequest{key: key, write: true}, start)
	}
	if deleted || err != nil || resp.MaybeStored > 0 { // otherwise another client deleted the values first
		s.history.add(key, found.Context, deleted, vclock.Dot{}, resp.MaybeStored)
	}
	s.recordResult(key, resp, err)
	return deleted
}

// recordLatency records the latency of a successful request.
func (s *session) recordLatency(latencies *[]time.Duration, request recentRequest, start time.Time) {
	took := time.Since(start)
	*latencies = append(*latencies, took)
	s.recent.add(request, took)
	s.total.Add(1)
}

// recordResult updates the counters for a finished request.
func (s *session) recordResult(key string, resp client.Response, err error) {
	s.tally.Retries += resp.Retries
	if err == nil {
		s.exact.add(key, s.client.Name)
		return
	}
	s.tally.Failed++
	if wire.Status(err) == http.StatusTooManyRequests {
		s.tally.RateLimited++
	}
	if s.tally.Error == nil {
		s.tally.Error = fmt.Errorf("client: %w", err)
	}
}
