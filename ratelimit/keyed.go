package ratelimit

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/distkit/distkit/internal/invariants"
	"github.com/distkit/distkit/internal/nocopy"
	"github.com/distkit/distkit/ratelimit/internal/keytable"
	"github.com/distkit/distkit/ratelimit/internal/rule"
)

// Keyed enforces one limit, or several, for every key, such as a client, an account or an address.
//
//	logins, err := ratelimit.NewKeyed(ratelimit.PerMinute(1).WithBurst(5))
//	...
//	if !logins.AllowString(account) {
//		// refuse
//	}
//
// For each key it decides exactly as a [Limiter] of that key's own would, whatever other keys do.
// There are three exceptions: two keys with the same 64-bit hash share their limit; WithFull
// applies while as many keys are active as WithMaxKeys allows; and a time that you pass may be too
// late, as described below.
//
// A Keyed is safe for concurrent use and must not be copied. It decides without a lock on keys that it
// has, and allocates nothing. A new key may make a table grow, which delays the keys of that table by less
// than a millisecond. Make a Keyed with NewKeyed. A zero Keyed has no limit and panics when it has to
// decide.
//
// # Memory
//
// You never have to remove old keys. A key is active while less than its whole limit is left, and
// only active keys need memory. So a flood of keys resets no other key's limit, unlike a cache that
// evicts the least recently used keys. A key takes two to three times its slot, which has 16 bytes, plus 8
// for every further limit. Later decisions free the memory of inactive keys, that of ten million in about
// 10 seconds of traffic. [Keyed.Compact] does it at once.
//
// # Untrusted keys
//
// Keys that are bytes or strings are hashed under a random seed, or under the secret of WithSecret, so
// nobody can construct a key that collides with another one and spend its limit. AllowHash, TakeHash and
// KeyHash take a hash that you provide, such as distkit.Hash. Use them only for keys that untrusted
// clients cannot choose. Such keys are separate from keys that are bytes or strings.
//
// # Times that you pass
//
// A call that reads the clock never finds its key forgotten too early. Once you pass times, a Keyed
// or a [Plans] keeps a key until it has been inactive for two seconds, so the same holds for a time
// that is up to two seconds behind the others. A later one may find its key forgotten, and is then
// decided as for a new key. At the maximum of WithMaxKeys, an inactive key makes room at once. A wrong
// time affects only the key for which it was passed.
type Keyed struct {
	// NoEncoding has no effect.
	NoEncoding nocopy.Hidden `json:"-" xml:"-" yaml:"-" toml:"-" msgpack:"-" bson:"-"`

	keys      atomic.Pointer[keyMap] // nil in a zero Keyed; ReadFrom replaces it
	decisions *decisions             // nil without WithStats
	hash      hasher
	clock     clock
	counting  counting
	multi     bool // NewKeyedMulti has made the Keyed, so SetLimit does not apply
	full      FullPolicy
	watermark watermark // tells which inactive keys may be forgotten

	history history                                 // usage under the limits that SetLimit has replaced
	pending *keytable.Map[keytable.Expiry, pending] // what keys remember for Reservation.Cancel and overdrafts
	eras    eras
	stats   counters

	// whole is held by calls that read or change all tables, one by one. The order of the locks is
	// whole, a slot of pending, history, and then the tables of keys.
	whole sync.Mutex

	overdrawn atomic.Int64 // the latest pending.overdrawn of any key; after it, refunds need not look there
}

// keyMap holds one state for each key and rule.
type keyMap = keytable.Map[*rule.Set, struct{}]

const keyedOptions = optAlgorithm | optAlign | optClock | optMaxKeys | optFull | optSecret | optStats

// NewKeyed returns a limiter that enforces limit for every key. It returns the errors of New, and
// has one more bound: both counts of a sliding window must fit into the word of a key. They hold up to
// 32,767 events a second, 262,143 a minute, 2,097,151 an hour or 8,388,607 a day.
//
// Options: WithAlgorithm, WithAlign, WithClock, WithMaxKeys, WithFull, WithSecret, WithStats.
func NewKeyed(limit Limit, opts ...Option) (*Keyed, error) {
	return newKeyed("NewKeyed", []Limit{limit}, opts)
}

// NewKeyedMulti returns a limiter that enforces all limits, 1 to 16, for every key. Events pass
// only if they pass all limits, as with [Multi]. It takes the options of NewKeyed.
func NewKeyedMulti(limits []Limit, opts ...Option) (*Keyed, error) {
	k, err := newKeyed("NewKeyedMulti", limits, opts)
	if err != nil {
		return nil, err
	}
	k.multi = true
	return k, nil
}

func newKeyed(constructor string, limits []Limit, opts []Option) (*Keyed, error) {
	c, err := newConfig(constructor, keyedOptions, opts)
	if err != nil {
		return nil, err
	}
	k := &Keyed{
		decisions: c.decisions(),
		hash:      newHasher(c.secret),
		clock:     newClock(c.clock),
		counting:  c.counting(),
		full:      c.full,
	}
	rules, err := k.counting.rules(limits...)
	if err != nil {
		return nil, err
	}
	tables := keytable.Config{MaxKeys: c.maxKeys, Counters: &k.stats.Counters}
	k.keys.Store(keytable.New[*rule.Set, struct{}](&rules, len(rules), tables))
	k.pending = keytable.NewValues[pending]()
	return k, nil
}

// load returns the map of keys. It panics for a zero Keyed, so callers also use it as that check.
func (k *Keyed) load() *keyMap {
	keys := k.keys.Load()
	if keys == nil {
		panic("ratelimit: a zero Keyed has no limit; make one with NewKeyed")
	}
	return keys
}

// rules returns the rules of the first table. While SetLimit runs, later tables still have the old
// rules.
func (k *Keyed) rules() rule.Set { return *k.load().Table(0).Layout }

func (k *Keyed) now() int64 { return k.clock.now() }

// resolve returns the instant at, or reads the clock for a decision if that is present.
func (k *Keyed) resolve(at int64) int64 {
	if at != present {
		return at
	}
	now := k.clock.now()
	if k.watermark.due(now) {
		k.observe(0, now)
	}
	return now
}

// Allow reports whether one event of key may pass now, and charges it if so.
func (k *Keyed) Allow(key []byte) bool {
	k.load()
	return k.allow(k.hash.bytes(key), present, 1)
}

// AllowString is Allow for a string.
func (k *Keyed) AllowString(key string) bool {
	k.load()
	return k.allow(k.hash.string(key), present, 1)
}

// AllowHash is Allow for the key that h identifies. h may be the hash of a trusted key, or any
// other number that is different for different keys. Such keys are separate from keys that are
// bytes or strings.
func (k *Keyed) AllowHash(h uint64) bool { return k.allow(k.hash.hash(h), present, 1) }

// Take reports whether n events of key may pass now, charges them if so, and returns the figures
// to report to the client. Either all of them pass or none.
func (k *Keyed) Take(key []byte, n int64) Result { return k.Key(key).Take(n) }

// TakeAt is Take at the given time.
func (k *Keyed) TakeAt(now time.Time, key []byte, n int64) Result { return k.Key(key).TakeAt(now, n) }

// TakeString is Take for a string.
func (k *Keyed) TakeString(key string, n int64) Result { return k.KeyString(key).Take(n) }

// TakeHash is Take for the key that h identifies; see AllowHash.
func (k *Keyed) TakeHash(h uint64, n int64) Result { return k.KeyHash(h).Take(n) }

// Wait waits until n events of key may pass and charges them; see [Limiter.WaitN].
func (k *Keyed) Wait(ctx context.Context, key []byte, n int64) error {
	return k.Key(key).WaitN(ctx, n)
}

// WaitString is Wait for a string.
func (k *Keyed) WaitString(ctx context.Context, key string, n int64) error {
	return k.KeyString(key).WaitN(ctx, n)
}

// Decide does the same as TakeString, and makes a Keyed a [Decider]. It ignores ctx and always
// returns a nil error.
func (k *Keyed) Decide(ctx context.Context, key string, n int64) (Result, error) {
	return k.TakeString(key, n), nil
}

// Refund gives back n events that Decide charged to key; see [Refunder]. It ignores ctx and
// always returns a nil error.
//
// While a caller waits for a key with a single token bucket, also in a middleware, Refund gives back less, as
// [Limiter.Refund] does. To wait for estimates and refund the rest, use [Plans].
func (k *Keyed) Refund(ctx context.Context, key string, n int64) error {
	k.KeyString(key).Refund(n)
	return nil
}

// RefundCharge is Refund for events that were charged at the given time; see [WindowRefunder].
func (k *Keyed) RefundCharge(ctx context.Context, key string, n int64, charged time.Time) error {
	if k.counting.algorithm == TokenBucket {
		return k.Refund(ctx, key, n)
	}
	k.KeyString(key).RefundAt(charged, n)
	return nil
}

// Now returns the time by the clock of k, in the form that methods whose names end in At expect.
func (k *Keyed) Now() time.Time { return timeOf(k.clock.now()) }

// Limits returns the limits with explicit bursts, in the order of [Result.Index]. A zero Keyed
// has none.
func (k *Keyed) Limits() []Limit {
	if k.keys.Load() == nil {
		return nil
	}
	return limitsOf(k.rules())
}

// Algorithm returns the algorithm of WithAlgorithm, which is TokenBucket for a zero Keyed.
func (k *Keyed) Algorithm() Algorithm { return k.counting.algorithm }

// Reset restores the whole limit of key. Canceling a reservation of that key that was made
// before the Reset has no effect.
func (k *Keyed) Reset(key []byte) { k.Key(key).Reset() }

// allow is the fast path of most decisions: find the key, decide, and swap its state.
func (k *Keyed) allow(h uint64, at, n int64) bool {
	t := k.load().Table(h)
	if slot := t.Find(h); len(slot) == 1 {
		state, ok := slot.First()
		now := at
		if at == present { // this is resolve, which is too large to be inlined
			now = k.clock.now()
			if k.watermark.due(now) {
				k.observe(0, now)
			}
		}
		for first := state; ok; state, ok = slot.First() {
			next, allowed := (*t.Layout)[0].Step(state, now, n)
			if !allowed {
				// After a failed swap the old time may still admit, which keeps the attempt short. Only
				// a new time may refuse.
				if state != first {
					break
				}
				return k.decisions.count(h, false)
			}
			if next == state || slot.SwapFirst(state, next) {
				return k.decisions.count(h, true)
			}
		}
	}
	var a rule.Answer
	k.serveAny(h, rule.Request{Want: rule.WantPass, Now: at, N: n}, &a)
	return k.decisions.count(h, a.Allowed)
}

// serve answers q for the key of h in a, and returns the instant of the decision. It has the same fast
// path as allow.
func (k *Keyed) serve(h uint64, q rule.Request, a *rule.Answer) (now int64) {
	t := k.load().Table(h)
	if slot := t.Find(h); len(slot) == 1 {
		for state, ok := slot.First(); ok; state, ok = slot.First() {
			resolved := q
			resolved.Now = k.resolve(q.Now)
			next := (*t.Layout)[0].Serve(state, resolved, a)
			if current, _ := slot.First(); current != state { // it has changed while the clock was read
				continue
			}
			if next == state || slot.SwapFirst(state, next) {
				return resolved.Now
			}
		}
	}
	now, _ = k.serveAny(h, q, a)
	return now
}

// serveAny is serve for a key that may be missing, have several limits, or be on its way to another
// table. full is true if the key is new and WithMaxKeys leaves no room for it.
func (k *Keyed) serveAny(h uint64, q rule.Request, a *rule.Answer) (now int64, full bool) {
	at := q.Now
	var buf [2][maxLimits]int64
	for {
		keys := k.load()
		t, slot := keys.Load(h, buf[0][:])
		rules := *t.Layout
		old := buf[0][:len(rules)]
		next := buf[1][:len(rules)]
		for i := range old {
			if slot == nil {
				old[i] = rule.Fresh
			}
			next[i] = old[i]
		}

		q.Now = k.resolve(at)
		rules.Serve(next, q, a)
		if invariants.Enabled {
			invariants.Check("ratelimit.Keyed", rules.Check(next))
		}
		if q.Want == rule.WantCharge && a.Act > 0 { // before the swap, so that no refund finds it unmarked
			k.noteOverdraft(h, q.Now, a.Act)
		}

		switch {
		case slices.Equal(old, next): // nothing was charged
			return q.Now, false
		case slot != nil:
			if slot.CompareAndSwap(old, next) {
				return q.Now, false
			}
			continue // another call has changed the states
		}

		// The key is new.
		switch keys.Insert(t, h, next, k.watermark.horizon(q.Now)) {
		case keytable.Inserted:
			return q.Now, false
		case keytable.Full:
			if k.atCapacity(keys, &rules[0], q.Now, a) {
				return q.Now, true
			}
		}
	}
}
