package gate

// Overlap records what one request has paid under the rules that it has passed so far. If it must
// pass several rules of one middleware, a limiter that they share then charges only the largest
// cost. A nil Overlap records nothing.
type Overlap struct{ payments []payment }

// payment is the number of events or slots that a limiter took from a key.
type payment struct {
	role    Stage // RateStage, SlotStage, or FirstMeter for any meter
	limiter any
	key     string
	n       int64
}

// Due returns the part of the cost n that key has not yet paid to limiter at the given stage.
func (o *Overlap) Due(stage Stage, limiter any, key string, n int64) int64 {
	if o == nil {
		return n
	}
	for _, p := range o.payments {
		if p.role == min(stage, FirstMeter) && p.key == key && Same(p.limiter, limiter) {
			n -= min(n, p.n)
		}
	}
	return n
}

// Pay records that key has paid n to limiter at the given stage.
func (o *Overlap) Pay(stage Stage, limiter any, key string, n int64) {
	if o != nil {
		o.payments = append(o.payments, payment{min(stage, FirstMeter), limiter, key, n})
	}
}

// payTicket records everything that an admitted request has paid.
func (o *Overlap) payTicket(t *Ticket, key string) {
	rate := &t.stages[RateStage].charge
	o.Pay(RateStage, rate.limiter, key, rate.n)
	o.Pay(SlotStage, t.stack.config.Slots, key, 1)
	for i, meter := range t.stack.config.Meters {
		o.Pay(FirstMeter, meter, key, t.meter(i).estimate)
	}
}
