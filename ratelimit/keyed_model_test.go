package ratelimit_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/ratelimit"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// The tests in this file check that Keyed and Plans make exactly the same decisions as a separate
// Limiter per key.

// A workload generates random keys and timestamps. It runs in a synctest bubble, so that calls that
// read the clock can be mixed with calls that take an explicit timestamp.
type workload struct {
	*rand.Rand
	t             *testing.T
	flood         int  // maximum number of keys in a flood
	explicitTimes bool // whether some calls use explicit timestamps
	keys          int  // number of keys used so far
	excluded      map[int]bool
}

func newWorkload(t *testing.T, seed uint64, flood int) *workload {
	return &workload{Rand: rand.New(rand.NewPCG(seed, 40)), t: t, flood: flood, explicitTimes: seed%4 != 0, keys: 1, excluded: map[int]bool{}}
}

// run calls step with a mix of recent keys, long-idle keys and floods of new keys, sleeping for up
// to three days in between. About 1% of the steps call maintain instead.
func (h *workload) run(steps int, step func(key int), maintain func()) {
	for i := range steps {
		switch x := h.IntN(1000); {
		case x < 2 || i == steps/4:
			for range h.flood >> (h.IntN(8) * min(1, i%(steps/4))) {
				step(h.keys)
				h.keys++
				time.Sleep(time.Duration(h.IntN(64)/63) * 20 * time.Millisecond)
			}
		case x < 4:
			time.Sleep(time.Duration(h.Int64N(int64(72*time.Hour))) >> h.IntN(12))
		case x < 14:
			maintain()
		case x < 200:
			time.Sleep(time.Duration(h.Int64N(int64(3*time.Second))) >> h.IntN(8))
		case x < 400:
			step(h.IntN(h.keys))
		default:
			step(max(0, h.keys-1-h.IntN(30)))
		}
	}
}

// time returns an explicit timestamp for a call on key, or false if the call should read the clock.
// Most timestamps are up to two seconds old, but a few are off by hours or years. A very old
// timestamp may find its key already dropped, so that key is excluded from later comparisons.
func (h *workload) time(key int) (now time.Time, ok bool) {
	switch x := h.IntN(1000); {
	case !h.explicitTimes || x < 300:
		return time.Now(), false
	case x < 310:
		return time.Now().Add(time.Duration(h.Int64N(int64(5*365*24*time.Hour))) >> h.IntN(20)), true
	case x < 313:
		h.excluded[key] = true
		return time.Now().Add(-time.Duration(h.Int64N(int64(5*365*24*time.Hour))) >> h.IntN(20)), true
	}
	return time.Now().Add(-time.Duration(h.Int64N(int64(2*time.Second)+1)) >> h.IntN(4)), true
}

func (h *workload) limit(a ratelimit.Algorithm) ratelimit.Limit {
	l := ratelimit.Limit{Events: []int64{1, 3, 10, 100}[h.IntN(4)], Period: []time.Duration{time.Second, time.Minute, time.Hour, 24 * time.Hour}[h.IntN(4)]}
	if a == ratelimit.TokenBucket {
		l.Burst = []int64{0, 5}[h.IntN(2)]
	}
	return l
}

// requireSame fails the test if got differs from want, unless key is excluded from comparison.
func requireSame[T comparable](h *workload, key int, call string, want, got T) {
	if want != got && !h.excluded[key] {
		h.t.Helper()
		h.t.Fatalf("%s of key %d at %v is %+v, want %+v", call, key, time.Now(), got, want)
	}
}

// singleLimiter is the set of methods common to Limiter and Key.
type singleLimiter interface {
	timedLimiter
	refundable
	AllowN(n int64) bool
	TakeUpToAt(now time.Time, n int64) (int64, ratelimit.Result)
	Reset()
}

// forEachSeed runs f in a synctest bubble for each of n seeds. The first run uses full-size tables
// and floods large enough to split them. The others use small tables, to exercise every resize path
// many times.
func forEachSeed(t *testing.T, n int, f func(t *testing.T, h *workload, tableSlots int)) {
	testkit.NotUnderRace(t)
	for seed := range uint64(n) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				if seed == 0 && !testkit.Slow() {
					f(t, newWorkload(t, 99, 2*ratelimit.TableSlots), ratelimit.TableSlots)
				} else {
					f(t, newWorkload(t, seed, 400), 32)
				}
			})
		})
	}
}

// steps returns the number of steps to run, which is lower for workloads with large floods.
func (h *workload) steps() int { return min(4000, 6_000_000/h.flood) }

func TestKeyedAgainstLimiters(t *testing.T) {
	for _, a := range algorithms {
		t.Run(a.String(), func(t *testing.T) {
			forEachSeed(t, 6, func(t *testing.T, h *workload, tableSlots int) { compareKeyed(t, h, a, tableSlots) })
		})
	}
}

func compareKeyed(t *testing.T, h *workload, a ratelimit.Algorithm, tableSlots int) {
	limit := ratelimit.PerMinute(10)
	k := must(ratelimit.NewKeyed(limit, ratelimit.WithAlgorithm(a)))
	k.SplitAt(tableSlots)
	if h.explicitTimes {
		k.KeyHash(0).PeekAt(time.Now())
	}
	var refs []*ratelimit.Limiter
	reserved := map[int][][2]*ratelimit.Reservation{}
	h.run(h.steps(), func(key int) {
		for len(refs) <= key {
			refs = append(refs, must(ratelimit.New(limit, ratelimit.WithAlgorithm(a))))
		}
		var want, got singleLimiter = refs[key], k.KeyHash(uint64(key))
		now, explicit := h.time(key)
		switch x, n := h.IntN(100), h.Int64N(7); {
		case !explicit && x < 40:
			requireSame(h, key, "AllowN", want.AllowN(n), got.AllowN(n))
		case !explicit && x < 80:
			requireSame(h, key, "Take", want.Take(n), got.Take(n))
		case !explicit && x < 95:
			want.Refund(n)
			got.Refund(n)
		case !explicit:
			want.Reset()
			got.Reset()
		case x < 15:
			requireSame(h, key, "AllowAt", want.AllowAt(now, n), got.AllowAt(now, n))
		case x < 40:
			requireSame(h, key, "TakeAt", want.TakeAt(now, n), got.TakeAt(now, n))
		case x < 50:
			requireSame(h, key, "TakeUpToAt", firstResult(want.TakeUpToAt(now, n)), firstResult(got.TakeUpToAt(now, n)))
		case x < 60:
			requireSame(h, key, "PeekAt", want.PeekAt(now), got.PeekAt(now))
		case x < 65:
			want.RefundAt(now, n)
			got.RefundAt(now, n)
		case x < 80 && len(reserved[key]) > 0:
			for _, r := range reserved[key][h.IntN(len(reserved[key]))] {
				r.CancelAt(now)
			}
		default:
			r := want.ReserveAt(now, n)
			s := got.ReserveAt(now, n)
			requireSame(h, key, "ReserveAt", r.DelayFrom(now), s.DelayFrom(now))
			reserved[key] = append(reserved[key], [2]*ratelimit.Reservation{&r, &s})
		}
	}, func() {
		if h.IntN(2) == 0 {
			k.Compact()
			checkInvariants(t, k)
			return
		}
		limit = h.limit(a)
		if h.IntN(8) == 0 {
			limit = []ratelimit.Limit{ratelimit.Unlimited, ratelimit.Paused}[h.IntN(2)]
		}
		require.NoError(t, k.SetLimit(limit))
		for _, l := range refs {
			if err := l.SetLimit(limit); err != nil {
				t.Fatal(err)
			}
		}
	})
	for key, l := range refs {
		requireSame(h, key, "the last Peek", l.Peek(), k.KeyHash(uint64(key)).Peek())
	}
	checkInvariants(t, k)
	assert.Less(t, len(h.excluded), h.keys/10, "too many keys were excluded from comparison")
	assert.Greater(t, k.Stats().Resized, uint64(10))
}

// With multiple limits, the reference is one Limiter per key and limit.
func TestKeyedMultiAgainstLimiters(t *testing.T) {
	forEachSeed(t, 6, func(t *testing.T, h *workload, tableSlots int) {
		a := algorithms[h.IntN(3)]
		limits := []ratelimit.Limit{ratelimit.PerSecond(5), ratelimit.PerMinute(20)}
		k := must(ratelimit.NewKeyedMulti(limits, ratelimit.WithAlgorithm(a)))
		k.SplitAt(tableSlots)
		var refs []referenceMulti
		if h.explicitTimes {
			k.KeyHash(0).PeekAt(time.Now())
		}
		h.run(h.steps(), func(key int) {
			for len(refs) <= key {
				refs = append(refs, referenceMulti{must(ratelimit.New(limits[0], ratelimit.WithAlgorithm(a))), must(ratelimit.New(limits[1], ratelimit.WithAlgorithm(a)))})
			}
			now, explicit := h.time(key)
			switch got, n := k.KeyHash(uint64(key)), h.Int64N(7); {
			case explicit:
				requireSame(h, key, "TakeAt", refs[key].take(now, n), got.TakeAt(now, n))
			case h.IntN(4) > 0:
				requireSame(h, key, "Take", refs[key].take(now, n), got.Take(n))
			default:
				got.Refund(n)
				for _, l := range refs[key] {
					l.Refund(n)
				}
			}
		}, func() { k.Compact() })
		checkInvariants(t, k)
		assert.Positive(t, k.Stats().Reclaimed)
	})
}

// WithMaxKeys affects only new keys, and only while the maximum number of keys is active.
func TestMaxKeysCountsOnlyActiveKeys(t *testing.T) {
	const maxKeys = 20
	forEachSeed(t, 4, func(t *testing.T, h *workload, _ int) {
		a := ratelimit.WithAlgorithm(algorithms[h.IntN(3)])
		k := must(ratelimit.NewKeyed(ratelimit.PerMinute(10), a, ratelimit.WithMaxKeys(maxKeys)))
		k.SplitAt(16)
		var refs [4 * maxKeys]*ratelimit.Limiter
		for i := range refs {
			refs[i] = must(ratelimit.New(ratelimit.PerMinute(10), a))
		}
		full := uint64(0)
		for range 2000 {
			key := h.IntN(len(refs))
			n := 1 + h.Int64N(4)
			debtors := 0
			for _, l := range refs {
				if l.Peek().ResetAfter > 0 {
					debtors++
				}
			}
			got := k.KeyHash(uint64(key))
			if debtors == maxKeys && refs[key].Peek().ResetAfter == 0 {
				requireSame(h, key, "AllowN when full", false, got.AllowN(n))
				full++
			} else {
				requireSame(h, key, "Take", refs[key].Take(n), got.Take(n))
				if h.IntN(3) == 0 {
					refs[key].Refund(n)
					got.Refund(n)
				}
			}
			time.Sleep(time.Duration(h.Int64N(int64(8*time.Second))) >> h.IntN(30))
		}
		checkInvariants(t, k)
		assert.Equal(t, full, k.Stats().FullRefused)
		assert.Positive(t, full)
	})
}

// covers reports whether a's burst and rate are both at least as high as b's. Both limits must have
// an explicit burst.
func covers(a, b ratelimit.Limit) bool {
	return a.Burst >= b.Burst && a.Events*int64(b.Period) >= b.Events*int64(a.Period)
}

// A key that moves once to a faster plan with the same burst behaves like a Limiter on which SetLimit is
// called. TestPlansTemporaryDowngrade covers smaller plans, and TestPlansKeepUsage larger ones.
func TestPlansAgainstLimiters(t *testing.T) {
	forEachSeed(t, 6, func(t *testing.T, h *workload, tableSlots int) {
		plans := []*ratelimit.Plan{plan(t, ratelimit.Unlimited), plan(t, ratelimit.Paused)}
		for i := range int64(12) {
			plans = append(plans, plan(t, h.limit(ratelimit.TokenBucket).WithBurst(5+i%2*20)))
		}
		var current *ratelimit.Plan
		p := must(ratelimit.NewPlans(func(context.Context, string) (*ratelimit.Plan, error) { return current, nil }))
		p.SplitAt(tableSlots)
		current = plans[1]
		if h.explicitTimes {
			must(p.DecideAt(t.Context(), time.Now(), "", 0))
		}
		var refs []*ratelimit.Limiter
		var planOf []*ratelimit.Plan
		largest := map[int]ratelimit.Limit{} // each key's most recent limit other than Unlimited or Paused
		moved := map[int]bool{}
		h.run(h.steps(), func(key int) {
			for len(refs) <= key {
				planOf = append(planOf, plans[h.IntN(len(plans))])
				refs = append(refs, must(ratelimit.New(planOf[len(refs)].Limits()[0])))
			}
			want := refs[key]
			name := fmt.Sprint(key)
			now, explicit := h.time(key)
			x := h.IntN(100)
			n := h.Int64N(7)
			if !explicit && x < 3 {
				want.Reset()
				p.Reset(name)
				return
			}
			if planOf[key] != plans[0] && planOf[key] != plans[1] {
				largest[key] = planOf[key].Limits()[0]
			}
			i := h.IntN(len(plans))
			next, last := plans[i].Limits()[0], largest[key]
			isFaster := !moved[key] && next.Burst == last.Burst && covers(next, last)
			if h.IntN(3) == 0 && (i < 2 || last.Burst == 0 || next == last || isFaster) {
				moved[key] = moved[key] || i >= 2 && last.Burst > 0 && next != last
				planOf[key] = plans[i]
				require.NoError(t, want.SetLimitAt(now, planOf[key].Limits()[0]))
			}
			current = planOf[key]
			switch {
			case explicit:
				requireSame(h, key, "DecideAt", want.TakeAt(now, n), must(p.DecideAt(t.Context(), now, name, n)))
			case x < 60:
				requireSame(h, key, "Decide", want.Take(n), must(p.Decide(t.Context(), name, n)))
			case x < 80:
				requireSame(h, key, "Peek", want.Peek(), must(p.Peek(t.Context(), name)))
			default:
				want.Refund(n)
				require.NoError(t, p.Refund(t.Context(), name, n))
			}
		}, func() {})
	})
}

// After a customer temporarily moves to smaller plans, the original plan resumes as if it had
// applied throughout. The reference is a Limiter with the original limit that counts every allowed
// event.
func TestPlansTemporaryDowngrade(t *testing.T) {
	for seed := range testkit.Seeds(t, uint64(200)) {
		h := newWorkload(t, seed, 0)
		var at time.Duration
		home := plan(t, h.limit(ratelimit.TokenBucket))
		plans := []*ratelimit.Plan{home}
		for range 5 {
			if other := plan(t, h.limit(ratelimit.TokenBucket)); !covers(other.Limits()[0], home.Limits()[0]) {
				plans = append(plans, other)
			}
		}
		current := home
		clock := manualClock(&at)
		p := must(ratelimit.NewPlans(func(context.Context, string) (*ratelimit.Plan, error) { return current, nil }, clock))
		reference := must(ratelimit.New(home.Limits()[0], clock))
		var activeUntil time.Duration // according to the plan used for the previous call
		for step := range 200 {
			current = plans[h.IntN(len(plans))]
			if activeUntil <= at+time.Microsecond && reference.Peek().ResetAfter <= time.Microsecond {
				p.Reset("alice") // the key may have expired and lost its plan history
				reference.Reset()
				current = home
			}
			n := h.Int64N(4)
			r := must(p.Decide(t.Context(), "alice", n))
			if current == home {
				want := reference.Take(n)
				require.Equal(t, want.Allowed, r.Allowed, "step %d", step)
				require.InDelta(t, want.ResetAfter, r.ResetAfter, 100, "step %d", step)
			} else if r.Allowed {
				reference.TakeUpTo(n)
			}
			activeUntil = at + r.ResetAfter
			at += time.Duration(h.Int64N(int64(time.Hour))) >> h.IntN(20)
		}
	}
}
