package quorum_test

import (
	"context"
	"errors"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/quorum"
	"github.com/stretchr/testify/require"
)

// longTailRead returns a replica call whose latency is log-normal with a median of 1 ms. 2% of the
// calls take an extra 30 ms.
func longTailRead(seed uint64) func(context.Context, quorum.Target) (int, error) {
	var mu sync.Mutex
	rng := rand.New(rand.NewPCG(seed, 1))
	return func(ctx context.Context, _ quorum.Target) (int, error) {
		mu.Lock()
		d := time.Duration(math.Exp(0.35*rng.NormFloat64()) * float64(time.Millisecond))
		if rng.IntN(50) == 0 {
			d += 30 * time.Millisecond
		}
		mu.Unlock()
		select {
		case <-time.After(d):
			return 1, nil
		case <-ctx.Done():
			return 0, ctx.Err()
		}
	}
}

func TestHedgeReducesTailLatency(t *testing.T) {
	testkit.NotUnderRace(t)
	synctest.Test(t, func(t *testing.T) {
		reads := testkit.Size(t, 8000, 20_000)
		var times [2][]time.Duration
		var calls [2]float64
		for i, opts := range [][]quorum.Option{nil, {quorum.WithHedge(quorum.Hedge{})}} {
			c := newCoordinator(t, 3, 2, 2, opts...)
			call := longTailRead(7)
			n := [2]int{100, reads}[i]
			for range n {
				start := time.Now()
				_, err := quorum.Read(t.Context(), c, abc, quorum.Op[int]{Merge: keepFirst[int], Call: call})
				require.NoError(t, err)
				times[i] = append(times[i], time.Since(start))
				synctest.Wait()
			}
			calls[i] = float64(c.Stats().Calls) / float64(n)
			slices.Sort(times[i])
			closeAndCheck(t, c)
		}
		require.Equal(t, 3.0, calls[0])
		require.Less(t, calls[1], 2.12)
		require.Greater(t, calls[1], 2.05)
		p99 := times[1][reads*99/100]
		require.Less(t, p99, 35*time.Millisecond/10, "p99 latency, which is 31 ms when calling two replicas without hedging")
		t.Logf("p50 %v p99 %v p99.9 %v calls %.3f", times[1][reads/2], p99, times[1][reads*999/1000], calls[1])
	})
}

func TestHedgeBudget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newCluster()
		for _, node := range abc {
			s.delay[node] = 1 * ms
		}
		c := newCoordinator(t, 3, 2, 2, quorum.WithHedge(quorum.Hedge{Budget: 0.1}))
		read := func(n int) {
			for range n {
				_, err := quorum.Read(t.Context(), c, abc, s.op())
				require.NoError(t, err)
				synctest.Wait()
			}
		}
		read(200)
		require.Zero(t, c.Stats().Hedges)
		for _, node := range abc { // slow down every replica
			s.delay[node] = 200 * ms
		}
		before := c.Stats()
		read(60)
		hedges := c.Stats().Hedges - before.Hedges
		require.GreaterOrEqual(t, hedges, uint64(10), "the saved budget must allow 10 hedges")
		require.LessOrEqual(t, hedges, uint64(10+6))
		closeAndCheck(t, c)
	})
}

func TestHedgePrefersFastestReplicas(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newCluster()
		s.delay = map[string]time.Duration{"a": 50 * ms, "b": 2 * ms, "c": 1 * ms, "d": 3 * ms, "e": 105 * ms / 100}
		c := newCoordinator(t, 5, 2, 4, quorum.WithHedge(quorum.Hedge{}))
		for range 50 {
			_, err := quorum.Read(t.Context(), c, abcde, s.op())
			require.NoError(t, err)
		}
		s.called = nil
		for range 10 {
			_, err := quorum.Read(t.Context(), c, abcde, s.op())
			require.NoError(t, err)
		}
		count := map[string]int{}
		for _, target := range s.called {
			count[target.Node]++
		}
		require.Equal(t, 10, count["c"])
		require.Equal(t, 10, count["e"])

		s.delay["a"] = 1 * ms / 2 // a recovers, which probes should detect
		for range 6000 {
			_, err := quorum.Read(t.Context(), c, abcde, s.op())
			require.NoError(t, err)
		}
		s.called = nil
		_, err := quorum.Read(t.Context(), c, abcde, s.op())
		require.NoError(t, err)
		require.Contains(t, s.targets(), "a")
		closeAndCheck(t, c)
	})
}

func TestHedgedReadFailover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newCluster()
		s.delay = map[string]time.Duration{"a": 1 * ms, "b": 2 * ms, "c": 3 * ms, "d": 4 * ms}
		s.fault = map[string]error{"a": errBoom, "c": errBoom}
		s.value = map[string]int{"b": 1, "d": 1}
		c := newCoordinator(t, 3, 2, 2, quorum.WithHedge(quorum.Hedge{}), quorum.WithSloppy(2))
		start := time.Now()
		res, err := quorum.Read(t.Context(), c, abcde, s.op())
		require.NoError(t, err)
		require.Equal(t, 8*ms, time.Since(start), "want the combined latency of a, c and fallback d")
		require.Equal(t, []string{"a", "b", "c", "d for a"}, s.targets())
		require.Len(t, res.Failed, 2)
		require.Zero(t, c.Stats().Hedges)
		closeAndCheck(t, c)
	})
}

func TestHedgedReadWithZones(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newCluster()
		prefs := []string{"a1", "a2", "b1", "b2", "c1", "c2"}
		c := newCoordinator(t, 6, 2, 2, quorum.WithZones(zoneOf), quorum.WithHedge(quorum.Hedge{}),
			quorum.WithReadLevel(quorum.EachZone(quorum.One())))
		_, err := quorum.Read(t.Context(), c, prefs, s.op())
		require.NoError(t, err)
		require.Equal(t, []string{"a1", "b1", "c1"}, s.targets(), "only the replicas that the level needs may be called")
		s.called = nil
		_, err = quorum.Read(t.Context(), derive(t, c, quorum.WithReadLevel(quorum.InZone("b", quorum.All()))), prefs, s.op())
		require.NoError(t, err)
		require.Equal(t, []string{"b1", "b2"}, s.targets())
		closeAndCheck(t, c)
	})
}

// Hedges must go only to replicas that can replace a slow one. They are sent one hedge delay apart,
// without waiting for each other's responses.
func TestHedgeTargets(t *testing.T) {
	const delay, latency = 2 * ms, 3 * ms
	prefs := []string{"a1", "a2", "b1", "b2", "c1", "c2"}
	grid := parseSystem(t, "a1*a2 + b1*b2 + c1*c2", "(a1+a2)*(b1+b2)*(c1+c2)")
	for name, test := range map[string]struct {
		level quorum.Option
		zone  string // the first call to this zone is slow; "" matches any zone
		want  time.Duration
	}{
		"InZone":     {quorum.WithReadLevel(quorum.InZone("c", quorum.One())), "c", delay + latency},
		"EachZone":   {quorum.WithReadLevel(quorum.EachZone(quorum.One())), "c", delay + latency},
		"SomeZones":  {quorum.WithReadLevel(quorum.SomeZones(1, quorum.All())), "", 2*delay + latency},
		"WithSystem": {quorum.WithSystem(grid), "", 2*delay + latency},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newCoordinator(t, 6, 2, 2, test.level, quorum.WithZones(zoneOf), quorum.WithHedge(quorum.Hedge{Min: delay, Max: delay}))
				s := newCluster()
				for _, node := range prefs {
					s.delay[node] = ms
				}
				for range 150 {
					_, err := quorum.Read(t.Context(), c, prefs, s.op())
					require.NoError(t, err)
				}

				start := time.Now()
				var stalled atomic.Bool
				_, err := quorum.Read(t.Context(), c, prefs, quorum.Op[int]{Merge: keepFirst[int], Call: func(ctx context.Context, to quorum.Target) (int, error) {
					if time.Since(start) > 0 {
						time.Sleep(latency)
					} else if strings.HasPrefix(to.Node, test.zone) && !stalled.Swap(true) {
						<-ctx.Done()
					}
					return 1, ctx.Err()
				}})
				took := time.Since(start)
				closeAndCheck(t, c)
				require.NoError(t, err)
				require.Equal(t, test.want, took)
			})
		})
	}
}

func TestHedgeWithoutSubstitute(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newCluster()
		c := newCoordinator(t, 3, 2, 2, quorum.WithZones(zoneOf), quorum.WithHedge(quorum.Hedge{Min: 2 * ms}),
			quorum.WithReadLevel(quorum.InZone("a", quorum.One())))
		for _, delay := range append(slices.Repeat([]time.Duration{ms}, 150), 50*ms) {
			s.delay["a"] = delay
			_, err := quorum.Read(t.Context(), c, abc, s.op())
			require.NoError(t, err)
		}
		require.Zero(t, c.Stats().Hedges)
		closeAndCheck(t, c)
	})
}

func TestHedgeInvalidConfig(t *testing.T) {
	for want, h := range map[string]quorum.Hedge{
		"hedge quantile is 1, want 0 < q < 1":             {Quantile: 1},
		"hedge quantile is NaN":                           {Quantile: math.NaN()},
		"hedge delay is -1ns to 0s, want 0 <= min <= max": {Min: -1},
		"hedge delay is 2ns to 1ns, want":                 {Min: 2, Max: 1},
		"hedge budget is 2, want 0 < b <= 1":              {Budget: 2},
	} {
		_, err := quorum.New(3, 2, 2, quorum.WithHedge(h))
		require.ErrorContains(t, err, want)
	}
}

func TestHedgedReadDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newCluster()
		for _, node := range abc {
			s.delay[node] = ms
		}
		c := newCoordinator(t, 3, 2, 2, quorum.WithHedge(quorum.Hedge{}))
		for range 100 {
			_, err := quorum.Read(t.Context(), c, abc, s.op())
			require.NoError(t, err)
		}
		for _, node := range abc {
			s.delay[node] = time.Hour
		}
		ctx, cancel := context.WithTimeout(t.Context(), 50*ms)
		defer cancel()
		start := time.Now()
		_, err := quorum.Read(ctx, c, abc, s.op())
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.Equal(t, 50*ms, time.Since(start))
		require.Len(t, asError(t, err).Pending, 3, "the hedged call must also be pending")
		synctest.Wait()
		closeAndCheck(t, c)
	})
}

// When every replica slows down or fails, hedged reads must add only a few calls, so that they do
// not make the outage worse.
func TestOutageIsNotAmplified(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newCluster()
		for _, node := range abc {
			s.delay[node] = ms
		}
		c := newCoordinator(t, 3, 2, 2, quorum.WithHedge(quorum.Hedge{}))
		read := func(n int) (calls float64) {
			before := c.Stats().Calls
			for range n {
				_, _ = quorum.Read(t.Context(), c, abc, s.op())
				synctest.Wait()
			}
			return float64(c.Stats().Calls-before) / float64(n)
		}
		require.Equal(t, 2.0, read(1000))
		for _, node := range abc {
			s.delay[node] = time.Second
		}
		require.LessOrEqual(t, read(1000), 2*1.06)
		for _, node := range abc {
			s.fault[node] = errBoom
		}
		require.LessOrEqual(t, read(100), 3.0, "failover must call each of the three replicas at most once")
		_, err := quorum.Write(t.Context(), c, abc, quorum.WriteOp{Call: s.writeOp().Call})
		require.ErrorIs(t, err, quorum.ErrNoQuorum)
		synctest.Wait()
		closeAndCheck(t, c)
	})
}

// A new process must not wait for 100 responses before it honors Max.
func TestHedgeMaxAppliesToFirstRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCoordinator(t, 3, 1, 3, quorum.WithHedge(quorum.Hedge{Max: 20 * ms}))
		start := time.Now()
		_, err := quorum.Read(t.Context(), c, abc, quorum.Op[string]{Merge: keepFirst[string], Call: func(ctx context.Context, target quorum.Target) (string, error) {
			if target.Node == "a" {
				<-ctx.Done()
				return "", ctx.Err()
			}
			return target.Node, nil
		}})
		require.NoError(t, err)
		require.Equal(t, 20*ms, time.Since(start))
		closeAndCheck(t, c)
	})
}

// Each hedge waits for the whole delay after the previous one, even if failures wake the read in between.
func TestSuccessiveHedges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCoordinator(t, 4, 1, 4, quorum.WithHedge(quorum.Hedge{Max: 20 * ms}))
		start := time.Now()
		call := func(ctx context.Context, target quorum.Target) (string, error) {
			switch target.Node {
			case "a", "b": // the first call and the first hedge, which c then replaces
				time.Sleep(time.Until(start.Add(25 * ms)))
				return "", errors.New("down")
			case "c":
				<-ctx.Done()
				return "", ctx.Err()
			}
			return target.Node, nil
		}
		_, err := quorum.Read(t.Context(), c, []string{"a", "b", "c", "d"}, quorum.Op[string]{Merge: keepFirst[string], Call: call})
		require.NoError(t, err)
		require.Equal(t, 40*ms, time.Since(start))
		closeAndCheck(t, c)
	})
}

// A new process replaces many overdue calls if a replica is hung. Charging them to the budget would
// disable hedging for the next 1,000 reads.
func TestHedgeBudgetAfterColdStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCoordinator(t, 3, 1, 3, quorum.WithHedge(quorum.Hedge{Max: time.Minute}))
		read := func() {
			var calls atomic.Int32
			quorum.Read(t.Context(), c, abc, quorum.Op[int]{Merge: keepFirst[int], Call: func(ctx context.Context, _ quorum.Target) (int, error) {
				if calls.Add(1) == 1 {
					<-ctx.Done()
				}
				return 1, ctx.Err()
			}})
		}
		var wg sync.WaitGroup
		for range 100 {
			wg.Go(read)
		}
		wg.Wait()
		synctest.Wait()
		require.Zero(t, c.Stats().Hedges, "the first calls should be overdue before Max")
		read()
		require.EqualValues(t, 1, c.Stats().Hedges)
		closeAndCheck(t, c)
	})
}
