package llmsim

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"net/http"
	"sync"
	"time"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/ratelimit/llmlimit"
)

// DailyJob is a batch job for a provider that enforces only a daily limit, which resets every 24 hours.
type DailyJob struct {
	Limits         llmlimit.Limits // with either RequestsPerDay, or TokensPerDay at DailyCallTokens per call
	Calls, Workers int
	Uncounted      int64                                   // calls that the provider has counted today, but the limiter has not
	Midnight       time.Duration                           // until the provider's next day
	Latency        time.Duration                           // of a failure; a success takes ten times as long
	RetryAfter     func(untilMidnight time.Duration) int64 // in seconds; nil for no header
	Busy, Broken   float64                                 // the fractions of calls that get a 429 or a 503 at random
}

// DailyCallTokens is the cost of each call in a DailyJob.
const DailyCallTokens = 1000

// DailyResult describes a finished DailyJob.
type DailyResult struct {
	Lost, Rejected int
	Took           time.Duration
	Resumed        time.Duration // from Midnight until the next successful call
}

// RandomDailyJob returns a job that needs more than is left of today's limit, and at most all of tomorrow's.
// The limiter has missed either one call or, as after a restart, the whole limit.
func RandomDailyJob(seed uint64) DailyJob {
	rnd := rand.New(rand.NewPCG(seed, 4))
	perDay := 100 + rnd.Int64N(200)
	job := DailyJob{
		Limits:    llmlimit.Limits{RequestsPerMinute: []int64{0, 30, 500, 5000}[rnd.IntN(4)], RequestsPerDay: perDay},
		Calls:     int(perDay),
		Workers:   8 << rnd.IntN(4),
		Uncounted: perDay,
		Midnight:  time.Hour + time.Duration(rnd.Int64N(int64(23*time.Hour))),
		Latency:   time.Duration(20+rnd.IntN(500)) * time.Millisecond,
		RetryAfter: []func(time.Duration) int64{
			nil,
			func(d time.Duration) int64 { return int64(math.Ceil(d.Seconds())) },
			func(time.Duration) int64 { return 20 },
		}[rnd.IntN(3)],
		Broken: 0.03 * float64(rnd.IntN(2)),
	}
	if rnd.IntN(2) == 0 {
		job.Limits.RequestsPerDay, job.Limits.TokensPerDay = 0, perDay*DailyCallTokens
	}
	if rnd.IntN(2) == 0 {
		job.Uncounted, job.Calls = 1, job.Calls*3/2
	}
	return job
}

// Run makes the calls with the retry loop from llmlimit's package comment. Each limiter stands for a process.
func (job DailyJob) Run(ctx context.Context, seed uint64, limiters ...*llmlimit.Limiter) (result DailyResult) {
	var mu sync.Mutex
	rnd := rand.New(rand.NewPCG(seed, 5))
	perDay := job.Limits.RequestsPerDay + job.Limits.TokensPerDay/DailyCallTokens
	firstMidnight := time.Now().Add(job.Midnight)
	used, midnight := job.Uncounted, firstMidnight
	admit := func() response {
		mu.Lock()
		defer mu.Unlock()
		for !time.Now().Before(midnight) {
			used, midnight = 0, midnight.Add(24*time.Hour)
		}
		resp := response{http.StatusTooManyRequests, http.Header{}}
		switch luck := rnd.Float64(); {
		case luck < job.Broken:
			return response{status: http.StatusServiceUnavailable}
		case luck >= job.Broken+job.Busy && used < perDay:
			used++
			if result.Resumed == 0 {
				result.Resumed = max(0, time.Since(firstMidnight))
			}
			return response{status: http.StatusOK}
		case used >= perDay && job.RetryAfter != nil:
			resp.header.Set("Retry-After", fmt.Sprint(job.RetryAfter(time.Until(midnight))))
		}
		result.Rejected++
		return resp
	}

	// Each process has its own workers, which take calls from one list.
	workers := make(chan *llmlimit.Limiter, job.Workers*len(limiters))
	for i := range cap(workers) {
		workers <- limiters[i%len(limiters)]
	}
	result.Lost, result.Took = testkit.RunJob(job.Calls, cap(workers), func(int) error {
		l := <-workers
		defer func() { workers <- l }()
		for range maxAttempts {
			reservation, err := l.Wait(ctx, DailyCallTokens-100, 100)
			if err != nil {
				return err
			}
			resp := admit()
			if resp.status == http.StatusOK {
				time.Sleep(10 * job.Latency)
				reservation.Observe(resp.status, resp.header)
				return reservation.Settle(DailyCallTokens-100, 100)
			}
			time.Sleep(job.Latency)
			reservation.Observe(resp.status, resp.header)
			time.Sleep(time.Minute)
		}
		return errors.New("too many failures")
	})
	return result
}
