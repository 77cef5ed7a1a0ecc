package httplimit_test

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distkit/distkit/ratelimit"
	"github.com/distkit/distkit/ratelimit/httplimit"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// meteredService has a request rate, slots, a token rate and a monthly quota. Requests set their
// estimated cost with the Estimate header.
type meteredService struct {
	requests, tokens *countedKeyed
	month            *ratelimit.Quotas
	streams          *ratelimit.Slots
	amount           atomic.Int64
	slots, acquires  atomic.Int64
	errs             []error // errors reported to the observer
}

// countedKeyed is a Keyed that counts refunds. While err is set, Decide and Charge return it.
type countedKeyed struct {
	*ratelimit.Keyed
	refunds atomic.Int64
	err     error
}

func (k *countedKeyed) Decide(ctx context.Context, key string, n int64) (ratelimit.Result, error) {
	if k.err != nil {
		return ratelimit.Result{}, k.err
	}
	return k.Keyed.Decide(ctx, key, n)
}

func (k *countedKeyed) Refund(ctx context.Context, key string, n int64) error {
	k.refunds.Add(1)
	return errors.Join(ctx.Err(), k.Keyed.Refund(ctx, key, n))
}

func (k *countedKeyed) Charge(ctx context.Context, key string, n int64) error {
	if err := errors.Join(k.err, ctx.Err()); err != nil {
		return err
	}
	return k.Keyed.Charge(ctx, key, n)
}

func newMeteredService(t *testing.T) *meteredService {
	m := &meteredService{requests: &countedKeyed{Keyed: keyed(t, ratelimit.PerMinute(60))}, tokens: &countedKeyed{Keyed: keyed(t, ratelimit.PerMinute(6000))}}
	m.amount.Store(50_000)
	m.slots.Store(2)
	var err error
	m.month, err = ratelimit.NewQuotas(func(_ context.Context, key string) (ratelimit.Quota, error) {
		if key == "stranger" {
			return ratelimit.Quota{}, nil
		}
		return ratelimit.Monthly(m.amount.Load(), 1, time.UTC), nil
	})
	require.NoError(t, err)
	m.streams, err = ratelimit.NewSlots(func(context.Context, string) (int, error) {
		m.acquires.Add(1)
		return int(m.slots.Load()), nil
	})
	require.NoError(t, err)
	return m
}

func (m *meteredService) handler(t *testing.T, h http.HandlerFunc, opts ...httplimit.Option) http.Handler {
	estimate := func(r *http.Request) int64 {
		n, _ := strconv.ParseInt(r.Header.Get("Estimate"), 10, 64)
		return n
	}
	return middleware(t, m.requests, append(opts,
		httplimit.WithKey(func(r *http.Request) (string, error) { return r.URL.Path[1:], nil }),
		httplimit.WithSlots(m.streams), httplimit.WithMeter(estimate, m.tokens, m.month),
		httplimit.WithObserver(func(_ *http.Request, _ ratelimit.Result, err error) {
			if err != nil {
				m.errs = append(m.errs, err)
			}
		}))...).Handler(h)
}

// used returns the key's usage as requests, slots, tokens and monthly quota, in that order.
func (m *meteredService) used(key string) [4]int64 {
	release, slots, _ := m.streams.Acquire(context.Background(), key)
	release()
	if slots.Allowed {
		slots.Remaining++
	}
	month, _ := m.month.Decide(context.Background(), key, 0)
	var used [4]int64
	for i, r := range []ratelimit.Result{m.requests.KeyString(key).Peek(), slots, m.tokens.KeyString(key).Peek(), month} {
		used[i] = r.Limit - r.Remaining
	}
	return used
}

// reportCost returns a handler that reports an actual cost of n.
func reportCost(t *testing.T, n int64) http.HandlerFunc {
	return func(_ http.ResponseWriter, r *http.Request) { assert.NoError(t, httplimit.SetCost(r.Context(), n)) }
}

func TestMeterSettles(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMeteredService(t)
		for key, c := range map[string]struct {
			handler  http.HandlerFunc
			estimate string
			want     [4]int64
		}{
			"more":       {reportCost(t, 700), "100", [4]int64{1, 0, 700, 700}},
			"less":       {reportCost(t, 30), "100", [4]int64{1, 0, 30, 30}},
			"unreported": {func(http.ResponseWriter, *http.Request) {}, "100", [4]int64{1, 0, 100, 100}},
			"at-least-1": {func(http.ResponseWriter, *http.Request) {}, "-1", [4]int64{1, 0, 1, 1}},
			"refunded": {func(_ http.ResponseWriter, r *http.Request) {
				assert.Equal(t, [4]int64{1, 1, 100, 100}, m.used("refunded"))
				assert.NoError(t, httplimit.Refund(r.Context()))
			}, "100", [4]int64{}},
		} {
			assert.Equal(t, http.StatusOK, get(m.handler(t, c.handler), "/"+key, "Estimate", c.estimate).Code)
			assert.Equal(t, c.want, m.used(key), key)
		}

		panics := m.handler(t, func(w http.ResponseWriter, r *http.Request) {
			reportCost(t, 500)(w, r)
			panic(http.ErrAbortHandler)
		})
		assert.Panics(t, func() { get(panics, "/panics") })
		assert.Equal(t, [4]int64{1, 0, 500, 500}, m.used("panics"))
		assert.Empty(t, m.errs)
	})
}

func TestSettlementAfterClientDisconnect(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMeteredService(t)
		server := httptest.NewTestServer(t, m.handler(t, func(w http.ResponseWriter, r *http.Request) {
			reportCost(t, 4000)(w, r)
			io.WriteString(w, "first chunk")
			assert.NoError(t, http.NewResponseController(w).Flush())
			<-r.Context().Done()
		}))
		resp, err := server.Client().Get("http://example.com/alice")
		require.NoError(t, err)
		assert.Equal(t, int64(1), m.used("alice")[1], "the stream should hold its slot")
		resp.Body.Close()
		server.Close() // waits for the handler
		assert.Zero(t, m.used("alice")[1])
		assert.Equal(t, int64(4000), m.used("alice")[3])
		assert.Empty(t, m.errs)
	})
}

func TestSettlementAfterPeriodEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { // fake time starts on January 1
		m := newMeteredService(t)
		time.Sleep(31*24*time.Hour - time.Second)
		get(m.handler(t, func(w http.ResponseWriter, r *http.Request) {
			time.Sleep(2 * time.Second)
			get(m.handler(t, reportCost(t, 800)), "/alice")
			reportCost(t, 1)(w, r)
		}), "/alice", "Estimate", "500")
		assert.Equal(t, int64(800), m.used("alice")[3])
	})
}

func TestMeterHeaders(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMeteredService(t)
		h := m.handler(t, reportCost(t, 50_000), httplimit.WithLegacyHeaders())
		w := get(h, "/alice", "Estimate", "100")
		assert.Equal(t, []string{`"default";q=60;w=60`, `"cost";q=6000;w=60`, `"quota";q=50000;w=2678400`}, w.Header().Values("RateLimit-Policy"))
		assert.Equal(t, []string{`"default";r=59;t=1`, `"cost";r=5900;t=1`, `"quota";r=49900;t=2678400`}, w.Header().Values("RateLimit"))
		assert.Equal(t, "59", w.Header().Get("X-RateLimit-Remaining"))

		w = get(h, "/alice", "Estimate", "100")
		assert.Equal(t, http.StatusTooManyRequests, w.Code)
		assert.Equal(t, "441", w.Header().Get("Retry-After"))
		assert.Contains(t, w.Body.String(), `"violated-policies":["cost"]`)

		time.Sleep(time.Hour)
		w = get(h, "/alice", "Estimate", "100")
		assert.Equal(t, http.StatusTooManyRequests, w.Code)
		assert.Empty(t, w.Header().Get("Retry-After"))
		assert.Equal(t, "false", w.Header().Get("X-Should-Retry"))
		assert.Equal(t, `"quota";r=0;t=2674800`, w.Header().Get("RateLimit"))
		assert.Equal(t, "2674800", w.Header().Get("X-RateLimit-Reset"))
		assert.Contains(t, w.Body.String(), `"detail":"The quota for this period is exhausted.`)
		assert.Equal(t, [4]int64{0, 0, 0, 50_000}, m.used("alice"))

		alone := middleware(t, m.month, httplimit.WithKey(func(*http.Request) (string, error) { return "alice", nil }))
		assert.Equal(t, "false", get(alone.Handler(&recordingHandler{}), "/").Header().Get("X-Should-Retry"))
		paused := get(middleware(t, keyed(t, ratelimit.Paused)).Handler(&recordingHandler{}), "/")
		assert.Equal(t, http.StatusTooManyRequests, paused.Code)
		assert.Equal(t, `"default";q=0`, paused.Header().Get("RateLimit-Policy"))
		assert.Empty(t, paused.Header().Get("Retry-After"))
	})
}

func TestOneClientCannotTakeAllSlots(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMeteredService(t)
		h := m.handler(t, func(http.ResponseWriter, *http.Request) { time.Sleep(time.Second) }, httplimit.WithConcurrency(4))
		var streams sync.WaitGroup
		for range 2 {
			streams.Go(func() { get(h, "/alice") })
		}
		synctest.Wait()
		retries := map[string]bool{}
		for range 100 {
			w := get(h, "/alice")
			assert.Equal(t, http.StatusTooManyRequests, w.Code)
			assert.Contains(t, w.Body.String(), `"violated-policies":["concurrency"]`)
			retries[w.Header().Get("Retry-After")] = true
		}
		assert.Len(t, retries, 5, "retries should be staggered")
		assert.Equal(t, [4]int64{2, 2, 0, 2}, m.used("alice"), "the tokens should have refilled while the first request waited")
		assert.Equal(t, int64(1), m.requests.refunds.Load())
		assert.Equal(t, http.StatusOK, get(h, "/bob").Code)
		streams.Wait()
		assert.Equal(t, http.StatusOK, get(h, "/alice").Code)
	})
}

func TestFloodCostsOneRefund(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMeteredService(t)
		require.NoError(t, m.month.Charge(t.Context(), "alice", 50_000))
		h := m.handler(t, reportCost(t, 5))
		for range 1000 {
			assert.Equal(t, http.StatusTooManyRequests, get(h, "/alice").Code)
			assert.Equal(t, http.StatusBadRequest, get(h, "/stranger").Code)
		}
		assert.Equal(t, [3]int64{2, 2, 2}, [3]int64{m.requests.refunds.Load(), m.acquires.Load(), m.tokens.refunds.Load()})

		m.amount.Store(60_000)
		assert.Equal(t, http.StatusOK, get(h, "/alice").Code)
		assert.Equal(t, [4]int64{1, 0, 5, 50_005}, m.used("alice"))
	})
}

// A meter can be exceeded by at most the number of slots times the cost of a request. Here, 50
// clients share one key, and each request costs 3,000 tokens against a limit of 6,000 per minute.
func TestMeterOvershootBound(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMeteredService(t)
		m.amount.Store(1 << 40)
		start := time.Now()
		var total atomic.Int64
		h := m.handler(t, func(w http.ResponseWriter, r *http.Request) {
			assert.LessOrEqual(t, float64(total.Add(3000)), 6000+100*time.Since(start).Seconds()+2*3000)
			time.Sleep(5 * time.Second)
			reportCost(t, 3000)(w, r)
		})
		var clients sync.WaitGroup
		for range 50 {
			clients.Go(func() {
				for time.Since(start) < 10*time.Minute {
					get(h, "/alice")
					time.Sleep(7 * time.Second)
				}
			})
			time.Sleep(130 * time.Millisecond)
		}
		clients.Wait()
		assert.GreaterOrEqual(t, total.Load(), int64(60_000))
	})
}

func TestMeterStoreDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMeteredService(t)
		down := errors.New("down")
		m.tokens.err = down
		assert.Equal(t, http.StatusServiceUnavailable, get(m.handler(t, reportCost(t, 50)), "/alice").Code)
		assert.Equal(t, [4]int64{}, m.used("alice"))

		m.errs = nil
		assert.Equal(t, http.StatusOK, get(m.handler(t, reportCost(t, 50), httplimit.WithFailOpen()), "/alice").Code)
		assert.Equal(t, [4]int64{1, 0, 0, 50}, m.used("alice"))
		require.Len(t, m.errs, 2)
		assert.Equal(t, down, m.errs[0])
		assert.ErrorIs(t, m.errs[1], ratelimit.ErrUnsettled)
		assert.ErrorIs(t, m.errs[1], down)

		refunds := m.tokens.refunds.Load()
		get(m.handler(t, reportCost(t, 0), httplimit.WithFailOpen()), "/alice", "Estimate", "10")
		assert.Equal(t, refunds, m.tokens.refunds.Load(), "an estimate that was never charged must not be refunded")
	})
}

func TestMetersWithOtherOptions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMeteredService(t)
		require.NoError(t, m.month.Charge(t.Context(), "shadow", 50_000))
		s := &recordingHandler{}
		for _, key := range []string{"/shadow", "/stranger"} {
			assert.Equal(t, http.StatusOK, get(m.handler(t, s.ServeHTTP, httplimit.WithShadow()), key).Code)
		}
		assert.Equal(t, 1, s.overLimit)

		require.NoError(t, m.requests.Charge(t.Context(), "alice", 60))
		soft := m.handler(t, reportCost(t, 7), httplimit.WithSoft(ratelimit.PerHour(1)))
		assert.Equal(t, http.StatusOK, get(soft, "/alice").Code)
		assert.Equal(t, http.StatusTooManyRequests, get(soft, "/alice").Code)
		assert.Equal(t, http.StatusOK, get(m.handler(t, reportCost(t, 7), httplimit.WithDelay(time.Minute)), "/alice").Code)
		assert.Equal(t, int64(14), m.used("alice")[3])

		negative := httplimit.WithCost(func(*http.Request) int64 { return -1 })
		assert.Equal(t, http.StatusBadRequest, get(m.handler(t, s.ServeHTTP, negative), "/bob").Code)
		keyless := middleware(t, m.requests, httplimit.WithSlots(m.streams), httplimit.WithKey(httplimit.KeyByHeader("API-Key")))
		assert.Equal(t, http.StatusBadRequest, get(keyless.Handler(s), "/").Code)
	})
}

func TestSetCost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		outer, inner := newMeteredService(t), newMeteredService(t)
		var late context.Context
		plain := middleware(t, keyed(t, ratelimit.Unlimited))
		get(outer.handler(t, plain.Handler(inner.handler(t, func(w http.ResponseWriter, r *http.Request) {
			late = r.Context()
			reportCost(t, 9)(w, r)
			assert.EqualError(t, httplimit.SetCost(late, -1), "httplimit: cost is -1, want at least 0")
		})).ServeHTTP), "/alice")
		assert.Equal(t, [4]int64{1, 0, 9, 9}, outer.used("alice"))
		assert.Equal(t, [4]int64{1, 0, 9, 9}, inner.used("alice"))

		assert.ErrorContains(t, httplimit.SetCost(late, 1), "already settled")
		assert.ErrorIs(t, httplimit.SetCost(t.Context(), 1), httplimit.ErrNoMiddleware)
		assert.NoError(t, httplimit.SetCost(context.Background(), 1))
		get(plain.Handler(reportCost(t, 1)), "/")
	})
}

func TestBadMeters(t *testing.T) {
	m := newMeteredService(t)
	slots := httplimit.WithSlots(m.streams)
	for want, opts := range map[string][]httplimit.Option{
		"can be used only once":                 {slots, slots},
		"argument to WithSlots must not be nil": {httplimit.WithSlots((*ratelimit.Slots)(nil))},
		"WithMeter has no meters":               {httplimit.WithMeter(nil)},
		"meter 1 is nil":                        {httplimit.WithMeter(nil, m.tokens, nil)},
		"number of meters is 17":                {httplimit.WithMeter(nil, make([]ratelimit.Charger, 17)...)},
	} {
		_, err := newByIP(m.requests, opts...)
		assert.ErrorContains(t, err, want)
	}
	_, err := newByIP(onlyDecider{m.requests}, slots)
	assert.ErrorContains(t, err, "must implement Refunder")

	two := keyed(t, ratelimit.PerSecond(5), ratelimit.PerMinute(9))
	w := get(middleware(t, m.requests, httplimit.WithMeter(nil, m.tokens, two)).Handler(&recordingHandler{}), "/")
	assert.Equal(t, `"cost2";q=5;w=1,"cost2-2";q=9;w=60`, w.Header().Values("RateLimit-Policy")[2])
}

// slowMeter takes a millisecond per decision, to simulate a remote store.
type slowMeter struct{ *ratelimit.Quotas }

func (m slowMeter) Decide(ctx context.Context, key string, n int64) (ratelimit.Result, error) {
	time.Sleep(time.Millisecond)
	return m.Quotas.Decide(ctx, key, n)
}

// A burst arrives just after the meter's last rejection, so every request would check the meter
// first. That result is stale once a request has waited for the rate limit, so the meter must be
// checked after the wait.
func TestMeterCheckedAfterDelay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMeteredService(t)
		var served atomic.Int64
		h := middleware(t, keyed(t, ratelimit.Every(time.Second)), httplimit.WithDelay(time.Minute),
			httplimit.WithSlots(m.streams), httplimit.WithMeter(nil, slowMeter{m.month}),
		).Handler(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			served.Add(1)
			time.Sleep(100 * time.Millisecond)
			reportCost(t, 1000)(w, r)
		}))
		m.amount.Store(0)
		assert.Equal(t, http.StatusTooManyRequests, get(h, "/").Code)

		m.amount.Store(100)
		var requests sync.WaitGroup
		for range 20 {
			requests.Go(func() { get(h, "/") })
		}
		requests.Wait()
		assert.Equal(t, int64(1), served.Load())
	})
}

// slotWatcher is a meter that records how many slots are in use when it is charged.
type slotWatcher struct {
	ratelimit.Charger
	slots *ratelimit.Slots
	inUse int
}

func (w *slotWatcher) Charge(ctx context.Context, key string, _ int64) (err error) {
	w.inUse, err = w.slots.InUse(ctx, key)
	return err
}

// If the slot were released first, the next request could be admitted before the cost is charged.
func TestSlotIsHeldDuringSettlement(t *testing.T) {
	m := newMeteredService(t)
	meter := &slotWatcher{Charger: m.tokens, slots: m.streams}
	limit := middleware(t, m.requests, httplimit.WithSlots(m.streams), httplimit.WithMeter(nil, meter))
	get(limit.Handler(reportCost(t, 50)), "/")
	assert.Equal(t, 1, meter.inUse)
}
