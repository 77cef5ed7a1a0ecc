package redislimit

import (
	"crypto/fips140"
	_ "embed"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"
)

// script is a Lua script together with its source, which is sent if Redis does not recognize the
// hash.
type script struct {
	*redis.Script
	text string
}

// newScript exempts the script's SHA-1 hash from GODEBUG=fips140=only, under which computing it would
// panic. The hash is only the name by which Redis identifies the script.
func newScript(text string) script {
	s := script{text: text}
	fips140.WithoutEnforcement(func() { s.Script = redis.NewScript(text) })
	return s
}

// Keys are passed to the scripts as arguments, never interpolated into their source. The scripts
// also run in Lua 5.4, which Dragonfly uses. All future releases must be able to read the values
// that they store.
//
// bucket.lua stores a value with three sections, separated by semicolons:
//
//  1. For each limit, the Unix time in microseconds at which the bucket will be full, followed by
//     the fractional microsecond as a numerator over rate.unit. The short form omits the fraction.
//  2. For each limit, the period, burst and refill time, with times in microseconds.
//  3. The key's limit history, newest first. Each entry has the time at which its bucket will be
//     full, followed by the same three numbers. An "r" marks a replaced limit, which only refills.
//     While a bucket is overdrawn, the section ends with "o" and the Unix time in microseconds of
//     the last write. See bucket.lua for the purpose of both markers.
//
// For each limit, window.lua stores the period in milliseconds, the window's index since the Unix
// epoch, and the event counts for the previous and current windows. Entries for other periods
// follow if other servers use them.
//
// Do not edit the scripts, even their comments, because some proxies allow scripts by hash. They
// predate the current terminology: events "pass" if they are allowed, and are "refused" if rejected
// and "given back" if refunded. "This server" is Redis, and "the caller" is this package.
var (
	// In bucket.lua, a "spare" is an entry in the key's limit history, "shared" means limiterScope,
	// and the mode "one" selects the short form. To "cut" a debt is to truncate it, to "forgive" it
	// is to discard it, and it "ends" when it is repaid. For replaced and parked limits, and how
	// debts are converted when limits change, see ratelimit/internal/rule/limit_history.go.
	//
	//go:embed bucket.lua
	bucketSource string

	// In window.lua, "before" is the previous window's count, "weight" is window.weightedPrev, and
	// "room" is the remaining capacity. The "own" windows are those of the caller's limits.
	//
	//go:embed window.lua
	windowSource string

	// In quotas.lua, "amount" is the quota per period, "finish" is the end of the current period,
	// and "ends" is the end of the stored one.
	//
	//go:embed quotas.lua
	quotasSource string

	// In slots.lua, to "take" and "free" a slot is to acquire and release it, a command "on its way"
	// is in flight, and "present" is the current time. See keeper for release and revoke.
	//
	//go:embed slots.lua
	slotsSource string

	bucketScript = newScript(bucketSource)
	windowScript = newScript(windowSource)
	quotasScript = newScript(quotasSource)
	slotsScript  = newScript(slotsSource)
	// deleteScript deletes a key. It is a script because redis.Scripter has no Del method.
	deleteScript = newScript(`return redis.call('DEL', KEYS[1])`)
)

// scriptForm holds the script and precomputed arguments for a set of limits. bucket.lua accepts a
// general long form, and a cheaper short form for a single limit whose token interval is a whole
// number of microseconds.
type scriptForm struct {
	script script
	short  bool  // use the short form of bucket.lua
	window bool  // use window.lua, where a charge is only an event count
	head   []any // arguments that precede the charges
	single []any // complete arguments for charging one event

	longHead []any // if short is set, the long form's head, needed for forced charges and refunds
}

// newScriptForm returns the form for a new limiter's rates, which is the short form if possible.
func newScriptForm(rates []rate) scriptForm {
	switch {
	case rates[0].window != nil:
		f := scriptForm{script: windowScript, window: true, head: []any{strconv.Itoa(len(rates))}}
		for i := range rates {
			sliding := 0
			if rates[i].window.sliding {
				sliding = 1
			}
			f.head = append(f.head, rates[i].window.period, rates[i].limit.Events, sliding)
		}
		return f.withSingle(rates)
	case len(rates) == 1 && rates[0].unit == 1:
		head := []any{"one", rates[0].fill.whole, ";" + formatLimits(rates) + ";"}
		longHead := newBucketForm(rates, rates, limiterScope).head
		return scriptForm{script: bucketScript, short: true, head: head, longHead: longHead}.withSingle(rates)
	}
	return newBucketForm(rates, rates, limiterScope)
}

// limitScope identifies whether limits belong to a Plan or a Limiter. It determines how bucket.lua
// converts a key's debts when its limits change.
type limitScope bool

const (
	planScope    limitScope = false // one customer's limits
	limiterScope limitScope = true  // limits shared by all of a Limiter's keys
)

// newBucketForm returns the long form for token buckets. If a stored value does not record its
// limits, the script assumes that it was written with defaults.
func newBucketForm(rates, defaults []rate, scope limitScope) scriptForm {
	number := strconv.Itoa(len(rates))
	if scope == limiterScope {
		number += "+"
	}
	f := scriptForm{script: bucketScript, head: []any{number, formatLimits(rates), formatLimits(defaults)}}
	for i := range rates {
		f.head = append(f.head, rates[i].unit, rates[i].fill.whole, rates[i].fill.part)
	}
	return f.withSingle(rates)
}

// withSingle returns f with precomputed arguments for charging one event, the most common request.
func (f scriptForm) withSingle(rates []rate) scriptForm {
	f.head = slices.Clip(f.head)
	f.single = f.appendCharge(rates, f.head, 1)
	return f
}

// formatLimits returns each limit's period, burst and refill time in the format that bucket.lua
// stores.
func formatLimits(rates []rate) string {
	var words []string
	for i := range rates {
		q := &rates[i]
		words = append(words, fmt.Sprint(q.limit.Period.Microseconds(), " ", q.limit.Burst, " ", q.fill.whole))
	}
	return strings.Join(words, " ")
}

// appendCharge appends the script arguments for a charge of n events to args.
func (f *scriptForm) appendCharge(rates []rate, args []any, n int64) []any {
	if !f.short {
		args = append(args, n)
	}
	if f.window {
		return args
	}
	for i := range rates {
		cost := rates[i].cost(n)
		args = append(args, cost.whole)
		if !f.short {
			args = append(args, cost.part)
		}
	}
	return args
}

// scriptAndArgs returns the script that executes o, and its arguments.
func (o *op) scriptAndArgs() (script, []any) {
	r := o.rules
	switch {
	case o.command != nil:
		return o.command.script, o.command.args
	case o.kind == force:
		return r.form.script, r.unconditionalArgs("=", o.events[0])
	case o.kind == forget:
		return deleteScript, nil
	case o.kind == refund && r.form.window:
		args := append(slices.Clip(r.form.head), -o.events[0])
		if !o.charged.IsZero() {
			age := max(0, time.Since(o.charged)+time.Millisecond-1).Milliseconds() // rounded up
			args[0] = fmt.Sprint(args[0], "-", age)
		}
		return r.form.script, args
	case o.kind == refund:
		return r.form.script, r.unconditionalArgs("-", o.events[0])
	case len(o.events) == 0:
		return r.form.script, r.form.head
	case len(o.events) == 1 && o.events[0] == 1:
		return r.form.script, r.form.single
	}

	args := make([]any, len(r.form.head), len(r.form.head)+(2*len(r.rates)+1)*len(o.events))
	copy(args, r.form.head)
	if o.firstRequired {
		args[0] = args[0].(string) + "!"
	}
	for _, n := range o.events {
		args = r.form.appendCharge(r.rates, args, n)
	}
	return r.form.script, args
}
