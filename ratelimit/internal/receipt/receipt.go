// Package receipt lets a limiter remember what it learned while deciding a request, so that the
// request's headers, refunds and charges agree with that decision. Middleware and
// ratelimit.WaitEstimate create a [Receipt] per request, and pass it to the limiter as a context.
// It therefore also works through a Decider that wraps the limiter.
package receipt

import (
	"context"
	"hash/maphash"
	"sync"
	"sync/atomic"

	"github.com/distkit/distkit/ratelimit/internal/calendar"
)

// A Receipt is a context that holds one request's entries. Call Init before use. It is safe for
// concurrent use, because a wrapper may call several limiters concurrently.
//
// Do not pass it to a request's handler, whose own calls to the limiter are separate requests.
type Receipt struct {
	context.Context

	mu    sync.Mutex // guards the entries' limiter, key and next
	first entry      // inline, to save an allocation
}

// entry is what one limiter has recorded for one key.
type entry struct {
	limiter any    // nil if the entry is unused
	key     uint64 // a hash, because servers such as fiber reuse the key's memory
	next    *entry

	// The result of the lookup function, in the field for the limiter's type.
	plan  any
	quota calendar.Quota
	slots int
	state atomic.Uint32

	decided  atomic.Bool
	degraded atomic.Bool // the failure policy decided instead of the store
}

// Init makes r a child of parent, and returns r.
func (r *Receipt) Init(parent context.Context) *Receipt {
	r.Context = parent
	return r
}

type contextKey struct{}

// Value returns r itself for contextKey.
func (r *Receipt) Value(key any) any {
	if key == (contextKey{}) {
		return r
	}
	return r.Context.Value(key)
}

// String keeps package fmt from racing with the limiter.
func (*Receipt) String() string { return "ratelimit request context" }

// Attach returns a child of ctx that carries r's entries, or ctx if r is nil.
func (r *Receipt) Attach(ctx context.Context) context.Context {
	if r == nil {
		return ctx
	}
	return context.WithValue(ctx, contextKey{}, r)
}

// Or returns r, or ctx if r is nil.
func (r *Receipt) Or(ctx context.Context) context.Context {
	if r == nil {
		return ctx
	}
	return r
}

// ForgetLookups makes the next lookups call their functions again. No call to the limiter may be in flight.
func (r *Receipt) ForgetLookups() {
	r.mu.Lock()
	defer r.mu.Unlock()
	for e := &r.first; e != nil; e = e.next {
		e.state.Store(empty)
	}
}

var seed = maphash.MakeSeed()

// entryOf returns the entry for limiter and key in ctx's Receipt, or nil if ctx has no Receipt. limiter
// must be a pointer.
func entryOf(ctx context.Context, limiter any, key string) *entry {
	r, ok := ctx.(*Receipt)
	if !ok {
		if r, ok = ctx.Value(contextKey{}).(*Receipt); !ok {
			return nil
		}
	}
	hash := maphash.String(seed, key)
	r.mu.Lock()
	e := &r.first
	if e.limiter == nil {
		e.limiter, e.key = limiter, hash
	} else {
		for ; e.key != hash || e.limiter != limiter; e = e.next {
			if e.next == nil {
				e.next = &entry{limiter: limiter, key: hash}
			}
		}
	}
	r.mu.Unlock()
	return e
}

// SetDegraded records in ctx's Receipt, if any, whether limiter's failure policy decided key's request.
func SetDegraded(ctx context.Context, limiter any, key string, degraded bool) {
	if e := entryOf(ctx, limiter, key); e != nil {
		e.degraded.Store(degraded)
		e.decided.Store(true)
	}
}

// Degraded returns what limiter last passed to [SetDegraded] for key. known is false if it has not
// called SetDegraded with ctx's Receipt.
func Degraded(ctx context.Context, limiter any, key string) (degraded, known bool) {
	if e := entryOf(ctx, limiter, key); e != nil && e.decided.Load() {
		return e.degraded.Load(), true
	}
	return false, false
}
