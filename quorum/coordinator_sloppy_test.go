package quorum_test

import (
	"context"
	"errors"
	"math"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distkit/distkit/quorum"
	"github.com/distkit/distkit/quorum/expr"
	"github.com/stretchr/testify/require"
)

// replicas simulates the read path of a store. An owner returns its copy, a fallback returns its
// hint for the owner, and the nodes in broken return an error.
type replicas struct {
	copies map[string]string
	hints  map[quorum.Target]string
	broken map[string]bool
}

func (r replicas) get(_ context.Context, t quorum.Target) (string, error) {
	switch {
	case r.broken[t.Node]:
		return "", errBoom
	case t.Node == t.Owner:
		return r.copies[t.Node], nil
	}
	return r.hints[t], nil
}

func larger(a, b string) string { return max(a, b) }

// A call that reads before it writes can return a fallback's ErrNoHint.
func TestNoHintDoesNotAcknowledgeWrite(t *testing.T) {
	c, err := quorum.New(2, 2, 2, quorum.WithSloppy(1), quorum.WithHealth(func(node string) bool { return node != "b" }))
	require.NoError(t, err)
	_, err = quorum.Write(t.Context(), c, []string{"a", "b", "c"}, quorum.WriteOp{Call: func(_ context.Context, to quorum.Target) error {
		if to.Node != to.Owner {
			return quorum.ErrNoHint
		}
		return nil
	}})
	require.ErrorIs(t, err, quorum.ErrNoQuorum)
	require.NoError(t, c.Close(t.Context()))
}

// A blocking repair must not count a fallback that stored nothing.
func TestNoHintDoesNotAcknowledgeRepair(t *testing.T) {
	c, err := quorum.New(2, 2, 2, quorum.WithSloppy(1), quorum.WithRepair(quorum.RepairBlocking))
	require.NoError(t, err)
	_, err = quorum.Read(t.Context(), c, []string{"a", "b", "c"}, quorum.Op[string]{
		Call:   func(_ context.Context, to quorum.Target) (string, error) { return to.Node, nil },
		Merge:  larger,
		Same:   func(a, b string) bool { return a == b },
		Repair: func(context.Context, quorum.Target, string) error { return quorum.ErrNoHint },
	})
	require.ErrorIs(t, err, quorum.ErrNoQuorum)
	require.NoError(t, c.Close(t.Context()))
}

func TestNoHintDoesNotAcknowledgeBatch(t *testing.T) {
	c, err := quorum.New(2, 2, 2)
	require.NoError(t, err)
	prefs := func(int, []string) []string { return []string{"a", "b"} }
	errs := quorum.WriteBatch(t.Context(), c, 1, prefs, func(_ context.Context, node string, _ []int) error {
		if node == "b" {
			return quorum.ErrNoHint
		}
		return nil
	})
	require.ErrorIs(t, errs[0], quorum.ErrNoQuorum)
	require.NoError(t, c.Close(t.Context()))
}

// An owner region whose own read failed has not replied, even if one of its fallbacks had no hint.
func TestFailedNestedReadIsNotReply(t *testing.T) {
	c, err := quorum.New(2, 2, 2)
	require.NoError(t, err)
	_, err = quorum.Read(t.Context(), c, []string{"eu", "us"}, quorum.Op[string]{Merge: keepFirst[string], Call: func(_ context.Context, to quorum.Target) (string, error) {
		if to.Node == "us" {
			return "", &quorum.Error{Op: "read", Failed: []quorum.NodeError{{Node: "d", Err: quorum.ErrNoHint}}}
		}
		return "stale", nil
	}})
	require.ErrorIs(t, err, quorum.ErrNoQuorum)
	require.NoError(t, c.Close(t.Context()))
}

// A fallback region may look for a hint by reading its own replicas.
func TestFallbackReportsNoHintFromNestedRead(t *testing.T) {
	c, err := quorum.New(2, 2, 2, quorum.WithSloppy(1), quorum.WithHealth(func(node string) bool { return node != "us" }))
	require.NoError(t, err)
	_, err = quorum.Read(t.Context(), c, []string{"eu", "us", "asia"}, quorum.Op[string]{Merge: keepFirst[string], Call: func(_ context.Context, to quorum.Target) (string, error) {
		if to.Node != to.Owner {
			return "", &quorum.Error{Op: "read", Failed: []quorum.NodeError{{Node: "d", Err: quorum.ErrNoHint}}}
		}
		return "value", nil
	}})
	require.NoError(t, err)
	require.NoError(t, c.Close(t.Context()))
}

// A fallback that has no hint for the owner cannot know whether the key exists. A read must not
// report the key as absent based on such responses, no matter how many there are.
func TestSloppyReadWithoutHints(t *testing.T) {
	all := replicas{copies: map[string]string{"a": "v", "b": "v", "c": "v"}}
	hinted := replicas{hints: map[quorum.Target]string{{Node: "d", Owner: "a"}: "v"}}
	for name, c := range map[string]struct {
		replicas
		down   []string
		broken map[string]bool
		want   string // empty if the read must fail
	}{
		"all owners are down":                       {replicas: all, down: abc},
		"all owners fail":                           {replicas: all, broken: map[string]bool{"a": true, "b": true, "c": true}},
		"one owner is left":                         {replicas: all, down: []string{"a", "b"}, want: "v"},
		"one owner is left, and has missed the key": {replicas: replicas{copies: map[string]string{"a": "v", "b": "v"}}, down: []string{"a", "b"}},
		"a fallback has a hint":                     {replicas: hinted, down: abc, want: "v"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c.replicas.broken = c.broken
				two := newCoordinator(t, 3, 2, 2, quorum.WithSloppy(2), quorum.WithHealth(newCluster().down(c.down...)))
				one := derive(t, two, quorum.WithReadLevel(quorum.One()))
				hedged := derive(t, two, quorum.WithHedge(quorum.Hedge{}))
				for _, coordinator := range []*quorum.Coordinator{two, one, hedged} {
					res, err := quorum.Read(t.Context(), coordinator, abcde, quorum.Op[string]{Call: c.get, Merge: larger})
					if c.want == "" && !(coordinator == one && len(c.down) == 2) { // at level One, the remaining owner suffices
						require.ErrorIs(t, err, quorum.ErrNoQuorum)
						require.ErrorIs(t, err, quorum.ErrNoHint)
						continue
					}
					require.NoError(t, err)
					require.Equal(t, c.want, res.Value)
				}
				synctest.Wait()
				closeAndCheck(t, two)
			})
		})
	}
}

// Op.Absent lets a read distinguish a missing value from a zero value.
func TestAbsentValues(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCoordinator(t, 3, 2, 2, quorum.WithSloppy(2), quorum.WithHealth(newCluster().down(abc...)))
		op := quorum.Op[int]{Merge: keepFirst[int], Call: func(context.Context, quorum.Target) (int, error) { return 0, nil }}
		_, err := quorum.Read(t.Context(), c, abcde, op)
		require.ErrorIs(t, err, quorum.ErrNoHint)
		op.Absent = func(v int) bool { return v < 0 }
		res, err := quorum.Read(t.Context(), c, abcde, op)
		require.NoError(t, err)
		require.Zero(t, res.Value)
		closeAndCheck(t, c)
	})
}

func TestSloppyRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newCluster()
		s.delay = map[string]time.Duration{"a": 1 * ms, "b": 1 * ms, "d": 4 * ms}
		s.fault = map[string]error{"b": errBoom}
		s.value = map[string]int{"d": 9}
		c := newCoordinator(t, 3, 2, 2, quorum.WithHealth(s.down("c")), quorum.WithSloppy(2))
		res, err := quorum.Read(t.Context(), c, abcde, s.op())
		require.NoError(t, err)
		require.Equal(t, 9, res.Value)
		require.Equal(t, []string{"a", "b", "d for b"}, s.targets(), "a read must call only the fallbacks it needs")
		require.Equal(t, quorum.Target{Node: "d", Owner: "b"}, res.Replies[1].Target)

		s.called = nil
		_, err = quorum.Read(t.Context(), derive(t, c, quorum.WithPrimaries(2, 0)), abcde, s.op())
		require.ErrorIs(t, err, quorum.ErrNoQuorum, "a fallback must not count as a primary")
		_, err = quorum.Read(t.Context(), derive(t, c, quorum.WithPrimaries(1, 0)), abcde, s.op())
		require.NoError(t, err)
		closeAndCheck(t, c)
	})
}

func TestSloppyWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newCluster()
		s.delay = map[string]time.Duration{"a": 1 * ms, "c": 2 * ms, "e": 3 * ms, "f": 4 * ms}
		s.fault = map[string]error{"c": errBoom, "e": errBoom}
		c := newCoordinator(t, 3, 2, 3, quorum.WithHealth(s.down("b", "d")), quorum.WithSloppy(4))
		require.False(t, c.Strict())
		prefs := []string{"a", "b", "c", "d", "e", "f", "g", "h"}
		receipt, err := quorum.Write(t.Context(), c, prefs, s.writeOp())
		require.NoError(t, err)
		require.Equal(t, []string{"a"}, receipt.Acked)
		require.Equal(t, []quorum.Target{{"g", "b"}, {"f", "c"}}, receipt.Hinted)
		require.Equal(t, []string{"a", "c", "e for b", "f for c", "g for b"}, s.targets())
		require.Equal(t, []quorum.NodeError{{"b", quorum.ErrDown}, {"c", errBoom}, {"e", errBoom}}, receipt.Failed)
		synctest.Wait()
		require.Empty(t, s.missed, "every failed owner must be covered by a fallback")
		require.Equal(t, []quorum.Receipt{receipt}, s.done)

		primaries := derive(t, c, quorum.WithPrimaries(0, 2))
		_, err = quorum.Write(t.Context(), primaries, prefs, quorum.WriteOp{Call: s.writeOp().Call})
		require.ErrorIs(t, err, quorum.ErrNoQuorum)
		require.ElementsMatch(t, []string{"a", "f", "g"}[:len(asError(t, err).Acked)], asError(t, err).Acked)
		synctest.Wait()
		closeAndCheck(t, c)
	})
}

// A write with W = N must use a fallback in place of a hung owner.
func TestFallbackForHungOwner(t *testing.T) {
	hint := func(node, owner string) quorum.Target { return quorum.Target{Node: node, Owner: owner} }
	for name, x := range map[string]struct {
		delay  map[string]time.Duration
		fault  map[string]error
		end    quorum.Receipt
		missed map[string]error
	}{
		"owner never responds": {
			delay:  map[string]time.Duration{"c": time.Hour},
			end:    quorum.Receipt{Acked: []string{"a", "b"}, Hinted: []quorum.Target{hint("d", "c")}, Failed: []quorum.NodeError{{"c", context.DeadlineExceeded}}},
			missed: map[string]error{},
		},
		"owner responds late": {
			delay:  map[string]time.Duration{"c": time.Second},
			end:    quorum.Receipt{Acked: abc, Hinted: []quorum.Target{hint("d", "c")}},
			missed: map[string]error{},
		},
		"the first fallback fails": {
			delay:  map[string]time.Duration{"c": time.Second},
			fault:  map[string]error{"d": errBoom},
			end:    quorum.Receipt{Acked: abc, Hinted: []quorum.Target{hint("e", "c")}, Failed: []quorum.NodeError{{"d", errBoom}}},
			missed: map[string]error{},
		},
		"owner fails after the first fallback": {
			delay: map[string]time.Duration{"c": time.Second},
			fault: map[string]error{"c": errBoom, "d": errBoom},
			end: quorum.Receipt{
				Acked: []string{"a", "b"}, Hinted: []quorum.Target{hint("e", "c")},
				Failed: []quorum.NodeError{{"d", errBoom}, {"c", errBoom}},
			},
			missed: map[string]error{},
		},
		"owner and all fallbacks fail": {
			delay:  map[string]time.Duration{"c": time.Second},
			fault:  map[string]error{"c": errBoom, "d": errBoom, "e": errBoom},
			end:    quorum.Receipt{Acked: []string{"a", "b"}, Failed: []quorum.NodeError{{"d", errBoom}, {"e", errBoom}, {"c", errBoom}}},
			missed: map[string]error{"c": errBoom},
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newCluster()
				s.delay = x.delay
				s.fault = x.fault
				c := newCoordinator(t, 3, 2, 3, quorum.WithSloppy(2))
				start := time.Now()
				_, err := quorum.Write(t.Context(), c, abcde, s.writeOp())
				if x.missed["c"] == nil {
					require.NoError(t, err)
				} else {
					require.ErrorIs(t, err, quorum.ErrNoQuorum)
				}
				if x.fault == nil {
					require.Equal(t, 250*ms, time.Since(start))
				}
				advance(10 * time.Second)
				require.Equal(t, []quorum.Receipt{x.end}, s.done)
				require.Equal(t, x.missed, s.missed)
				closeAndCheck(t, c)
			})
		})
	}
}

// WithSloppy(math.MaxInt) allows every node after the owners to serve as a fallback.
func TestUnlimitedFallbacks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, r := range []int{1, 2} {
			c := newCoordinator(t, 3, r, 2, quorum.WithSloppy(math.MaxInt))
			prefs := append(strings.Fields("a b c"), "d", "e")
			_, err := quorum.Read(t.Context(), c, prefs, quorum.Op[int]{Merge: keepFirst[int], Call: func(context.Context, quorum.Target) (int, error) { return 1, nil }})
			require.NoError(t, err)
			receipt, err := quorum.Write(t.Context(), c, prefs, quorum.WriteOp{Call: func(_ context.Context, target quorum.Target) error {
				if target.Node < "c" {
					return errors.New("down")
				}
				return nil
			}})
			require.NoError(t, err)
			synctest.Wait()
			require.NotEmpty(t, receipt.Hinted)
			errs := quorum.WriteBatch(t.Context(), c, 1, func(_ int, buf []string) []string { return append(buf, prefs...) },
				func(context.Context, string, []int) error { return nil })
			require.NoError(t, errors.Join(errs...))
		}
	})
}

// If a slow owner and its fallback both fail, the write must start only one more fallback, since
// both failures concern the same copy.
func TestFallbackAfterLateOwnerFailure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCoordinator(t, 3, 2, 3, quorum.WithSloppy(4))
		var mu sync.Mutex
		var calls []quorum.Target
		_, err := quorum.Write(t.Context(), c, strings.Fields("a b c d e f g"), quorum.WriteOp{Call: func(_ context.Context, target quorum.Target) error {
			mu.Lock()
			calls = append(calls, target)
			mu.Unlock()
			switch target.Node {
			case "c": // fails after the write was sent to fallback d
				time.Sleep(time.Second)
				return errors.New("c failed")
			case "d":
				time.Sleep(2 * time.Second)
				return errors.New("d failed")
			case "e", "f", "g":
				time.Sleep(3 * time.Second)
			}
			return nil
		}})
		require.NoError(t, err)
		advance(time.Minute)
		require.ElementsMatch(t, []quorum.Target{{"a", "a"}, {"b", "b"}, {"c", "c"}, {"d", "c"}, {"e", "c"}}, calls)
		closeAndCheck(t, c)
	})
}

// If the only fallback is covering for a slow owner when another owner fails, it must be reassigned
// to the failed owner.
func TestFallbackReassignedToFailedOwner(t *testing.T) {
	for name, delay := range map[string]map[string]time.Duration{
		"owner fails immediately":                   {"a": 400 * ms, "c": 2 * ms, "d": ms},
		"owner fails late":                          {"a": 400 * ms, "c": 300 * ms, "d": ms},
		"owner fails after the slow owner responds": {"a": 300 * ms, "c": 400 * ms, "d": ms},
		"owner fails during the fallback call":      {"a": 400 * ms, "c": 300 * ms, "d": 200 * ms},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newCluster()
				s.delay = delay
				c := newCoordinator(t, 3, 2, 3, quorum.WithSloppy(1))
				_, err := quorum.Write(t.Context(), c, abcde, quorum.WriteOp{Call: s.writeOp().Call})
				require.NoError(t, err)
				advance(time.Second)

				s.fault["c"] = errBoom
				for range 50 {
					receipt, err := quorum.Write(t.Context(), c, abcde, s.writeOp())
					require.NoError(t, err)
					require.Equal(t, []string{"a", "b"}, receipt.Acked)
					require.Contains(t, receipt.Hinted, quorum.Target{Node: "d", Owner: "c"})
				}
				synctest.Wait()
				require.Empty(t, s.missed)
				closeAndCheck(t, c)
			})
		})
	}
}

// A fallback that stores hints for two owners counts as only one copy toward the quorum.
func TestReassignedFallbackCountsOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newCluster()
		s.delay = map[string]time.Duration{"a": 400 * ms, "c": 300 * ms}
		s.fault = map[string]error{"a": errBoom, "c": errBoom}
		c := newCoordinator(t, 3, 2, 3, quorum.WithSloppy(1))
		receipt, err := quorum.Write(t.Context(), c, abcde, s.writeOp())
		require.ErrorIs(t, err, quorum.ErrNoQuorum)
		require.Equal(t, []quorum.Target{{"d", "a"}, {"d", "c"}}, receipt.Hinted)
		synctest.Wait()
		require.Empty(t, s.missed)
		closeAndCheck(t, c)
	})
}

// A write that only fallbacks hold is lost when its hints expire.
func TestSloppyWriteNeedsOneOwner(t *testing.T) {
	prefs := []string{"a", "b", "c", "d", "e", "f"}
	zones := quorum.WithZones(func(string) string { return "here" })
	majority := expr.Majority(expr.Node("a"), expr.Node("b"), expr.Node("c"))
	majorities, err := expr.NewSystem(majority, majority)
	require.NoError(t, err)
	for name, tc := range map[string]struct {
		opt        quorum.Option
		needsOwner bool
	}{
		"W = 2":        {zones, true},
		"LOCAL_QUORUM": {quorum.WithWriteLevel(quorum.InZone("here", quorum.Majority())), true},
		"system":       {quorum.WithSystem(majorities), true},
		"ANY":          {quorum.WithWriteLevel(quorum.One()), false},
		"LOCAL_ONE":    {quorum.WithWriteLevel(quorum.InZone("here", quorum.One())), false},
		"pw = 0":       {quorum.WithPrimaries(0, 0), false},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newCluster()
				c := derive(t, newCoordinator(t, 3, 2, 2, quorum.WithSloppy(3), zones), tc.opt)
				s.fault["a"], s.fault["b"] = errBoom, errBoom
				_, err := quorum.Write(t.Context(), c, prefs, quorum.WriteOp{Call: s.writeOp().Call})
				require.NoError(t, err, "one owner is up")
				synctest.Wait()

				s.fault["c"] = errBoom
				_, err = quorum.Write(t.Context(), c, prefs, quorum.WriteOp{Call: s.writeOp().Call})
				if tc.needsOwner {
					require.ErrorIs(t, err, quorum.ErrNoQuorum)
				} else {
					require.NoError(t, err)
				}
				closeAndCheck(t, c)
			})
		})
	}
}
