package quorum

import (
	"context"
	"net/http"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distkit/distkit/internal/dev/curves"
	"github.com/distkit/distkit/internal/dev/memnet"
	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/quorum"
	"github.com/distkit/distkit/quorum/httpquorum"
	"github.com/stretchr/testify/require"
)

// The tests in this file cover host failures. They use the simulated network but record no load
// curves.

func inWorld(t *testing.T, test func(*testing.T, *curves.World)) {
	if testing.Short() {
		t.Skip("long simulation: skipped with -short")
	}
	testkit.NotUnderRace(t)
	synctest.Test(t, func(t *testing.T) {
		t.Cleanup(func() { time.Sleep(5 * time.Minute) }) // wait for leftover dials and timers
		test(t, &curves.World{Network: &memnet.Network{RoundTrip: ms}})
	})
}

// Replica c's host vanishes while the client has 200 idle connections to it, and a new host takes
// over its address. Writes must start succeeding again within a few seconds.
func TestReconnectToMovedReplica(t *testing.T) {
	for name, x := range map[string]struct {
		secure *tlsSetup
		within time.Duration
	}{
		"default transport": {nil, 6 * time.Second},
		"HTTP2":             {newTLSSetup(true), 11 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *curves.World) {
				c := cluster{workers: 200, service: 50 * ms, secure: x.secure}
				client := c.startCoordinator(t, w).client
				put := func() error { return client.Put(t.Context(), quorum.Target{Node: "c", Owner: "c"}, "cart", value) }
				var running sync.WaitGroup
				for range 200 {
					running.Go(func() { _ = put() })
				}
				running.Wait()

				w.Network.Vanish(c.address("c"))
				w.Serve(t, c.address("c"), c.server(replica(t, "c", c.store(w, "c"))))
				errs := make([]error, 60) // one write per second
				for second := range errs {
					running.Go(func() { errs[second] = put() })
					time.Sleep(time.Second)
				}
				running.Wait()
				require.Error(t, errs[0])
				for second := int(x.within.Seconds()); second < len(errs); second++ {
					require.NoError(t, errs[second], "second %d", second)
				}
			})
		})
	}
}

func TestSocketsToVanishedHost(t *testing.T) {
	for name, operation := range map[string]func(coordinator, context.Context, int) error{"reads": coordinator.read, "writes": coordinator.write} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *curves.World) {
				c := cluster{workers: 10, service: ms, vanished: true}.startCoordinator(t, w)
				for i := range testkit.Size(t, 300, 1000) {
					ctx, cancel := context.WithTimeout(t.Context(), 500*ms)
					require.NoError(t, operation(c, ctx, i))
					cancel()
					require.Less(t, w.Network.Sockets(), 25)
				}
			})
		})
	}
}

// The host accepts connections but never responds to the TLS handshake.
func TestHungHandshakesAreBounded(t *testing.T) {
	curves.SkipUnlessLong(t)
	inWorld(t, func(t *testing.T, w *curves.World) {
		w.UseAsDefault(t)
		listener, err := w.Network.Listen("127.0.0.2:443")
		require.NoError(t, err)
		defer listener.Close()
		client, err := httpquorum.NewClient(func(string) string { return "https://127.0.0.2" }, withSecret, httpquorum.WithHTTPClient(new(http.Client)))
		require.NoError(t, err)
		for range 4200 {
			ctx, cancel := context.WithTimeout(t.Context(), 2*ms)
			require.Error(t, client.Put(ctx, quorum.Target{Node: "a", Owner: "a"}, "cart", value))
			cancel()
		}
		require.Equal(t, 4096, w.Network.Sockets())
	})
}

// The deadline is too short for a dial, so every read after the first must reuse an idle
// connection.
func TestConnectionReuseAtLowTraffic(t *testing.T) {
	for name, c := range map[string]cluster{
		"healthy":           {workers: 1, service: 20 * ms},
		"one hangs":         {workers: 1, service: 20 * ms, slow: time.Hour},
		"one drops packets": {workers: 1, service: 20 * ms, vanished: true},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *curves.World) {
				w.Network.RoundTrip = 80 * ms
				program := c.startCoordinator(t, w)
				require.NoError(t, program.read(t.Context(), 0))
				for i := range 20 {
					time.Sleep(30 * time.Second)
					ctx, cancel := context.WithTimeout(t.Context(), 150*ms)
					require.NoError(t, program.read(ctx, i), "read %d", i)
					cancel()
				}
			})
		})
	}
}
