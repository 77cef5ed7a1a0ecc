package hints_test

import (
	"context"
	"errors"
	"math"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/quorum/hints"
	"github.com/stretchr/testify/require"
)

// Latency variation must not be mistaken for queueing. If the owner has no queue, replay
// concurrency must stay high for every latency distribution.
func TestReplayWithVariableLatency(t *testing.T) {
	n := testkit.Size(t, 4000, 10_000)
	for name, millis := range map[string]func(r *rand.Rand, i int) float64{
		"constant":                 func(*rand.Rand, int) float64 { return 100 },
		"exponential":              func(r *rand.Rand, _ int) float64 { return 100 * r.ExpFloat64() },
		"log-normal":               func(r *rand.Rand, _ int) float64 { return 100 * math.Exp(r.NormFloat64()/2) },
		"bimodal":                  func(r *rand.Rand, _ int) float64 { return float64(1 + 99*r.IntN(2)) },
		"permanent slowdown":       func(_ *rand.Rand, i int) float64 { return float64(10 + 90*min(i/100, 1)) },
		"runs of small hints":      func(_ *rand.Rand, i int) float64 { return float64(1 + 19*min(i%220/20, 1)) },
		"alternating runs":         func(_ *rand.Rand, i int) float64 { return float64(80 + 80*(i/100%2)) },
		"long runs":                func(_ *rand.Rand, i int) float64 { return float64(2 + 18*(i/500%2)) },
		"drifting network latency": func(_ *rand.Rand, i int) float64 { return 50 + 20*math.Sin(float64(i)/300) },
		"rarely fast":              func(_ *rand.Rand, i int) float64 { return float64(1 + 99*min(i%100, 1)) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				random := rand.New(rand.NewPCG(1, 2))
				times := make([]time.Duration, n)
				var serial time.Duration
				for i := range times {
					times[i] = time.Duration(millis(random, i) * float64(time.Millisecond))
					serial += times[i]
				}
				var mu sync.Mutex
				send := func(context.Context, hints.Hint) error {
					mu.Lock()
					d := times[0]
					times = times[1:]
					mu.Unlock()
					time.Sleep(d)
					return nil
				}
				start := time.Now()
				require.NoError(t, hints.Replay(t.Context(), memoryWithHints(t, n), "a", send))
				require.Greater(t, float64(serial)/float64(time.Since(start)), 20.0, "mean concurrency")
			})
		})
	}
}

// The owner serves sends in FIFO order with 10 workers. Replay must keep the workers busy without
// building up a long queue.
func TestReplayLimitsOwnerQueueing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const n, service = 2000, 50 * time.Millisecond
		workers := make(chan struct{}, 10)
		var waited atomic.Int64
		send := func(context.Context, hints.Hint) error {
			start := time.Now()
			workers <- struct{}{}
			waited.Add(int64(time.Since(start)))
			time.Sleep(service)
			<-workers
			return nil
		}
		start := time.Now()
		require.NoError(t, hints.Replay(t.Context(), memoryWithHints(t, n), "a", send))
		require.Less(t, time.Duration(waited.Load()/n), service, "mean queueing delay")
		require.Less(t, time.Since(start), 13*time.Second, "total time, which is 10 s at full utilization")
	})
}

// The owner's queue is full from the start, so latency stays flat. The only sign of overload is
// that it sheds 2 of every 20 sends, which must keep concurrency low.
func TestReplayBacksOffOnLoadShedding(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var sends, inFlight, sum atomic.Int64
		send := func(context.Context, hints.Hint) error {
			sum.Add(inFlight.Add(1))
			defer inFlight.Add(-1)
			i := sends.Add(1)
			time.Sleep(500*time.Millisecond + time.Duration(i)) // offset by i so that sends finish in order
			if i%20 >= 18 {
				return errors.New("status 503")
			}
			return nil
		}
		require.Error(t, hints.Replay(t.Context(), memoryWithHints(t, 3000), "a", send))
		require.EqualValues(t, 3000, sends.Load())
		require.Less(t, sum.Load()/3000, int64(10), "mean concurrency")
	})
}

// replayWithGroupCommit returns how long it takes to replay 3,000 hints to an otherwise idle store
// that uses group commit. Each commit includes all writes queued when it starts, so a lone write
// waits for one commit and concurrent writes wait for up to two.
func replayWithGroupCommit(t *testing.T, commit func(writes int) time.Duration) time.Duration {
	writes := make(chan chan struct{}, 1000)
	defer close(writes)
	go func() {
		for first := range writes {
			batch := []chan struct{}{first}
			for len(writes) > 0 {
				batch = append(batch, <-writes)
			}
			time.Sleep(commit(len(batch)))
			for _, done := range batch {
				close(done)
			}
		}
	}()
	var sends atomic.Int64
	send := func(context.Context, hints.Hint) error {
		time.Sleep(time.Duration(sends.Add(1))) // stagger writes so that results do not depend on scheduling
		done := make(chan struct{})
		writes <- done
		<-done
		time.Sleep(50 * time.Microsecond) // the next commit starts while the response is in transit
		return nil
	}
	start := time.Now()
	require.NoError(t, hints.Replay(t.Context(), memoryWithHints(t, 3000), "a", send))
	return time.Since(start)
}

// The extra latency from group commit must not be mistaken for queueing. Each fsync takes
// 20 ms ± 30%, so a sequential replay would take one minute.
func TestReplayWithGroupCommit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		random := rand.New(rand.NewPCG(1, 2))
		took := replayWithGroupCommit(t, func(int) time.Duration {
			return time.Duration(float64(20*time.Millisecond) * (0.7 + 0.6*random.Float64()))
		})
		require.Less(t, took, 6*time.Second)
	})
}

// On a fast disk, a commit takes 0.3 ms plus 20 µs per write. Concurrent sends then take several
// times as long as a lone send, but a 2 ms delay is harmless to the owner's clients and must not
// reduce concurrency.
func TestReplayIgnoresSmallDelays(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		took := replayWithGroupCommit(t, func(writes int) time.Duration {
			return time.Duration(300+20*writes) * time.Microsecond
		})
		require.Less(t, took, 150*time.Millisecond)
	})
}

// The owner is initially busy with other clients, so the first sends take 500 ms. After that, it
// serves each send in 50 ms with 10 workers. Replay must lower its baseline, or it would not detect
// queueing.
func TestReplayCorrectsInflatedBaseline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const n, service = 2000, 50 * time.Millisecond
		workers := make(chan struct{}, 10)
		var sends, waited atomic.Int64
		send := func(context.Context, hints.Hint) error {
			if sends.Add(1) <= 10 {
				time.Sleep(10 * service)
				return nil
			}
			start := time.Now()
			workers <- struct{}{}
			waited.Add(int64(time.Since(start)))
			time.Sleep(service)
			<-workers
			return nil
		}
		require.NoError(t, hints.Replay(t.Context(), memoryWithHints(t, n), "a", send))
		require.Less(t, time.Duration(waited.Load()/n), service, "mean queueing delay")
	})
}

func TestReplayHalvesLimitAfterTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := memoryWithHints(t, 3000)
		r := &receiver{delay: time.Millisecond}
		r.fail = func(string, int) error {
			if r.peak == 64 {
				return context.DeadlineExceeded
			}
			return nil
		}
		require.ErrorIs(t, hints.Replay(t.Context(), m, "a", r.send), context.DeadlineExceeded)

		next := &receiver{delay: time.Millisecond, fail: func(string, int) error { return context.DeadlineExceeded }}
		require.Error(t, hints.Replay(t.Context(), m, "a", next.send))
		require.Equal(t, 32, next.peak)
	})
}

// A timeout halves the concurrency limit only for the next replay. The current replay must still
// retry previously rejected hints at its existing limit.
func TestRejectedHintConcurrencyAfterTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := memoryWithHints(t, 20)
		rejecting := &receiver{delay: time.Millisecond, fail: func(string, int) error { return hints.Refused(errors.New("status 400")) }}
		require.Error(t, hints.Replay(t.Context(), m, "a", rejecting.send))
		for i := range 100 {
			require.NoError(t, m.Put(hints.Hint{Owner: "a", Key: "fresh", Value: []byte{byte(i)}}))
		}

		const healthy = 1 + 2 + 3 + 4 + 5 // number of successful sends that raises the limit to 6
		send := func(ctx context.Context, h hints.Hint) error {
			switch {
			case h.Key != "fresh":
				return rejecting.send(ctx, h)
			case h.Value[0] < healthy:
				time.Sleep(time.Millisecond)
				return nil
			case h.Value[0] == healthy:
				time.Sleep(time.Second)
				return context.DeadlineExceeded
			}
			time.Sleep(2 * time.Second)
			return errors.New("status 503")
		}
		require.Error(t, hints.Replay(t.Context(), m, "a", send))
		require.Equal(t, 6, rejecting.peak)
	})
}
