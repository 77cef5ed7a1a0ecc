package httplimit

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/distkit/distkit/internal/nocopy"
	"github.com/distkit/distkit/internal/options"
	"github.com/distkit/distkit/internal/sleep"
	"github.com/distkit/distkit/ratelimit"
)

// Middleware passes requests to a handler if their limits allow it. Make it with New or NewRules.
// The zero Middleware passes all requests. It is safe for concurrent use.
type Middleware struct {
	// NoEncoding has no effect.
	NoEncoding nocopy.Hidden `json:"-" xml:"-" yaml:"-" toml:"-" msgpack:"-" bson:"-"`

	only  *policy            // set by New: the policy for all requests
	rules *http.ServeMux     // set by NewRules: finds the pattern of a request
	by    map[string]*policy // set by NewRules: the policy for each pattern
}

// New returns a middleware that calls d for every request. It accepts all options of this
// package, and returns an error if some of them exclude each other or do not fit d.
func New(d ratelimit.Decider, opts ...Option) (*Middleware, error) {
	var c config
	if err := options.Each("httplimit", "New", &c, opts); err != nil {
		return nil, err
	}
	p, err := newPolicy(d, c)
	if err != nil {
		return nil, fmt.Errorf("httplimit: %w", err)
	}
	return &Middleware{only: p}, nil
}

// Handler returns a handler that passes requests to next if the limit allows it. Besides the key
// function and the decision, it costs three allocations. It is a middleware for net/http, chi and
// echo.WrapMiddleware. With gin and fiber, use [Middleware.Serve].
func (m *Middleware) Handler(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		m.Serve(w, r, func(r *http.Request) { next.ServeHTTP(w, r) })
	})
}

// Serve is the middleware for frameworks that do not wrap handlers. If r may pass, Serve calls next
// and returns true. Otherwise it writes the answer to w and returns false, and the caller must stop
// the chain of handlers. In a middleware of gin:
//
//	if !limit.Serve(c.Writer, c.Request, func(r *http.Request) { c.Request = r; c.Next() }) {
//		c.Abort()
//	}
//
// next must run the rest of the chain, because WithConcurrency counts a request until next returns.
// Its argument has the context for [FromContext] and [Refund].
//
// The adapters of the frameworks are no substitute. Behind gin.WrapH, the handler of a refused
// request still runs. Behind adaptor.HTTPMiddleware of fiber, WithConcurrency has no effect.
// examples/service/frameworks has the code for fiber. fiber reuses the memory of its strings, so
// clone one before you keep it, for example as the key of a cache.
func (m *Middleware) Serve(w http.ResponseWriter, r *http.Request, next func(*http.Request)) (passed bool) {
	p := m.policyOf(r)
	if p == nil {
		serveWith(undecided(r), r, next)
		return true
	}
	if p.bounded {
		defer p.running.Add(-1)
		if p.running.Add(1) > p.maxRunning {
			p.observe(r, ratelimit.Result{}, ErrBusy)
			p.unavailable(w, r, 0, ErrBusy)
			return false
		}
	}
	ctx := p.admit(w, r)
	if ctx == nil {
		return false
	}
	serveWith(ctx, r, next)
	return true
}

// policyOf returns the policy for r, or nil if no rule applies.
func (m *Middleware) policyOf(r *http.Request) *policy {
	if m.rules == nil {
		return m.only
	}
	// If the mux would redirect to a clean path, it returns another handler, but still the
	// pattern of the clean path.
	_, pattern := m.rules.Handler(r)
	return m.by[pattern]
}

// admit decides on a request. It returns the context for the handler, or answers the request and
// returns nil.
func (p *policy) admit(w http.ResponseWriter, r *http.Request) *resultContext {
	key, err := p.key(r)
	if err != nil {
		p.observe(r, ratelimit.Result{}, err)
		p.withoutKey(w, r, err)
		return nil
	}
	n := int64(1)
	if p.cost != nil {
		n = p.cost(r)
		if n < 0 {
			err := fmt.Errorf("httplimit: cost is %d, want at least 0", n)
			p.observe(r, ratelimit.Result{}, err)
			p.fail(w, r, http.StatusBadRequest, err)
			return nil
		}
	}

	result, charged, err := p.decide(r.Context(), key, n)
	p.observe(r, result, err)
	if decided(err) {
		err = nil
	}
	switch {
	case errors.Is(err, ratelimit.ErrNoPlan):
		p.withoutKey(w, r, err)
	case err != nil && p.failOpen && !errors.Is(err, ratelimit.ErrQueueFull) && r.Context().Err() == nil:
		return undecided(r)
	case errors.Is(err, ratelimit.ErrQueueFull): // the queue has room long before the key may pass
		p.unavailable(w, r, 0, err)
	case err != nil:
		p.unavailable(w, r, result.RetryAfter, err)
	case result.Allowed:
		return p.pass(w, r, &resultContext{result: result, charge: charge{from: p.decider, key: key, n: n, at: charged}})
	case p.shadow:
		result.Remaining = 0
		return p.pass(w, r, &resultContext{result: result, charge: charge{key: key}})
	case p.soft != nil && p.soft.TakeString(key, n).Allowed:
		result.Remaining = 0
		return p.pass(w, r, &resultContext{result: result, charge: charge{from: p.soft, key: key, n: n}})
	default:
		p.refuse(w, r, key, result)
	}
	return nil
}

// decided reports whether a Decider that has returned err has returned a decision too.
func decided(err error) bool { return err == nil || errors.Is(err, ratelimit.ErrDegraded) }

func (p *policy) observe(r *http.Request, result ratelimit.Result, err error) {
	if p.observer != nil {
		p.observer(r, result, err)
	}
}

// decide calls the limiter. With WithDelay it also waits, if waiting helps. charged is the time
// of the last attempt.
func (p *policy) decide(ctx context.Context, key string, n int64) (result ratelimit.Result, charged time.Time, err error) {
	charged = p.now()
	result, err = p.decider.Decide(ctx, key, n)
	if !decided(err) || result.Allowed || p.delay == 0 {
		return result, charged, err
	}
	if p.waiting.Add(1) > maxWaiting {
		p.waiting.Add(-1)
		return result, charged, fmt.Errorf("%w: %d requests wait", ratelimit.ErrQueueFull, maxWaiting)
	}
	defer p.waiting.Add(-1)
	if k, ok := p.decider.(*ratelimit.Keyed); ok {
		result, err = p.wait(ctx, k.KeyString(key), n, result)
		return result, p.now(), err
	}
	deadline := time.Now().Add(p.delay)
	for decided(err) && !result.Allowed && result.RetryAfter <= time.Until(deadline) {
		if !sleep.For(ctx, result.RetryAfter) {
			return result, charged, context.Cause(ctx)
		}
		charged = p.now()
		result, err = p.decider.Decide(ctx, key, n)
	}
	return result, charged, err
}

// now returns the time of the limiter if a refund would need it, and otherwise the zero time.
func (p *policy) now() time.Time {
	if p.windows == nil {
		return time.Time{}
	}
	return p.windows.Now()
}

// wait waits until the key may pass. A request that would wait too long is refused and charged
// nothing.
func (p *policy) wait(ctx context.Context, k ratelimit.Key, n int64, refused ratelimit.Result) (ratelimit.Result, error) {
	limited, cancel := context.WithTimeout(ctx, p.delay)
	defer cancel()
	if err := k.WaitN(limited, n); err != nil {
		if ctx.Err() != nil {
			return refused, context.Cause(ctx)
		}
		return refused, nil
	}
	result := k.Peek()
	result.Allowed = true
	result.RetryAfter = 0
	return result, nil
}

// resultKey is the key of the Result in a context.
type resultKey struct{}

// resultContext does the same as context.WithValue for a Result. It also holds the text of the
// headers, to save an allocation.
type resultContext struct {
	context.Context
	result  ratelimit.Result
	charge  charge
	headers [2]string // memory for the values of RateLimit-Policy and RateLimit
	empty   bool      // set by undecided: the request has no result
}

// undecided returns the context of a request that passes without a decision. It shows Refund that
// there is nothing to give back.
func undecided(r *http.Request) *resultContext {
	return &resultContext{Context: r.Context(), empty: true}
}

// Value returns the Result for resultKey, and c itself for chargeKey.
func (c *resultContext) Value(key any) any {
	switch key {
	case resultKey{}:
		if !c.empty {
			return &c.result
		}
	case chargeKey{}:
		return c
	}
	return c.Context.Value(key)
}

// pass completes the context of a request that passes, and writes its Result into the headers.
func (p *policy) pass(w http.ResponseWriter, r *http.Request, c *resultContext) *resultContext {
	c.Context = r.Context()
	p.headers(w.Header(), c.charge.key, c.result, &c.headers)
	return c
}

// FromContext returns the limiter's answer for the request that ctx belongs to, and false if
// there is none. Allowed is false if the request was over the limit and passed because of
// WithSoft or WithShadow.
func FromContext(ctx context.Context) (ratelimit.Result, bool) {
	if result, ok := ctx.Value(resultKey{}).(*ratelimit.Result); ok {
		return *result, true
	}
	return ratelimit.Result{}, false
}
