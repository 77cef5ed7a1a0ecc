package redislimit

import (
	"context"
	"time"

	"github.com/distkit/distkit/ratelimit"
	"github.com/distkit/distkit/ratelimit/internal/llmstore"
)

// llmPauseKey is stored in Redis, so it must never change.
const llmPauseKey = "pause"

// llmPauseLimit is a token bucket of milliseconds, which is full when the pause ends. Its burst is the
// longest pause, in which a provider refills half of a per-minute limit.
var llmPauseLimit = ratelimit.Limit{Events: 1000, Period: time.Second, Burst: 30_000}

// llmPause implements llmstore.Pause.
type llmPause struct {
	bucket ratelimit.Charger
	report func(error) // ignores nil

	wanted  llmstore.Latest // the latest end passed to Extend
	writing chan struct{}   // held by the one Extend that is using Redis

	checkedAt, end time.Time // used only by End
}

// Extend adds the missing time to the pause in a single write, so that a failure cannot leave it half updated.
func (p *llmPause) Extend(ctx context.Context, end time.Time) {
	if !p.wanted.Raise(end) {
		return
	}
	p.writing <- struct{}{}
	defer func() { <-p.writing }()
	if p.wanted.Load().After(end) { // a later call writes a longer pause
		return
	}

	before, err := p.bucket.Decide(ctx, llmPauseKey, 0)
	want := time.Until(end)
	missing := (want - before.ResetAfter).Milliseconds()
	if err != nil || missing <= 0 {
		p.report(err)
		return
	}
	after, err := p.bucket.Decide(ctx, llmPauseKey, missing)
	// If another process added the same time at the same moment, take ours back.
	if excess := min(missing, (after.ResetAfter - want).Milliseconds()); err == nil && after.Allowed && excess > 0 {
		err = p.bucket.Refund(ctx, llmPauseKey, excess)
	}
	p.report(err)
}

// End reads the pause from Redis at most once per second.
func (p *llmPause) End(ctx context.Context) time.Time {
	if time.Since(p.checkedAt) >= time.Second {
		state, err := p.bucket.Decide(ctx, llmPauseKey, 0)
		if ctx.Err() == nil { // otherwise, the next caller must check
			p.report(err)
			p.checkedAt = time.Now()
			p.end = p.checkedAt.Add(state.ResetAfter)
		}
	}
	return p.end
}
