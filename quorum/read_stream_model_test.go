package quorum_test

import (
	"context"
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
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// fakeStream is what one replica call opened.
type fakeStream struct {
	ctx      context.Context
	node     string
	absent   bool
	returned bool // by the call, without an error
	discards atomic.Int32
}

// randomStreamCoordinator returns a coordinator for the owners a, b and c, and up to two fallbacks.
func randomStreamCoordinator(t *testing.T, rng *rand.Rand) *quorum.Coordinator {
	levels := []quorum.Level{
		quorum.One(), quorum.One(), quorum.One(), quorum.Majority(), quorum.All(),
		quorum.InZone("east", quorum.One()), quorum.EachZone(quorum.One()),
	}
	zones := map[string]string{"a": "east", "b": "east", "c": "west", "d": "east", "e": "west"}
	opts := []quorum.Option{
		quorum.WithReadLevel(levels[rng.IntN(len(levels))]),
		quorum.WithZones(func(node string) string { return zones[node] }),
	}
	for _, opt := range []quorum.Option{
		quorum.WithHedge(quorum.Hedge{Max: 5 * ms}),
		quorum.WithSloppy(2),
		quorum.WithPrimaries(1, 0),
		quorum.WithRepair([]quorum.RepairMode{quorum.RepairAsync, quorum.RepairBlocking}[rng.IntN(2)]),
	} {
		if rng.IntN(4) == 0 {
			opts = append(opts, opt)
		}
	}
	return newCoordinator(t, 3, 2, 2, opts...)
}

// randomStreamOp returns a read whose replicas respond, fail, panic or hang. Its Discard drains an
// endless stream, so it blocks until the stream is canceled.
func randomStreamOp(rng *rand.Rand, opened func(*fakeStream)) quorum.Op[*fakeStream] {
	delays := map[string]time.Duration{}
	outcomes := map[string]int{}
	for node := range strings.SplitSeq("abcde", "") {
		// Equal delays let a response arrive between the decision and the return of Read.
		delays[node] = []time.Duration{0, ms, 20 * ms, time.Second, 2 * time.Second}[rng.IntN(5)]
		outcomes[node] = rng.IntN(12)
	}
	repairErr := []error{nil, errBoom}[rng.IntN(2)]
	return quorum.Op[*fakeStream]{
		Stream: true,
		Call: func(ctx context.Context, target quorum.Target) (*fakeStream, error) {
			s := &fakeStream{ctx: ctx, node: target.Node}
			defer opened(s)
			time.Sleep(delays[target.Node])
			switch outcomes[target.Node] {
			case 0, 1:
				return nil, errBoom
			case 2:
				return nil, quorum.Permanent(errBoom)
			case 3:
				panic("bug")
			case 4:
				<-ctx.Done()
				return nil, ctx.Err()
			case 5, 6, 7:
				s.absent = true
			}
			s.returned = true
			return s, nil
		},
		Discard: func(s *fakeStream) {
			<-s.ctx.Done()
			s.discards.Add(1)
		},
		Absent: func(s *fakeStream) bool { return s.absent },
		Merge:  func(a, _ *fakeStream) *fakeStream { return a },
		Same:   func(a, b *fakeStream) bool { return a == b },
		Repair: func(context.Context, quorum.Target, *fakeStream) error { return repairErr },
	}
}

// Every value is either a reply that lives as long as the caller's context, or is canceled and
// discarded once. The contexts of failed calls are canceled too.
func TestStreamWithRandomFaults(t *testing.T) {
	for seed := range testkit.Seeds(t, testkit.Size(t, uint64(300), 3000)) {
		synctest.Test(t, func(t *testing.T) {
			rng := rand.New(rand.NewPCG(seed, 0))
			c := randomStreamCoordinator(t, rng)
			var mu sync.Mutex
			var streams []*fakeStream
			op := randomStreamOp(rng, func(s *fakeStream) {
				mu.Lock()
				defer mu.Unlock()
				streams = append(streams, s)
			})
			ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
			defer cancel()
			start := time.Now()
			res, _ := quorum.Read(ctx, c, strings.Split("abcde", ""), op)
			timedOut := time.Since(start) >= time.Hour
			closeAndCheck(t, c)
			if !timedOut {
				require.NoError(t, ctx.Err(), "a call or Discard blocked until the caller's deadline")
			}

			for _, s := range streams {
				isReply := slices.ContainsFunc(res.Replies, func(r quorum.Reply[*fakeStream]) bool { return r.Value == s })
				if isReply {
					assert.NoError(t, s.ctx.Err(), "the reply from %s", s.node)
				} else {
					assert.Error(t, s.ctx.Err(), "the unused call to %s", s.node)
				}
				if s.returned && !isReply {
					assert.EqualValues(t, 1, s.discards.Load(), "discards of %s", s.node)
				} else {
					assert.Zero(t, s.discards.Load(), "discards of %s", s.node)
				}
			}
			cancel()
			for _, reply := range res.Replies {
				<-reply.Value.ctx.Done()
			}
		})
		if t.Failed() {
			return
		}
	}
}

// A fallback's "not found" is discarded while the read is still waiting for other replicas.
func TestStreamFromFallbackWithoutHint(t *testing.T) {
	for _, r := range []int{1, 2} {
		synctest.Test(t, func(t *testing.T) {
			var noHints atomic.Int32
			c := newCoordinator(t, 2, r, 2, quorum.WithSloppy(1), quorum.WithObserver(func(e quorum.Event) {
				if e.Err == quorum.ErrNoHint {
					noHints.Add(1)
				}
			}))
			ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
			defer cancel()
			_, err := quorum.Read(ctx, c, abc, quorum.Op[context.Context]{
				Merge:  keepFirst[context.Context],
				Stream: true,
				Call: func(ctx context.Context, target quorum.Target) (context.Context, error) {
					if target.Node == "a" || target.Node == "b" && r == 1 {
						return nil, errBoom
					}
					return ctx, nil
				},
				Absent:  func(context.Context) bool { return true },
				Discard: func(stream context.Context) { <-stream.Done() },
			})
			assert.ErrorIs(t, err, quorum.ErrNoQuorum)
			closeAndCheck(t, c)
			assert.NoError(t, ctx.Err(), "Discard blocked until the caller's deadline")
			assert.EqualValues(t, 1, noHints.Load(), "ErrNoHint events")
		})
	}
}

// If a callback panics, the caller never gets the streams and cannot close them.
func TestStreamWithPanickingCallback(t *testing.T) {
	for name, sabotage := range map[string]func(*quorum.Op[*fakeStream]){
		"Merge":  func(op *quorum.Op[*fakeStream]) { op.Merge = func(_, _ *fakeStream) *fakeStream { panic("bug") } },
		"Same":   func(op *quorum.Op[*fakeStream]) { op.Same = func(_, _ *fakeStream) bool { panic("bug") } },
		"Absent": func(op *quorum.Op[*fakeStream]) { op.Absent = func(*fakeStream) bool { panic("bug") } },
	} {
		synctest.Test(t, func(t *testing.T) {
			c := newCoordinator(t, 3, 3, 3, quorum.WithRepair(quorum.RepairAsync), quorum.WithSloppy(1))
			streams := map[string]*fakeStream{"a": {}, "b": {}, "c": {}}
			op := quorum.Op[*fakeStream]{
				Stream: true,
				Call: func(ctx context.Context, target quorum.Target) (*fakeStream, error) {
					time.Sleep(ms) // lets all three calls start
					streams[target.Node].ctx = ctx
					return streams[target.Node], nil
				},
				Discard: func(s *fakeStream) {
					<-s.ctx.Done()
					s.discards.Add(1)
				},
				Merge:  func(a, _ *fakeStream) *fakeStream { return a },
				Same:   func(_, _ *fakeStream) bool { return true },
				Repair: func(context.Context, quorum.Target, *fakeStream) error { return nil },
			}
			sabotage(&op)
			if name == "Absent" { // it runs as part of the call, whose panic fails the replica
				_, err := quorum.Read(t.Context(), c, abc, op)
				assert.ErrorContains(t, err, "bug")
			} else {
				assert.PanicsWithValue(t, "bug", func() { quorum.Read(t.Context(), c, abc, op) }, name)
			}
			closeAndCheck(t, c)
			for node, s := range streams {
				assert.EqualValues(t, 1, s.discards.Load(), "discards of %s after %s panicked", node, name)
			}
		})
	}
}
