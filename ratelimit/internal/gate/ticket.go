package gate

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/distkit/distkit/ratelimit"
)

// Ticket is what a request has taken from a Stack. It is also the context in which SetCost finds it.
type Ticket struct {
	context.Context
	stack    *Stack
	key      string
	estimate int64
	stages   []taken      // by Stage
	release  func()       // frees the slot; nil until the slots were asked
	cost     atomic.Int64 // the estimate until SetCost or Refund is called, and settled from Settle on
}

// settled stands in place of the cost once it has been charged.
const settled = -1

// taken is the answer of one stage.
type taken struct {
	decided bool // false if the stage was skipped, or not asked
	result  ratelimit.Result
	charge  Charge
}

func newTicket(ctx context.Context, s *Stack, key string, estimate int64) *Ticket {
	t := &Ticket{Context: ctx, stack: s, key: key, estimate: estimate, stages: make([]taken, len(s.gates))}
	t.cost.Store(estimate)
	return t
}

// ticketKey is the key of the innermost Ticket in a context.
type ticketKey struct{}

// Value returns t itself for ticketKey.
func (t *Ticket) Value(key any) any {
	if key == (ticketKey{}) {
		return t
	}
	return t.Context.Value(key)
}

// Result returns the answer of a stage, and false if it has not decided.
func (t *Ticket) Result(stage Stage) (ratelimit.Result, bool) {
	return t.stages[stage].result, t.stages[stage].decided
}

// SetCost sets the cost of the request of ctx in all stacks with meters that it has passed. found is false
// if there is none. The text of the error begins without the name of a package.
func SetCost(ctx context.Context, n int64) (found bool, err error) {
	if n < 0 {
		return true, fmt.Errorf("cost is %d, want at least 0", n)
	}
	for t, _ := ctx.Value(ticketKey{}).(*Ticket); t != nil; t, _ = t.Context.Value(ticketKey{}).(*Ticket) {
		if len(t.stack.config.Meters) == 0 {
			continue
		}
		found = true
		if !t.setCost(n) {
			err = errors.New("cost is settled already, want SetCost before the handler returns")
		}
	}
	return found, err
}

// setCost returns false if it is too late.
func (t *Ticket) setCost(n int64) bool {
	for {
		old := t.cost.Load()
		if old == settled || t.cost.CompareAndSwap(old, n) {
			return old != settled
		}
	}
}

// Refund gives back the events of the rate, and sets the cost to 0 unless it is settled.
func (t *Ticket) Refund(ctx context.Context) error {
	t.setCost(0)
	return t.stages[RateStage].charge.Refund(ctx, "ratelimit")
}

// Settle charges or refunds the difference between the cost and the estimate, also if the request has
// ended. Only then does it free the slot, so that the next request finds the cost charged. Call it once.
// The error wraps ratelimit.ErrUnsettled.
func (t *Ticket) Settle() error {
	if t.release != nil {
		defer t.release() // also if a meter panics
	}
	more := t.cost.Swap(settled) - t.estimate
	var errs []error
	for i, meter := range t.stack.config.Meters {
		var err error
		switch taken := &t.stages[FirstMeter+Stage(i)]; {
		case more > 0:
			err = meter.Charge(context.WithoutCancel(t.Context), t.key, more)
		case more < 0 && taken.decided: // otherwise the estimate may never have been charged
			err = taken.charge.giveBack(t.Context, -more)
		}
		if err != nil {
			errs = append(errs, err)
		}
	}
	if errs != nil {
		return fmt.Errorf("%w: %w", ratelimit.ErrUnsettled, errors.Join(errs...))
	}
	return nil
}

// cancel gives back all that a refused request has taken. What a store fails to take back stays charged,
// and a second call sends nothing again.
func (t *Ticket) cancel() {
	if t.release != nil {
		defer t.release()
	}
	for i := range t.stages {
		_ = t.stages[i].charge.Refund(t.Context, "ratelimit")
	}
	t.stages = nil
}
