package httpquorum_test

import (
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/quorum"
	"github.com/distkit/distkit/quorum/httpquorum"
	"github.com/stretchr/testify/require"
)

func TestReadsReuseConnections(t *testing.T) {
	for name, x := range map[string]struct {
		delays            [3]time.Duration
		callers, maxDials int
		timeout           time.Duration
	}{
		"one caller":               {[3]time.Duration{2 * ms, 2 * ms, 3 * ms}, 1, 4, time.Second},
		"one high-latency replica": {[3]time.Duration{2 * ms, 2 * ms, 49 * ms}, 1, 27, time.Second},
		"64 callers":               {[3]time.Duration{2 * ms, 2 * ms, 3 * ms}, 64, 4 * 64, time.Second},
		"callers that time out":    {[3]time.Duration{time.Hour, time.Hour, time.Hour}, 1, 6, 10 * ms},
	} {
		t.Run(name, func(t *testing.T) {
			withPipeNetwork(t, x.delays, func(t *testing.T, p *pipeNetwork, client *httpquorum.Client) {
				failed := readMany(t, client, x.callers, 320/x.callers, x.timeout)
				require.Equal(t, x.delays[0] > x.timeout, failed > 0)
				require.LessOrEqual(t, int(p.dials.Load()), x.maxDials)
			})
		})
	}
}

func TestBlackholedHost(t *testing.T) {
	withPipeNetwork(t, [3]time.Duration{ms, ms}, func(t *testing.T, p *pipeNetwork, client *httpquorum.Client) {
		p.blackholed = "c:80"
		before := runtime.NumGoroutine()
		require.Zero(t, readMany(t, client, 1, testkit.Size(t, 300, 1000), time.Second))
		synctest.Wait()
		require.Less(t, runtime.NumGoroutine()-before, 70)

		c, err := quorum.New(3, 2, 2)
		require.NoError(t, err)
		for range 300 {
			_, err := quorum.Write(t.Context(), c, threeNodes, client.Write("key", nil))
			require.NoError(t, err)
		}
		require.NoError(t, c.Close(t.Context()))
		require.Less(t, p.maxSockets(), 25)
	})
}

func TestConnectionLimitForHungReplica(t *testing.T) {
	withPipeNetwork(t, [3]time.Duration{ms, ms, time.Hour}, func(t *testing.T, p *pipeNetwork, client *httpquorum.Client) {
		require.Zero(t, readMany(t, client, 1, 600, time.Minute))
		require.Less(t, p.maxSockets(), 150)
		time.Sleep(2 * time.Second)
		p.mu.Lock()
		defer p.mu.Unlock()
		require.Less(t, p.sockets, 5)
	})
}
