package quorum_test

import (
	"context"
	"errors"
	"runtime"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distkit/distkit/quorum"
	"github.com/stretchr/testify/require"
)

// When the first replica is slow, a read at level One starts a backup read on another goroutine. A
// callback that panics or calls runtime.Goexit there must not crash the process. If the read fails
// as a result, its error must include the cause.
func TestCallbackPanicInBackupRead(t *testing.T) {
	oops := func() { panic("oops") }
	for name, f := range map[string]struct {
		call, observe, health, discard func()
		want                           string
	}{
		"call panics":     {call: oops, want: "oops"},
		"call exits":      {call: exit, want: "called runtime.Goexit"},
		"health panics":   {health: oops, want: "oops"},
		"observer panics": {observe: oops},
		"discard panics":  {discard: oops},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var slow sync.Mutex // held while the call to a is in flight
				run := func(f func()) {
					if f != nil && !slow.TryLock() {
						f()
						return
					} else if f != nil {
						slow.Unlock()
					}
				}
				c := newCoordinator(t, 2, 1, 1,
					quorum.WithHealth(func(string) bool {
						run(f.health)
						return true
					}),
					quorum.WithObserver(func(quorum.Event) { run(f.observe) }))
				res, err := quorum.Read(t.Context(), c, []string{"a", "b"}, quorum.Op[int]{
					Call: func(_ context.Context, target quorum.Target) (int, error) {
						if f.discard != nil { // b responds after Read has returned
							time.Sleep(map[string]time.Duration{"a": 150 * ms, "b": time.Second}[target.Node])
							return 1, nil
						}
						if target.Node == "b" {
							run(f.call)
							return 2, nil
						}
						slow.Lock()
						defer slow.Unlock()
						time.Sleep(time.Second)
						return 0, errors.New("a failed")
					},
					Discard: func(int) {
						if f.discard != nil {
							f.discard()
						}
					},
				})
				if f.want != "" {
					require.ErrorIs(t, err, quorum.ErrNoQuorum)
					require.ErrorContains(t, err, f.want)
				} else {
					require.NoError(t, err)
					require.NotZero(t, res.Value)
				}
				advance(time.Minute)
				closeAndCheck(t, c)
			})
		})
	}
}

// A replica call that exits through runtime.Goexit counts as a failure, and the read must continue
// with the next replica on another goroutine.
func TestHedgedReadFailoverAfterGoexit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCoordinator(t, 3, 2, 2, quorum.WithHedge(quorum.Hedge{}))
		res, err := quorum.Read(t.Context(), c, abc, quorum.Op[string]{Merge: keepFirst[string], Call: func(_ context.Context, t quorum.Target) (string, error) {
			if t.Node == "a" {
				exit()
			}
			return t.Node, nil
		}})
		require.NoError(t, err)
		require.Equal(t, "b", res.Replies[0].Value)
		require.Equal(t, "c", res.Replies[1].Value)
		synctest.Wait()
		closeAndCheck(t, c)
	})
}

// A panic in a callback that runs on the caller's goroutine must propagate to the caller.
// Afterward, the coordinator must still serve reads and close cleanly.
func TestCallbackPanicReachesCaller(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newCluster()
		s.delay = map[string]time.Duration{"c": 5 * ms}
		bad := func() { panic("ouch") }
		c := newCoordinator(t, 3, 2, 2)
		badHealth := derive(t, c, quorum.WithHealth(func(string) bool {
			bad()
			return true
		}))
		one := derive(t, badHealth, quorum.WithReadLevel(quorum.One()))
		repair := derive(t, c, quorum.WithRepair(quorum.RepairBlocking))
		merge, same := s.op(), s.op()
		merge.Merge = func(int, int) int {
			bad()
			return 0
		}
		same.Same = func(int, int) bool {
			bad()
			return true
		}
		missed := s.writeOp()
		missed.Missed = func(string, error) { bad() }
		for name, f := range map[string]func(){
			"merge":         func() { _, _ = quorum.Read(t.Context(), c, abc, merge) },
			"same":          func() { _, _ = quorum.Read(t.Context(), repair, abc, same) },
			"health, read":  func() { _, _ = quorum.Read(t.Context(), badHealth, abc, s.op()) },
			"health, one":   func() { _, _ = quorum.Read(t.Context(), one, abc, s.op()) },
			"health, write": func() { _, _ = quorum.Write(t.Context(), badHealth, abc, s.writeOp()) },
			"missed":        func() { _, _ = quorum.Write(t.Context(), derive(t, c, quorum.WithHealth(s.down("a"))), abc, missed) },
			"batch, prefs": func() {
				quorum.WriteBatch(t.Context(), c, 1, func(int, []string) []string {
					bad()
					return nil
				}, newBatchCluster().call)
			},
			"batch, health":  func() { quorum.WriteBatch(t.Context(), badHealth, 1, roundRobinOwners(3, 3), newBatchCluster().call) },
			"health, repair": func() { repairWithPanickingHealth(t, c, s) },
		} {
			require.PanicsWithValue(t, "ouch", f, name)
			_, err := quorum.Read(t.Context(), c, abc, s.op())
			require.NoError(t, err, name)
		}
		advance(time.Second)
		closeAndCheck(t, c)
	})
}

// repairWithPanickingHealth performs a read whose health callback panics when read repair starts.
func repairWithPanickingHealth(t *testing.T, c *quorum.Coordinator, s *cluster) {
	checks := 0
	badHealth := derive(t, c, quorum.WithRepair(quorum.RepairBlocking), quorum.WithHealth(func(string) bool {
		checks++
		if checks > 3 {
			panic("ouch")
		}
		return true
	}))
	_, _ = quorum.Read(t.Context(), badHealth, abc, s.op())
}

// A callback that calls runtime.Goexit, as t.Fatal does, must not block its operation or Close.
func TestCallbackGoexit(t *testing.T) {
	requireCloses := func(t *testing.T, c *quorum.Coordinator) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		require.NoError(t, c.Close(ctx))
	}
	for name, test := range map[string]func(*testing.T, *cluster){
		"Discard": func(t *testing.T, s *cluster) {
			c := newCoordinator(t, 3, 2, 2)
			op := s.op()
			op.Discard = func(int) { runtime.Goexit() }
			_, err := quorum.Read(t.Context(), c, abc, op)
			require.NoError(t, err)
			requireCloses(t, c)
		},
		"Missed": func(t *testing.T, s *cluster) {
			s.fault["c"] = errBoom
			c := newCoordinator(t, 5, 2, 2, quorum.WithHealth(s.down("d", "e")))
			op := s.writeOp()
			op.Missed = func(owner string, err error) {
				s.writeOp().Missed(owner, err)
				runtime.Goexit()
			}
			_, err := quorum.Write(t.Context(), c, abcde, op)
			require.NoError(t, err)
			requireCloses(t, c)
			require.Len(t, s.missed, 3)
			require.Len(t, s.done, 1)
		},
		"observer": func(t *testing.T, s *cluster) {
			c := newCoordinator(t, 3, 2, 2, quorum.WithObserver(func(quorum.Event) { runtime.Goexit() }))
			_, err := quorum.Write(t.Context(), c, abc, s.writeOp())
			require.NoError(t, err)
			requireCloses(t, c)
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newCluster()
				s.delay = map[string]time.Duration{"a": ms, "b": ms, "c": time.Second}
				s.ignoresCancel["c"] = true
				test(t, s)
			})
		})
	}
}
