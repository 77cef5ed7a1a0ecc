package ratelimit_test

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distkit/distkit/internal/testkit"
	"github.com/distkit/distkit/ratelimit"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// The tests in this file check one rule: for every key, Keyed and Plans decide exactly as a limiter
// of that key's own would.

// history draws the keys and times of a random history. It runs in a bubble of synctest, so that
// calls that read the clock can be mixed with calls that are passed a time.
type history struct {
	*rand.Rand
	t      *testing.T
	flood  int  // largest number of keys in a flood
	passes bool // some calls are passed a time
	keys   int  // that have been used
	wrong  map[int]bool
}

func newHistory(t *testing.T, seed uint64, flood int) *history {
	return &history{Rand: rand.New(rand.NewPCG(seed, 40)), t: t, flood: flood, passes: seed%4 != 0, keys: 1, wrong: map[int]bool{}}
}

// run calls step for regular keys, for keys that come back after a long time, and for floods of new
// ones, with pauses from nothing to days in between. Every now and then it calls rarely.
func (h *history) run(steps int, step func(key int), rarely func()) {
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
			rarely()
		case x < 200:
			time.Sleep(time.Duration(h.Int64N(int64(3*time.Second))) >> h.IntN(8))
		case x < 400:
			step(h.IntN(h.keys))
		default:
			step(max(0, h.keys-1-h.IntN(30)))
		}
	}
}

// time returns the time of a call for key, or false if the call is to read the clock. Most times
// are up to two seconds late. Some are wrong by hours or years. A time that is too late may find its key
// forgotten, so that key is not compared any more.
func (h *history) time(key int) (now time.Time, ok bool) {
	switch x := h.IntN(1000); {
	case !h.passes || x < 300:
		return time.Now(), false
	case x < 310:
		return time.Now().Add(time.Duration(h.Int64N(int64(5*365*24*time.Hour))) >> h.IntN(20)), true
	case x < 313:
		h.wrong[key] = true
		return time.Now().Add(-time.Duration(h.Int64N(int64(5*365*24*time.Hour))) >> h.IntN(20)), true
	}
	return time.Now().Add(-time.Duration(h.Int64N(int64(2*time.Second)+1)) >> h.IntN(4)), true
}

func (h *history) limit(a ratelimit.Algorithm) ratelimit.Limit {
	l := ratelimit.Limit{Events: []int64{1, 3, 10, 100}[h.IntN(4)], Period: []time.Duration{time.Second, time.Minute, time.Hour, 24 * time.Hour}[h.IntN(4)]}
	if a == ratelimit.TokenBucket {
		l.Burst = []int64{0, 5}[h.IntN(2)]
	}
	return l
}

func same[T comparable](h *history, key int, call string, want, got T) {
	if want != got && !h.wrong[key] {
		h.t.Helper()
		h.t.Fatalf("%s of key %d at %v is %+v, want %+v", call, key, time.Now(), got, want)
	}
}

// single has the methods that a Limiter and a Key share.
type single interface {
	limited
	refundable
	AllowN(n int64) bool
	TakeUpToAt(now time.Time, n int64) (int64, ratelimit.Result)
	Reset()
}

// seeds runs f in a bubble for several seeds. The first one has tables of the real size, and floods
// that split them. The others have small tables, which go through every step of growth many times.
func seeds(t *testing.T, n int, f func(t *testing.T, h *history, tableSlots int)) {
	testkit.NotUnderRace(t)
	for seed := range uint64(n) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				if seed == 0 && !testkit.Slow() {
					f(t, newHistory(t, 99, 2*ratelimit.TableSlots), ratelimit.TableSlots)
				} else {
					f(t, newHistory(t, seed, 400), 32)
				}
			})
		})
	}
}

// steps returns the length of a history: a short one if its floods are large.
func (h *history) steps() int { return min(4000, 6_000_000/h.flood) }

func TestKeyedIsManyLimiters(t *testing.T) {
	for _, a := range algorithms {
		t.Run(a.String(), func(t *testing.T) {
			seeds(t, 6, func(t *testing.T, h *history, tableSlots int) { keyedHistory(t, h, a, tableSlots) })
		})
	}
}

func keyedHistory(t *testing.T, h *history, a ratelimit.Algorithm, tableSlots int) {
	limit := ratelimit.PerMinute(10)
	k := must(ratelimit.NewKeyed(limit, ratelimit.WithAlgorithm(a)))
	k.SplitAt(tableSlots)
	if h.passes {
		k.KeyHash(0).PeekAt(time.Now())
	}
	var own []*ratelimit.Limiter
	reserved := map[int][][2]*ratelimit.Reservation{}
	h.run(h.steps(), func(key int) {
		for len(own) <= key {
			own = append(own, must(ratelimit.New(limit, ratelimit.WithAlgorithm(a))))
		}
		var want, got single = own[key], k.KeyHash(uint64(key))
		now, passed := h.time(key)
		switch x, n := h.IntN(100), h.Int64N(7); {
		case !passed && x < 40:
			same(h, key, "AllowN", want.AllowN(n), got.AllowN(n))
		case !passed && x < 80:
			same(h, key, "Take", want.Take(n), got.Take(n))
		case !passed && x < 95:
			want.Refund(n)
			got.Refund(n)
		case !passed:
			want.Reset()
			got.Reset()
		case x < 15:
			same(h, key, "AllowAt", want.AllowAt(now, n), got.AllowAt(now, n))
		case x < 40:
			same(h, key, "TakeAt", want.TakeAt(now, n), got.TakeAt(now, n))
		case x < 50:
			same(h, key, "TakeUpToAt", must2(want.TakeUpToAt(now, n)), must2(got.TakeUpToAt(now, n)))
		case x < 60:
			same(h, key, "PeekAt", want.PeekAt(now), got.PeekAt(now))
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
			same(h, key, "ReserveAt", r.DelayFrom(now), s.DelayFrom(now))
			reserved[key] = append(reserved[key], [2]*ratelimit.Reservation{&r, &s})
		}
	}, func() {
		if h.IntN(2) == 0 {
			k.Compact()
			check(t, k)
			return
		}
		limit = h.limit(a)
		if h.IntN(8) == 0 {
			limit = []ratelimit.Limit{ratelimit.Unlimited, ratelimit.Paused}[h.IntN(2)]
		}
		require.NoError(t, k.SetLimit(limit))
		for _, l := range own {
			if err := l.SetLimit(limit); err != nil {
				t.Fatal(err)
			}
		}
	})
	for key, l := range own {
		same(h, key, "the last Peek", l.Peek(), k.KeyHash(uint64(key)).Peek())
	}
	check(t, k)
	assert.Less(t, len(h.wrong), h.keys/10, "most keys are compared")
	assert.Greater(t, k.Stats().Resized, uint64(10))
}

// With several limits, the reference of a key is one Limiter for each of them.
func TestKeyedMultiIsManyLimiters(t *testing.T) {
	seeds(t, 6, func(t *testing.T, h *history, tableSlots int) {
		a := algorithms[h.IntN(3)]
		limits := []ratelimit.Limit{ratelimit.PerSecond(5), ratelimit.PerMinute(20)}
		k := must(ratelimit.NewKeyedMulti(limits, ratelimit.WithAlgorithm(a)))
		k.SplitAt(tableSlots)
		var own []referenceMulti
		if h.passes {
			k.KeyHash(0).PeekAt(time.Now())
		}
		h.run(h.steps(), func(key int) {
			for len(own) <= key {
				own = append(own, referenceMulti{must(ratelimit.New(limits[0], ratelimit.WithAlgorithm(a))), must(ratelimit.New(limits[1], ratelimit.WithAlgorithm(a)))})
			}
			now, passed := h.time(key)
			switch got, n := k.KeyHash(uint64(key)), h.Int64N(7); {
			case passed:
				same(h, key, "TakeAt", own[key].take(now, n), got.TakeAt(now, n))
			case h.IntN(4) > 0:
				same(h, key, "Take", own[key].take(now, n), got.Take(n))
			default:
				got.Refund(n)
				for _, l := range own[key] {
					l.Refund(n)
				}
			}
		}, func() { k.Compact() })
		check(t, k)
		assert.Positive(t, k.Stats().Reclaimed)
	})
}

// WithMaxKeys makes a difference only while that many keys are in debt, and then only to a new key.
func TestMaxKeysCountsOnlyDebts(t *testing.T) {
	const maxKeys = 20
	seeds(t, 4, func(t *testing.T, h *history, _ int) {
		a := ratelimit.WithAlgorithm(algorithms[h.IntN(3)])
		k := must(ratelimit.NewKeyed(ratelimit.PerMinute(10), a, ratelimit.WithMaxKeys(maxKeys)))
		k.SplitAt(16)
		var own [4 * maxKeys]*ratelimit.Limiter
		for i := range own {
			own[i] = must(ratelimit.New(ratelimit.PerMinute(10), a))
		}
		full := uint64(0)
		for range 2000 {
			key := h.IntN(len(own))
			n := 1 + h.Int64N(4)
			debtors := 0
			for _, l := range own {
				if l.Peek().ResetAfter > 0 {
					debtors++
				}
			}
			got := k.KeyHash(uint64(key))
			if debtors == maxKeys && own[key].Peek().ResetAfter == 0 {
				same(h, key, "AllowN when full", false, got.AllowN(n))
				full++
			} else {
				same(h, key, "Take", own[key].Take(n), got.Take(n))
				if h.IntN(3) == 0 {
					own[key].Refund(n)
					got.Refund(n)
				}
			}
			time.Sleep(time.Duration(h.Int64N(int64(8*time.Second))) >> h.IntN(30))
		}
		check(t, k)
		assert.Equal(t, full, k.Stats().FullRefused)
		assert.Positive(t, full)
	})
}

// covers reports whether a is at least as large and as fast as b. Both have explicit bursts.
func covers(a, b ratelimit.Limit) bool {
	return a.Burst >= b.Burst && a.Events*int64(b.Period) >= b.Events*int64(a.Period)
}

// While the plans of a key only grow, its reference is a Limiter whose limit is set when a call finds another
// plan. TestPlansReturnAsIfTheyHadNeverLeft has the other changes.
func TestPlansAreManyLimiters(t *testing.T) {
	seeds(t, 6, func(t *testing.T, h *history, tableSlots int) {
		plans := []*ratelimit.Plan{plan(t, ratelimit.Unlimited), plan(t, ratelimit.Paused)}
		for range 12 {
			plans = append(plans, plan(t, h.limit(ratelimit.TokenBucket)))
		}
		var current *ratelimit.Plan
		p := must(ratelimit.NewPlans(func(string) *ratelimit.Plan { return current }))
		p.SplitAt(tableSlots)
		current = plans[1]
		if h.passes {
			must(p.DecideAt(time.Now(), "", 0))
		}
		var own []*ratelimit.Limiter
		var of []*ratelimit.Plan
		largest := map[int]ratelimit.Limit{} // the last limit of each key that has counted events
		h.run(h.steps(), func(key int) {
			for len(own) <= key {
				of = append(of, plans[h.IntN(len(plans))])
				own = append(own, must(ratelimit.New(of[len(own)].Limits()[0])))
			}
			want := own[key]
			name := fmt.Sprint(key)
			now, passed := h.time(key)
			x := h.IntN(100)
			n := h.Int64N(7)
			if !passed && x < 3 {
				want.Reset()
				p.Reset(name)
				return
			}
			if of[key] != plans[0] && of[key] != plans[1] {
				largest[key] = of[key].Limits()[0]
			}
			if i := h.IntN(len(plans)); h.IntN(3) == 0 && (i < 2 || covers(plans[i].Limits()[0], largest[key])) {
				of[key] = plans[i]
				require.NoError(t, want.SetLimitAt(now, of[key].Limits()[0]))
			}
			current = of[key]
			switch {
			case passed:
				same(h, key, "DecideAt", want.TakeAt(now, n), must(p.DecideAt(now, name, n)))
			case x < 60:
				same(h, key, "Decide", want.Take(n), must(p.Decide(t.Context(), name, n)))
			case x < 80:
				same(h, key, "Peek", want.Peek(), must(p.Peek(name)))
			default:
				want.Refund(n)
				require.NoError(t, p.Refund(t.Context(), name, n))
			}
		}, func() {})
	})
}

// A customer is decided under smaller plans now and then. The reference is a Limiter with the customer's own
// limit, which counts every event that passes.
func TestPlansReturnAsIfTheyHadNeverLeft(t *testing.T) {
	for seed := range testkit.Seeds(t, uint64(200)) {
		h := newHistory(t, seed, 0)
		var at time.Duration
		home := plan(t, h.limit(ratelimit.TokenBucket))
		plans := []*ratelimit.Plan{home}
		for range 5 {
			if other := plan(t, h.limit(ratelimit.TokenBucket)); !covers(other.Limits()[0], home.Limits()[0]) {
				plans = append(plans, other)
			}
		}
		current := home
		clock := standing(&at)
		p := must(ratelimit.NewPlans(func(string) *ratelimit.Plan { return current }, clock))
		reference := must(ratelimit.New(home.Limits()[0], clock))
		var activeUntil time.Duration // by the plan of the last call
		for step := range 200 {
			current = plans[h.IntN(len(plans))]
			if activeUntil <= at+time.Microsecond && reference.Peek().ResetAfter <= time.Microsecond {
				p.Reset("alice") // the key may be inactive, and then has no plan to return to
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
