package quorum_test

import (
	"context"
	"runtime"
	"slices"
	"testing"
	"testing/synctest"
	"time"
	"weak"

	"github.com/distkit/distkit/quorum"
	"github.com/stretchr/testify/require"
)

func TestReadOneFailover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newCluster()
		s.delay = map[string]time.Duration{"a": 3 * ms, "b": 1 * ms, "d": 2 * ms}
		s.fault = map[string]error{"a": errBoom, "c": errBoom}
		s.value["d"] = 4
		c := newCoordinator(t, 3, 1, 3, quorum.WithHealth(s.down("b")), quorum.WithSloppy(2))
		res, err := quorum.Read(t.Context(), c, abcde, s.op())
		require.NoError(t, err)
		require.Equal(t, 4, res.Value)
		require.Equal(t, quorum.Target{Node: "d", Owner: "a"}, res.Replies[0].Target)
		require.Equal(t, 2*ms, res.Replies[0].Latency)
		require.Equal(t, []quorum.NodeError{{"b", quorum.ErrDown}, {"a", errBoom}, {"c", errBoom}}, byNode(res.Failed, "b", "a", "c"))
		require.Equal(t, []string{"a", "c", "d for a"}, s.targets())

		s.fault["a"] = quorum.Permanent(errBoom)
		_, err = quorum.Read(t.Context(), c, abcde, s.op())
		require.ErrorIs(t, err, errBoom)
		require.NotErrorIs(t, err, quorum.ErrNoQuorum)
		require.Len(t, s.called, 4)

		s.fault = map[string]error{"a": errBoom, "c": errBoom, "d": errBoom, "e": errBoom}
		_, err = quorum.Read(t.Context(), c, abcde, s.op())
		require.ErrorIs(t, err, quorum.ErrNoQuorum)
		require.Len(t, asError(t, err).Failed, 5)

		ctx, cancel := context.WithTimeout(t.Context(), 1*ms)
		defer cancel()
		_, err = quorum.Read(ctx, c, abcde, s.op())
		require.ErrorIs(t, err, context.DeadlineExceeded)
		closeAndCheck(t, c)
	})
}

// A read at level One must move on to the second owner if the first hangs, and to the third if both
// hang.
func TestReadOneWithHungOwners(t *testing.T) {
	for hung := range 3 {
		synctest.Test(t, func(t *testing.T) {
			s := newCluster()
			s.value = map[string]int{"a": 1, "b": 2, "c": 3}
			for _, node := range abc[:hung] {
				s.delay[node] = time.Hour
			}
			c := newCoordinator(t, 3, 1, 3)
			for range 3 {
				start := time.Now()
				res, err := quorum.Read(t.Context(), c, abc, s.op())
				require.NoError(t, err)
				require.Equal(t, hung+1, res.Value)
				require.Equal(t, abc[hung], res.Replies[0].Target.Node)
				require.LessOrEqual(t, time.Since(start), time.Duration(hung)*150*ms)
			}
			synctest.Wait()
			for _, node := range abc[:hung] {
				require.ErrorIs(t, s.lastErr[node], context.Canceled, "calls to hung owners must be canceled")
			}
			closeAndCheck(t, c)
			require.Empty(t, s.discards)
		})
	}
}

// Once an owner has hung, reads at level One skip it, apart from one probe per second.
func TestReadOneSkipsSilentOwner(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newCluster()
		s.value = map[string]int{"a": 1, "b": 2, "c": 3}
		s.delay = map[string]time.Duration{"a": time.Hour, "b": 5 * ms}
		c := newCoordinator(t, 3, 1, 3)
		slow := 0
		read := func() quorum.Result[int] {
			start := time.Now()
			res, err := quorum.Read(t.Context(), c, abc, s.op())
			require.NoError(t, err)
			if time.Since(start) > 5*ms {
				slow++
			}
			return res
		}
		start := time.Now()
		for time.Since(start) < 10*time.Second {
			res := read()
			require.Equal(t, 2, res.Value)
			require.Equal(t, []quorum.NodeError{{"a", quorum.ErrSilent}}, res.Failed, "the result must report the skipped owner")
		}
		require.LessOrEqual(t, slow, 10)
		s.delay["a"] = 0
		time.Sleep(time.Second)
		for range 10 {
			require.Equal(t, 1, read().Value, "the recovered owner must be used again")
		}
		// If every owner is slow, reads must still call them.
		s.delay = map[string]time.Duration{"a": 300 * ms, "b": 300 * ms, "c": 300 * ms}
		for range 10 {
			read()
		}
		advance(time.Second)
		closeAndCheck(t, c)
	})
}

// A read at level One calls the first owner on the caller's goroutine. If that call ignores
// cancellation, the read has to wait for it, but uses the response that arrived first. The unused
// value must be passed to Discard exactly once.
func TestReadOneIgnoredCancellation(t *testing.T) {
	for slow, want := range map[time.Duration]struct{ value, discarded int }{170 * ms: {1, 2}, 700 * ms: {2, 1}} {
		synctest.Test(t, func(t *testing.T) {
			s := newCluster()
			s.value = map[string]int{"a": 1, "b": 2, "c": 3}
			s.delay = map[string]time.Duration{"a": slow, "b": 300 * ms, "c": time.Hour}
			s.ignoresCancel = map[string]bool{"a": true, "b": true}
			c := newCoordinator(t, 3, 1, 3)
			res, err := quorum.Read(t.Context(), c, abc, s.op())
			require.NoError(t, err)
			require.Equal(t, want.value, res.Value)
			advance(time.Second)
			require.Equal(t, []int{want.discarded}, s.discards)

			// Owner a fails after the backup read to b has started.
			s.fault = map[string]error{"a": errBoom}
			res, err = quorum.Read(t.Context(), c, abc, s.op())
			require.NoError(t, err)
			require.Equal(t, 2, res.Value)

			// All owners fail, at different times.
			s.fault = map[string]error{"a": errBoom, "b": errBoom, "c": errBoom}
			s.delay["c"] = ms
			_, err = quorum.Read(t.Context(), c, abc, s.op())
			require.ErrorIs(t, err, quorum.ErrNoQuorum)
			require.Len(t, asError(t, err).Failed, 3)
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			s.delay = map[string]time.Duration{"a": time.Hour, "b": time.Hour, "c": time.Hour}
			s.ignoresCancel = nil
			_, err = quorum.Read(ctx, c, abc, s.op())
			require.ErrorIs(t, err, context.DeadlineExceeded)
			synctest.Wait()
			closeAndCheck(t, c)
		})
	}
}

// A read at level One may return a stream that depends on the call's context. That context must
// therefore remain valid after Read returns, until the caller's context is done.
func TestReadOneStreamingResult(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCoordinator(t, 3, 1, 3)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		res, err := quorum.Read(ctx, c, abc, quorum.Op[context.Context]{Call: func(ctx context.Context, _ quorum.Target) (context.Context, error) {
			require.NotNil(t, ctx.Done())
			return ctx, nil
		}})
		require.NoError(t, err)
		stream := res.Value
		derived, stop := context.WithCancel(stream)
		defer stop()
		require.NoError(t, stream.Err())
		time.Sleep(2 * time.Second)
		<-stream.Done()
		<-derived.Done()
		require.ErrorIs(t, stream.Err(), context.DeadlineExceeded)
		closeAndCheck(t, c)
	})
}

// When a stall ends, the first call and its backup respond together. Either may win, but the
// winner's stream must stay open.
func TestReadOneStreamAfterStall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for range 200 {
			c := newCoordinator(t, 2, 1, 2)
			resume := make(chan struct{})
			time.AfterFunc(time.Second, func() { close(resume) })
			discarded := make(chan context.Context, 2)
			res, err := quorum.Read(t.Context(), c, abc, quorum.Op[context.Context]{
				Call: func(ctx context.Context, _ quorum.Target) (context.Context, error) {
					<-resume
					return ctx, nil
				},
				Discard: func(stream context.Context) { discarded <- stream },
			})
			require.NoError(t, err)
			closeAndCheck(t, c)
			require.NoError(t, res.Value.Err())
			require.Len(t, discarded, 1)
			require.NotSame(t, res.Value, <-discarded)
		}
	})
}

// A stream that the caller has dropped must be collected, even though its context's parent refers
// to it: through the backup read's result, or through a value in the caller's context.
func TestReadOneStreamIsCollected(t *testing.T) {
	type stream struct{ ctx context.Context }
	type request struct{ body *stream }
	for _, winner := range []string{"b", "a"} {
		synctest.Test(t, func(t *testing.T) {
			c := newCoordinator(t, 2, 1, 2)
			read := func() weak.Pointer[stream] {
				req := new(request)
				ctx, cancel := context.WithCancel(context.WithValue(t.Context(), request{}, req))
				defer cancel()
				res, err := quorum.Read(ctx, c, abc, quorum.Op[*stream]{
					Call: func(ctx context.Context, target quorum.Target) (*stream, error) {
						done := ctx.Done()
						if target.Node == winner {
							return &stream{ctx}, nil
						}
						<-done
						return nil, ctx.Err()
					},
				})
				require.NoError(t, err)
				if winner == "a" {
					req.body = res.Value
				}
				return weak.Make(res.Value)
			}
			dropped := read()
			advance(time.Minute)
			closeAndCheck(t, c)
			runtime.GC()
			require.Nil(t, dropped.Value(), "stream from %s", winner)
		})
	}
}

// Read records a's error in the backup read's result while the canceled call to b is finishing. The
// race detector checks that they do not share a list of failures.
func TestReadOneFailureDuringBackup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for range 100 {
			s := newCluster()
			s.delay = map[string]time.Duration{"a": 190 * ms, "b": time.Hour, "c": 50 * ms}
			s.fault["a"] = errBoom
			c := newCoordinator(t, 3, 1, 3)
			res, err := quorum.Read(t.Context(), c, abc, s.op())
			require.NoError(t, err)
			require.Equal(t, []quorum.NodeError{{"a", errBoom}, {"b", quorum.ErrSilent}}, res.Failed)
			closeAndCheck(t, c)
		}
	})
}

// The backup read to b finishes first, so it decides the outcome.
func TestReadOneBackupWithPermanentError(t *testing.T) {
	for failing, want := range map[string]struct {
		value    int
		err      error
		discards []int
	}{
		"a": {value: 2},
		"b": {err: errBoom, discards: []int{1}},
	} {
		synctest.Test(t, func(t *testing.T) {
			s := newCluster()
			s.value = map[string]int{"a": 1, "b": 2}
			s.delay["a"] = time.Second
			s.ignoresCancel["a"] = true
			s.fault[failing] = quorum.Permanent(errBoom)
			c := newCoordinator(t, 3, 1, 3)
			res, err := quorum.Read(t.Context(), c, abc, s.op())
			closeAndCheck(t, c)
			require.ErrorIs(t, err, want.err)
			require.Equal(t, want.value, res.Value)
			require.Equal(t, want.discards, s.discards)
		})
	}
}

// The backup read is still in the health function when Read returns and the caller reuses prefs.
func TestBackupReadCopiesPrefs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var checked []string
		resume := make(chan struct{})
		c := newCoordinator(t, 3, 1, 3, quorum.WithHealth(func(node string) bool {
			checked = append(checked, node)
			if node == "b" {
				<-resume
			}
			return true
		}))
		prefs := slices.Clone(abc)
		_, err := quorum.Read(t.Context(), c, prefs, quorum.Op[int]{
			Call: func(context.Context, quorum.Target) (int, error) {
				time.Sleep(5 * time.Second)
				return 1, nil
			},
		})
		require.NoError(t, err)
		clear(prefs)
		close(resume)
		closeAndCheck(t, c)
		require.Contains(t, checked, "c")
	})
}
