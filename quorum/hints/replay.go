package hints

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/distkit/distkit/internal/options"
)

// ReplayOption configures one [Replay].
type ReplayOption func(*replay)

// replay has the options of one Replay.
type replay struct {
	options.Given
	window   time.Duration
	interval time.Duration // the time between two sends, or 0 without WithRate
	jitter   time.Duration
	dead     *deadLetters // nil without WithDeadLetters
}

// deadLetters is the state of one WithDeadLetters, which several replays may share.
type deadLetters struct {
	attempts int
	mu       sync.Mutex // held during a call of f
	f        func(Hint, error) error
}

// take passes a hint that is given up to the user's function.
func (d *deadLetters) take(h Hint, err error) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.f(h, err)
}

// WithWindow sets the age up to which hints are sent, d > 0. Older ones are deleted,
// because after this time the owner must be repaired by other means. The default is 3
// hours.
func WithWindow(d time.Duration) ReplayOption {
	return func(r *replay) {
		r.window = d
		if d <= 0 {
			r.Fail("window is %v, want > 0", d)
		}
	}
}

// WithRate limits the number of hints that a replay sends per second. The limit must be
// above 0. By default there is no limit. Set one if a busy owner refuses calls instead of
// queueing them: its answers then do not get slower, so a replay finds the owner's capacity
// only by exceeding it, and the owner's own callers are refused too.
func WithRate(perSecond float64) ReplayOption {
	return func(r *replay) {
		if !(perSecond > 0) {
			r.Fail("rate is %g a second, want > 0", perSecond)
			return
		}
		r.interval = time.Duration(min(float64(time.Second)/perSecond, float64(time.Hour)))
	}
}

// WithJitter makes a replay wait for a random time below d before it sends the first hint,
// so that not all nodes call a returning owner at the same moment. The default is 0.
func WithJitter(d time.Duration) ReplayOption {
	return func(r *replay) {
		r.jitter = d
		if d < 0 {
			r.Fail("jitter is %v, want 0 or more", d)
		}
	}
}

// WithDeadLetters sets a function that gets each hint that is given up, with the reason.
// This is the last error after the given number of failed attempts, at least 1, or
// [ErrExpired] if the hint is older than the window. The hint is deleted when f returns
// nil. Otherwise a later replay passes it to f again. By default a hint is tried until it
// expires, and is then deleted without a report.
//
// An attempt counts if the owner was reachable: another hint was delivered in the same
// replay, or the error is marked by [Refused]. The count starts again after a restart.
// Replays that share the option call f one at a time.
func WithDeadLetters(attempts int, f func(h Hint, err error) error) ReplayOption {
	dead := &deadLetters{attempts: attempts, f: f}
	return func(r *replay) {
		r.dead = dead
		if attempts < 1 {
			r.Fail("number of attempts is %d, want at least 1", attempts)
		} else if f == nil {
			r.Fail("WithDeadLetters(%d, nil), want a function", attempts)
		}
	}
}

// Replay sends the waiting hints of an owner to it. It calls [ReplayAt] with the current
// time.
func Replay(ctx context.Context, s Store, owner string, send func(context.Context, Hint) error, opts ...ReplayOption) error {
	return ReplayAt(ctx, time.Now(), s, owner, send, opts...)
}

// ReplayAt sends the waiting hints of an owner to it, oldest first. It calls send for each
// hint, and deletes the hint if send returns nil. Each hint is delivered at least once.
//
// A hint whose send fails waits for a later replay and does not hold up the others. After
// three failures in a row, or a send that times out, the replay assumes that the owner is
// down, and ends. The next replay begins after the hints that failed. Hints that are older than
// the window expire first, also while the owner is down. ReplayAt returns the error of the first
// failed hint that is still stored, or nil if there is none.
//
// Sends run concurrently. Their number begins at one, and grows by one after that many
// successes, up to 64. It is halved when even the fastest recent send has become slower, which
// shows a queue at the owner, and above eight also by two failures in a row. So replays do not
// overload an owner that has just returned. A send that times out (an error that is
// context.DeadlineExceeded or has a Timeout method that returns true) halves the number too, and
// the next replay of a Memory or a Log begins with this number.
//
// A Memory and a Log allow only one replay for an owner at a time. A second one returns
// [ErrBusy].
func ReplayAt(ctx context.Context, now time.Time, s Store, owner string,
	send func(context.Context, Hint) error, opts ...ReplayOption,
) error {
	r := replay{window: defaultMaxAge}
	if err := options.Apply("hints", "Replay", &r, &r.Given, nil, 0, opts); err != nil {
		return err
	}

	// A Store of another package keeps nothing between replays.
	p := new(paces)
	if own, ok := s.(interface{ pace() *paces }); ok {
		p = own.pace()
	}
	state, ok := p.begin(owner)
	if !ok {
		return ErrBusy
	}
	defer p.end(owner, state)

	t := transfer{
		replay:      r,
		now:         now,
		store:       s,
		owner:       owner,
		send:        send,
		state:       state,
		concurrency: concurrency{limit: max(state.limit, 1)},
		outcomes:    make(chan outcome, maxConcurrency),
	}
	return t.run(ctx)
}

func timedOut(err error) bool {
	if errors.Is(err, context.DeadlineExceeded) {
		return true
	}
	var t interface{ Timeout() bool }
	return errors.As(err, &t) && t.Timeout()
}

// paces has the state that a store keeps between replays, for each owner.
type paces struct {
	mu     sync.Mutex
	busy   map[string]bool // the owners that have a replay in progress
	states map[string]*pace
}

// pace is the state that one replay leaves for the next.
type pace struct {
	limit    int            // the number of concurrent sends to begin with; 0 means one
	start    uint64         // begin after this id, because the hints up to it failed last time
	overdue  uint64         // the hints up to this id have had their first chance to expire
	rejected uint64         // give overdue hints after this id their next chance first, so that each gets its turn
	refused  uint64         // try refused hints after this id first, so that each gets its turn
	attempts map[uint64]int // the number of failed attempts of each hint that the owner refused
}

// begin marks an owner as busy until end, and returns the state that its last replay has left.
// ok is false if the owner is busy already.
func (p *paces) begin(owner string) (state *pace, ok bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.busy[owner] {
		return nil, false
	}
	if p.busy == nil {
		p.busy = make(map[string]bool)
		p.states = make(map[string]*pace)
	}
	p.busy[owner] = true
	if state = p.states[owner]; state == nil {
		state = new(pace)
	}
	return state, true
}

// end frees an owner for the next replay, and keeps its state unless that is empty.
func (p *paces) end(owner string, state *pace) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.busy, owner)
	delete(p.states, owner)
	if state.limit > 0 || state.start > 0 || len(state.attempts) > 0 {
		p.states[owner] = state
	}
}

func (m *Memory) pace() *paces { return &m.paces }
func (l *Log) pace() *paces    { return &l.paces }
