package redislimit

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/distkit/distkit/ratelimit/internal/rolling"
	"github.com/distkit/distkit/ratelimit/redislimit/internal/pipeline"
)

// rollingAction is an action of rolling.lua, and how to send it.
type rollingAction struct {
	name         string
	credit, peek bool // see command
}

var (
	rollingPeek         = rollingAction{name: "read", peek: true}
	rollingTake         = rollingAction{name: "take"}
	rollingCharge       = rollingAction{name: "charge"}
	rollingRefundClock  = rollingAction{name: "read", credit: true} // the first step of RefundCharge
	rollingRefundSince  = rollingAction{name: "refund-since", credit: true}
	rollingRefundNewest = rollingAction{name: "refund-newest", credit: true}
)

// rollingReply is the reply of rolling.lua to a request for n events.
type rollingReply struct {
	n                  int64
	now                int64 // the log's time, in microseconds
	unrefunded         int64 // events that another call must refund
	usage              []rolling.Usage
	sentAt, receivedAt time.Duration // on the local clock
}

// send runs rolling.lua. Only rollingRefundSince uses times.
func (r *Rolling) send(ctx context.Context, key string, action rollingAction, n int64, times string) (*rollingReply, error) {
	c := &command{
		script: rollingScript,
		args:   append([]any{action.name, min(max(n, 0), rolling.MaxEvents+1), times}, r.args...),
		credit: action.credit,
		peek:   action.peek,
	}
	sentAt := r.store.clock.now()
	if err := r.store.send(ctx, r.store.naming.name(key), c); err != nil {
		return nil, err
	}
	reply, ok := parseRollingReply(c.reply, n, len(r.limits))
	if !ok {
		return nil, pipeline.Unavailable(badReply(c.reply, "a timestamp and the usage of %d limits", len(r.limits)))
	}
	reply.sentAt = sentAt
	reply.receivedAt = r.store.clock.now()
	return reply, nil
}

// parseRollingReply parses the reply to a request for n events under the given number of limits.
func parseRollingReply(raw any, n int64, limits int) (_ *rollingReply, ok bool) {
	values, _ := raw.([]any)
	if len(values) != 2+3*limits {
		return nil, false
	}
	numbers := make([]int64, 0, 2+3*maxLimits)
	for _, v := range values {
		x, ok := parseInt(v)
		if !ok || x < 0 || x > 1<<53 { // the bound keeps a Duration from overflowing
			return nil, false
		}
		numbers = append(numbers, x)
	}
	reply := &rollingReply{n: n, now: numbers[0], unrefunded: numbers[1], usage: make([]rolling.Usage, 0, limits)}
	for u := range slices.Chunk(numbers[2:], 3) {
		reply.usage = append(reply.usage, rolling.Usage{
			Events:     u[0],
			RetryAfter: time.Duration(u[1]) * time.Microsecond,
			ResetAfter: time.Duration(u[2]) * time.Microsecond,
		})
	}
	return reply, reply.unrefunded <= max(0, n)
}

// refundInRedis refunds n events that were charged at the given time, or the newest n if it is zero.
// Each script call does a bounded amount of work, so that Redis can serve other clients in between.
func (r *Rolling) refundInRedis(ctx context.Context, key string, n int64, charged time.Time) error {
	action := rollingRefundNewest
	var since, previousCall int64
	if !charged.IsZero() {
		// If the script subtracted the age itself, latency could put the result after the charge.
		clock, err := r.send(ctx, key, rollingRefundClock, 0, "")
		if err != nil {
			return err
		}
		age := time.Since(charged).Microseconds() + 1
		action = rollingRefundSince
		since = clock.now - age - max(0, age)>>10 // the Redis clock may run about 0.1% faster
		previousCall = clock.now
	}
	h := hashOf(key)
	defer r.denials.drop(h)
	for n > 0 {
		reply, err := r.send(ctx, key, action, n, fmt.Sprint(since, previousCall))
		if err != nil {
			return err
		}
		r.syncFallback(h, reply)
		n = reply.unrefunded
		previousCall = reply.now
	}
	return nil
}
