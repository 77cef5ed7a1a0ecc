package quorum_test

import (
	"bytes"
	"context"
	"log/slog"
	"regexp"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distkit/distkit/quorum"
	"github.com/stretchr/testify/require"
)

// Logging a Stats must print the main counters and latency quantiles, and omit the histograms.
func TestStatsLogValue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newCluster()
		s.fault["a"] = errBoom
		for _, node := range abc {
			s.delay[node] = 10 * ms
		}
		c := newCoordinator(t, 3, 2, 3)
		_, err := quorum.Read(t.Context(), c, abc, s.op())
		require.NoError(t, err)
		_, err = quorum.Write(t.Context(), c, abc, s.writeOp())
		require.Error(t, err)
		synctest.Wait()
		var line bytes.Buffer
		slog.New(slog.NewTextHandler(&line, nil)).Info("state", "quorum", c.Stats())
		text := regexp.MustCompile(`(p50|p99)=\S+`).ReplaceAllString(line.String(), "$1=10ms")
		require.Contains(t, text, "msg=state quorum.reads=1 quorum.writes=1 quorum.failed=1 quorum.background=0 quorum.missed=1 "+
			"quorum.repaired=0 quorum.hedges=0 quorum.read.p50=10ms quorum.read.p99=10ms quorum.write.p50=10ms quorum.write.p99=10ms\n")
		closeAndCheck(t, c)
	})
}

func TestStatsSeparateReadsFromWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newCluster()
		f := newBatchCluster()
		s.fault = map[string]error{"a": errBoom, "b": errBoom, "c": errBoom}
		f.fault = map[string]error{"n0": errBoom, "n1": errBoom}
		c := newCoordinator(t, 3, 2, 2)
		for _, c := range []*quorum.Coordinator{c, derive(t, c, quorum.WithReadLevel(quorum.One()))} {
			_, err := quorum.Read(t.Context(), c, abc, s.op())
			require.Error(t, err)
		}
		_, err := quorum.Write(t.Context(), c, abc, s.writeOp())
		require.Error(t, err)
		_, err = quorum.Write(t.Context(), c, []string{"a", "a", "a"}, s.writeOp())
		require.Error(t, err, "duplicate nodes must be rejected, without counting as unmet")
		quorum.WriteBatch(t.Context(), c, 6, roundRobinOwners(6, 3), f.call) // two keys fail, since both n0 and n1 own them
		closeAndCheck(t, c)
		stats := c.Stats()
		require.Equal(t, []uint64{2, 3, 5}, []uint64{stats.UnmetReads, stats.UnmetWrites, stats.Unmet})
	})
}

func TestLatencyHistogramOverflow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCoordinator(t, 1, 1, 1)
		_, err := quorum.Read(t.Context(), c, []string{"a"}, quorum.Op[int]{Call: func(context.Context, quorum.Target) (int, error) {
			time.Sleep(3 * time.Minute)
			return 1, nil
		}})
		require.NoError(t, err)
		require.Greater(t, c.Stats().ReadLatency(.5), 2*time.Minute, "a latency beyond the histogram range must be reported as over two minutes")
		closeAndCheck(t, c)
	})
}

// ReadLatency's comment describes how long a spike stays in the p99.
func TestReadLatencyAfterSpike(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCoordinator(t, 1, 1, 1)
		p99After := func(responses int, latency time.Duration) time.Duration {
			for range responses {
				_, err := quorum.Read(t.Context(), c, []string{"a"}, quorum.Op[int]{Call: func(context.Context, quorum.Target) (int, error) {
					time.Sleep(latency)
					return 1, nil
				}})
				require.NoError(t, err)
			}
			return c.Stats().ReadLatency(.99)
		}
		require.InEpsilon(t, 50*ms, p99After(10_000, 50*ms), 0.125)
		require.InEpsilon(t, 50*ms, p99After(20_000, 4*ms), 0.125, "20,000 responses after the spike")
		require.InEpsilon(t, 4*ms, p99After(10_000, 4*ms), 0.125, "30,000 responses after the spike")
		closeAndCheck(t, c)
	})
}
