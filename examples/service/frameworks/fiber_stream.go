package frameworks

import (
	"bufio"
	"context"
	"errors"
	"log"
	"strings"
	"time"

	"github.com/distkit/distkit/ratelimit"
	"github.com/gofiber/fiber/v3"
)

// Meter is a Charger that can refund a charge to its own period. Keyed, Quotas and their redislimit
// counterparts implement it.
type Meter interface {
	ratelimit.Charger
	ratelimit.WindowRefunder
}

// FiberStreams applies slots and a meter to fiber streams, which outlive their handlers and
// therefore the middleware. Leave WithSlots and WithMeter off the routes that use it.
type FiberStreams struct {
	Slots ratelimit.Acquirer
	Meter Meter
}

// Send is like c.SendStreamWriter, but holds one of key's slots until stream returns, and charges
// the cost that it returns. It responds with 429 if there is no slot or the estimate is not allowed.
// stream must not use c, which fiber reuses.
func (s FiberStreams) Send(c fiber.Ctx, key string, estimate int64, stream func(*bufio.Writer) (cost int64)) error {
	key = strings.Clone(key)                  // fiber reuses its memory when the handler returns
	estimate = max(1, estimate)               // a cost of 0 is always allowed
	ctx := context.WithoutCancel(c.Context()) // the cost is settled after the handler returns

	release, result, err := s.Slots.Acquire(ctx, key)
	if !result.Allowed {
		return rejection(err)
	}
	charged := s.Meter.Now()
	result, err = s.Meter.Decide(ctx, key, estimate)
	if !result.Allowed {
		release()
		return rejection(err)
	}
	return c.SendStreamWriter(func(w *bufio.Writer) {
		defer release() // last, so that the key's next stream sees the settled cost
		if err := s.settle(ctx, key, stream(w)-estimate, charged); err != nil {
			log.Printf("settle stream for %q: %v", key, err)
		}
	})
}

// settle charges or refunds the difference between a stream's cost and its estimate.
func (s FiberStreams) settle(ctx context.Context, key string, difference int64, charged time.Time) error {
	if difference < 0 {
		return s.Meter.RefundCharge(ctx, key, -difference, charged)
	}
	return s.Meter.Charge(ctx, key, difference)
}

// rejection returns the response for a limiter's rejection or error.
func rejection(err error) error {
	if err != nil && !errors.Is(err, ratelimit.ErrDegraded) {
		return fiber.ErrServiceUnavailable
	}
	return fiber.ErrTooManyRequests
}
