package redislimit

import (
	"fmt"
	"math"

	"github.com/redis/go-redis/v9"
)

// receive stores the outcome of cmd in o, parsing the reply into o.debts if the op returns debts.
func (o *op) receive(cmd *redis.Cmd) {
	var reply any
	reply, o.err = cmd.Result()
	if o.command != nil {
		o.command.reply = reply
		return
	}
	if o.err != nil || o.kind == forget || o.kind == refund {
		return
	}
	o.debts = o.debts[:0]
	if o.rules.form.window {
		o.err = o.receiveWindows(reply)
	} else {
		o.err = o.receiveBuckets(reply)
	}
}

// parseInt converts an integer in a script reply to int64. A Redis-compatible server with a
// different Lua implementation may send it as a float, and clients other than go-redis may use a
// different Go type.
func parseInt(reply any) (n int64, ok bool) {
	switch v := reply.(type) {
	case int64:
		return v, true
	case int:
		return int64(v), true
	case float64:
		return int64(v), v == math.Trunc(v) && math.Abs(v) <= 1<<53
	}
	return 0, false
}

// badReply returns the error for a malformed script reply. want and args describe the expected
// reply.
func badReply(reply any, want string, args ...any) error {
	return fmt.Errorf("script reply is %.64s, want %s", fmt.Sprint(reply), fmt.Sprintf(want, args...))
}

// receiveBuckets parses a bucket.lua reply into o.debts.
func (o *op) receiveBuckets(reply any) error {
	rates := o.rules.rates
	numbers, _ := reply.([]any)
	if _, ok := parseInt(reply); ok && o.rules.form.short {
		numbers = []any{reply, 0}
	}
	if len(numbers) != 2*len(rates) {
		return badReply(reply, "two numbers for each of %d limits", len(rates))
	}
	for i := range rates {
		whole, ok1 := parseInt(numbers[2*i])
		part, ok2 := parseInt(numbers[2*i+1])
		if !ok1 || !ok2 {
			return badReply(reply, "integers")
		}
		if whole < 0 || whole > 2*maxSpan+clockJumpTolerance || part < 0 || part >= rates[i].unit {
			return badReply(reply, "usage of %v", rates[i].limit)
		}
		o.debts = append(o.debts, span{whole: whole, part: part})
	}
	return nil
}

// receiveWindows parses a window.lua reply into o.debts.
func (o *op) receiveWindows(reply any) error {
	rates := o.rules.rates
	numbers, _ := reply.([]any)
	if len(numbers) != 3*len(rates) {
		return badReply(reply, "three numbers for each of %d limits", len(rates))
	}
	for i := range rates {
		whole, ok1 := parseInt(numbers[3*i])
		part, ok2 := parseInt(numbers[3*i+1])
		rest, ok3 := parseInt(numbers[3*i+2])
		period := rates[i].window.period
		maxCount := maxSpan / period // may exceed our limit if another server has a higher one
		if !ok1 || !ok2 || !ok3 || whole < 0 || whole > maxCount || part < 0 || part > maxCount || rest < 1 || rest > period {
			return badReply(reply, "windows of %v", rates[i].limit)
		}
		o.debts = append(o.debts, span{whole: whole, part: part, rest: rest})
	}
	return nil
}
