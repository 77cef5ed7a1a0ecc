package redislimit

import (
	"context"
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/distkit/distkit/ratelimit"
	"github.com/distkit/distkit/ratelimit/redislimit/internal/pipeline"
	"github.com/stretchr/testify/require"
)

// memoryEngine is an in-process engine for token buckets. Tests can make it slow, hang or fail.
// Inside a synctest bubble, its round trips take exactly the configured time.
type memoryEngine struct {
	rules *rules
	base  time.Time

	mu      sync.Mutex
	ends    map[string][]span // when each of a key's buckets will be full, relative to base
	trips   int
	ops     [][]op          // the ops of each round trip
	latency time.Duration   // one-way delay, applied before and after the ops run
	hang    <-chan struct{} // if not nil, round trips block until it is closed
	err     error
	keyErr  func(key string) error // if not nil, overrides err per key
}

var errBroken = errors.New("broken")

func newMemoryEngine(r *rules) *memoryEngine {
	return &memoryEngine{rules: r, base: time.Now(), ends: map[string][]span{}}
}

func (m *memoryEngine) run(ctx context.Context, ops []op) {
	m.mu.Lock()
	latency, hang, err, keyErr := m.latency, m.hang, m.err, m.keyErr
	m.trips++
	seen := make([]op, len(ops))
	for i, o := range ops {
		seen[i] = o
		seen[i].events = append([]int64(nil), o.events...)
	}
	m.ops = append(m.ops, seen)
	m.mu.Unlock()
	time.Sleep(latency)
	if hang != nil {
		<-hang
	}
	errs := make([]error, len(ops))
	for i := range ops {
		errs[i] = err
		if keyErr != nil {
			errs[i] = keyErr(ops[i].key)
		}
	}
	m.mu.Lock()
	for i := range ops {
		ops[i].err = errs[i]
		if errs[i] == nil {
			m.apply(&ops[i])
		}
	}
	m.mu.Unlock()
	time.Sleep(latency)
}

func (m *memoryEngine) apply(o *op) {
	if o.kind == forget {
		delete(m.ends, o.key)
		return
	}
	now := span{whole: time.Since(m.base).Microseconds()}
	if o.kind == refund {
		for i, end := range m.ends[o.key] {
			m.ends[o.key][i] = m.rules.rates[i].sub(end, m.rules.rates[i].cost(o.events[0]))
		}
		return
	}
	debts := make([]span, len(m.rules.rates))
	for i, end := range m.ends[o.key] {
		debts[i] = m.rules.rates[i].sub(end, now)
		if debts[i].whole < 0 {
			debts[i] = span{}
		}
	}
	o.debts = append(o.debts[:0], debts...)
	for i, n := range o.events {
		if !m.rules.charge(debts, n) && o.firstRequired && i == 0 {
			break
		}
	}
	ends := make([]span, len(debts))
	for i := range debts {
		ends[i] = m.rules.rates[i].add(debts[i], now)
	}
	m.ends[o.key] = ends
}

func (m *memoryEngine) tripCount() int {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.trips
}

// set calls f with the lock held, to reconfigure the engine while it is in use.
func (m *memoryEngine) set(f func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	f()
}

// newMemoryLimiter returns a limiter backed by a new memoryEngine.
func newMemoryLimiter(t *testing.T, limit ratelimit.Limit, opts ...Option) (*Limiter, *memoryEngine) {
	t.Helper()
	r, err := newRules([]ratelimit.Limit{limit}, ratelimit.TokenBucket)
	require.NoError(t, err)
	m := newMemoryEngine(r)
	return limiterOn(t, m, opts...), m
}

// limiterOn returns a new limiter backed by m.
func limiterOn(t *testing.T, m *memoryEngine, opts ...Option) *Limiter {
	t.Helper()
	l, err := newLimiter(m, pipeline.Client{}, m.rules.limits, nil, append([]Option{testPrefix}, opts...))
	require.NoError(t, err)
	return l
}

var ctx = context.Background()

// testPrefix is for tests that have a store to themselves.
var testPrefix = WithPrefix("ratelimit:")

// rulesOfPlan returns the rules of a valid plan.
func rulesOfPlan(p *Plan) *rules {
	r, err := planRules(p)
	if err != nil {
		panic(err)
	}
	return r
}
