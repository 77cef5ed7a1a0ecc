package hlc_test

import (
	"testing"
	"time"

	"github.com/distkit/distkit/vclock/hlc"
	"github.com/stretchr/testify/require"
)

// host is a Clock with a wall clock that tests can set, and a monotonic clock that has no error.
type host struct {
	*hlc.Clock
	began  time.Time
	passed time.Duration
	error  time.Duration // how far the wall clock is off
}

func newHost(t *testing.T, opts ...hlc.Option) *host {
	c, err := hlc.New(opts...)
	require.NoError(t, err)
	// A coarse system clock can repeat the reading that New took. The offset keeps the wall and monotonic
	// clocks from agreeing exactly, which would look like a source without a monotonic clock.
	return &host{Clock: c, began: time.Now().Round(0).Add(time.Nanosecond)}
}

func (h *host) wall() time.Time    { return h.began.Add(h.passed + h.error) }
func (h *host) truth() time.Time   { return h.began.Add(h.passed) }
func (h *host) now() hlc.Timestamp { return h.NowAfter(h.passed, h.wall()) }
func (h *host) hear(r hlc.Timestamp) error {
	_, err := h.ObserveAfter(h.passed, h.wall(), r)
	return err
}

// A host whose wall clock is an hour ahead for a moment can still talk to its peers.
func TestJumpForAMoment(t *testing.T) {
	a, b := newHost(t), newHost(t)
	for step := range 100 {
		a.passed, b.passed = time.Duration(step)*100*time.Millisecond, time.Duration(step)*100*time.Millisecond
		a.error = 0
		if step >= 10 && step < 50 {
			a.error = time.Hour
		}
		require.NoError(t, b.hear(a.now()), "step %d", step)
		require.NoError(t, a.hear(b.now()), "step %d", step)
		require.Equal(t, a.error.Round(time.Second), a.Jump().Round(time.Second), "step %d", step)
		require.WithinDuration(t, a.truth(), a.Last().Time(), 500*time.Millisecond)
	}
}

// After a virtual machine was suspended, its wall clock has jumped ahead correctly.
func TestJumpThatStays(t *testing.T) {
	peer := newHost(t)
	peer.passed = time.Hour
	resumed := newHost(t)
	resumed.now()
	resumed.error = time.Hour
	require.Less(t, resumed.now(), peer.now())
	require.NoError(t, resumed.hear(peer.now()), "the peer confirms the new time")
	require.Zero(t, resumed.Jump())
	require.WithinDuration(t, resumed.wall(), resumed.now().Time(), time.Millisecond)

	alone := newHost(t)
	alone.now()
	alone.error = time.Hour
	for range 11 {
		require.WithinDuration(t, alone.truth(), alone.now().Time(), time.Millisecond)
		alone.passed += time.Second
	}
	require.WithinDuration(t, alone.wall(), alone.now().Time(), time.Millisecond)
	require.Zero(t, alone.Jump())

	// The timestamp of a peer that is ahead of both clocks is refused.
	lying := newHost(t)
	lying.now()
	lying.error = time.Hour
	require.ErrorIs(t, lying.hear(hlc.TimestampOf(lying.wall().Add(time.Hour), 0)), hlc.ErrDrift)
	require.Equal(t, time.Hour, lying.Jump().Round(time.Second))
}

// Time services correct a clock little by little. These corrections never add up to a jump.
func TestSlewIsNoJump(t *testing.T) {
	h := newHost(t)
	for range 10_000 {
		h.passed += time.Second
		h.error += 5 * time.Millisecond
		require.WithinDuration(t, h.wall(), h.now().Time(), time.Millisecond)
	}
	h.error -= time.Hour // set back: timestamps go on from the last one
	last := h.Last()
	require.Equal(t, last+1, h.now())
	require.Zero(t, h.Jump())
}

func TestMaxJump(t *testing.T) {
	h := newHost(t, hlc.WithMaxJump(0))
	h.now()
	h.error = time.Hour
	require.WithinDuration(t, h.wall(), h.now().Time(), time.Millisecond)
	_, err := hlc.New(hlc.WithMaxJump(-1))
	require.EqualError(t, err, "hlc: maximum jump is -1ns, want at least 0")

	// Times without a monotonic reading are followed as they are.
	c, err := hlc.New()
	require.NoError(t, err)
	c.NowAt(epoch)
	later := epoch.AddDate(1, 0, 0)
	require.Equal(t, later, c.NowAt(later).Time())
}

// As long as peers agree with the time that the clock follows, it ignores the jump of its source.
func TestPeersContradictALongJump(t *testing.T) {
	a, b := newHost(t), newHost(t)
	for step := range 600 {
		a.passed = time.Duration(step) * 100 * time.Millisecond
		b.passed = a.passed
		a.error = 0
		if step >= 10 && step < 500 {
			a.error = time.Hour
		}
		require.NoError(t, b.hear(a.now()), "step %d", step)
		require.NoError(t, a.hear(b.now()), "step %d", step)
	}
}

// Hosts that were suspended together confirm each other's old time, and follow the jump anyway.
func TestSuspendedTogether(t *testing.T) {
	a, b := newHost(t), newHost(t)
	a.error, b.error = time.Hour, time.Hour
	for step := range 700 {
		a.passed = time.Duration(step) * 100 * time.Millisecond
		b.passed = a.passed
		require.NoError(t, b.hear(a.now()), "step %d", step)
		require.NoError(t, a.hear(b.now()), "step %d", step)
		if a.passed > 10*time.Second {
			require.WithinDuration(t, a.wall(), a.Last().Time(), time.Second, "step %d", step)
			require.Zero(t, a.Jump()+b.Jump())
		}
	}
}

// A clock that is rarely read does not mistake two short jumps for a long one.
func TestTwoShortJumps(t *testing.T) {
	a := newHost(t)
	a.now()
	for _, minute := range []int{1, 2} {
		a.passed, a.error = time.Duration(minute)*time.Minute, time.Hour
		a.now()
	}
	a.passed, a.error = a.passed+time.Second, 0
	require.WithinDuration(t, a.truth(), a.now().Time(), time.Second)
}
