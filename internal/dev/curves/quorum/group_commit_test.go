package quorum

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"testing"
	"time"

	"github.com/distkit/distkit/internal/dev/curves"
	"github.com/distkit/distkit/internal/sleep"
	"github.com/distkit/distkit/quorum"
	"github.com/distkit/distkit/quorum/hints"
	"github.com/distkit/distkit/quorum/httpquorum"
	"github.com/stretchr/testify/require"
)

// Replica c uses group commit, and its only writes are 3,000 replayed hints. The measured requests
// are reads from c, which do not touch the disk.
func TestHandoffWithGroupCommit(t *testing.T) {
	const waiting = 3000
	c := cluster{workers: 60, service: 50 * ms}
	curves.Check(t, curves.Curve{
		Capacity: c.capacity(),
		Distance: ms,
		Deadline: time.Second,
		Duration: 6 * time.Second,
		Recovery: time.Second,
		Gate:     []float64{0.5},
		Long:     true,
		Distkit: func(t *testing.T, w *curves.World) curves.Program {
			w.UseAsDefault(t)
			handler, err := httpquorum.NewHandler("c", newGroupCommit(t, w, c.store(w, "c")), nil, withSecret)
			require.NoError(t, err)
			w.Serve(t, c.address("c"), c.server(handler))

			client := c.newClient(t)
			missed := hints.NewMemory(1 << 30)
			for i := range waiting {
				require.NoError(t, missed.Put(hints.Hint{Owner: "c", Key: key(i), Value: value}))
			}
			background(t, func(ctx context.Context) { _ = httpquorum.HandOff(ctx, client, missed, time.Second) })
			return curves.Program{
				Request: func(ctx context.Context, i int) error {
					_, err := client.Get(ctx, quorum.Target{Node: "c", Owner: "c"}, key(i))
					return err
				},
				Promise: func() error {
					if left := missed.Stats().Hints; left > 0 {
						return fmt.Errorf("%d of %d hints are still pending", left, waiting)
					}
					return nil
				},
			}
		},
		Plain: func(t *testing.T, w *curves.World) curves.Program {
			disk := newGroupCommit(t, w, c.store(w, "c"))
			mux := http.NewServeMux()
			mux.Handle("GET /", baselineReplica(t, "c", disk.store))
			mux.HandleFunc("PUT /", func(_ http.ResponseWriter, r *http.Request) { _ = disk.Put(r.Context(), "", nil) })
			w.Serve(t, c.address("c"), c.server(mux))

			p := baseline{client: &http.Client{Transport: w.Transport(t)}, url: c.url}
			background(t, func(ctx context.Context) {
				for range waiting {
					_ = p.call(ctx, http.MethodPut, "c", value)
				}
			})
			return curves.Program{Request: func(ctx context.Context, _ int) error { return p.call(ctx, http.MethodGet, "c", nil) }}
		},
	})
}

// groupCommit is a store that batches writes. Each fsync takes 20 ms ± 30% and commits all writes
// that were queued when it started. A lone write waits for one fsync, and concurrent writes wait
// for up to two.
type groupCommit struct {
	store
	world  *curves.World
	writes chan chan struct{} // each channel is closed when its write is committed
}

func newGroupCommit(t *testing.T, w *curves.World, reads store) groupCommit {
	g := groupCommit{reads, w, make(chan chan struct{}, 1000)}
	random := rand.New(rand.NewPCG(1, 2))
	background(t, func(ctx context.Context) {
		for {
			var batch []chan struct{}
			select {
			case first := <-g.writes:
				batch = append(batch, first)
			case <-ctx.Done():
				return
			}
			time.Sleep(time.Microsecond) // batch simultaneous writes regardless of scheduling order
			for len(g.writes) > 0 {
				batch = append(batch, <-g.writes)
			}
			sleep.For(ctx, time.Duration(float64(20*ms)*(0.7+0.6*random.Float64())))
			for _, done := range batch {
				close(done)
			}
		}
	})
	return g
}

func (g groupCommit) Put(ctx context.Context, _ string, _ []byte) error {
	defer g.world.Begin()()
	done := make(chan struct{})
	g.writes <- done
	select {
	case <-done:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
