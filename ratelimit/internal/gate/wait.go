package gate

import (
	"context"
	"fmt"
	"time"

	"github.com/distkit/distkit/ratelimit"
	"github.com/distkit/distkit/ratelimit/internal/receipt"
	"github.com/distkit/distkit/ratelimit/internal/rule"
	"github.com/distkit/distkit/ratelimit/internal/waitline"
)

// Wait is like Decide, but queues an over-limit request for up to maxWait or until ctx's deadline.
// A request that would have to wait longer is rejected as soon as that is known, and is not
// charged. See [waitline.Limiter.Wait] for the queueing order.
func (g *Gate) Wait(ctx context.Context, key string, n int64, maxWait time.Duration) Decision {
	if maxWait <= 0 || n <= 0 {
		return g.Decide(ctx, key, n)
	}
	d := g.queues.Wait(ctx, key, n, maxWait)
	if d.Full {
		d.Err = fmt.Errorf("%w: %d requests are waiting", ratelimit.ErrQueueFull, g.queues.MaxWaiting)
	}
	r, _ := ctx.(*receipt.Receipt)
	return Decision{Result: ratelimit.Result(d.Result), Err: d.Err, at: d.At, receipt: r}
}

// source adapts a Gate to waitline.Source.
type source struct{ gate *Gate }

func (s source) Decide(ctx context.Context, key string, n int64) waitline.Decision {
	d := s.gate.Decide(ctx, key, n)
	return waitline.Decision{Result: rule.Result(d.Result), Err: d.Err, Decided: d.Decided(), At: d.at}
}

func (s source) Pace(ctx context.Context, key string, n int64, r rule.Result) waitline.Pace {
	return waitline.PaceOf[ratelimit.Limit, ratelimit.Algorithm](ctx, s.gate.decider, key, n, r)
}
