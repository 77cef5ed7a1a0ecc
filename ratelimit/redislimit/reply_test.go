package redislimit

import (
	"errors"
	"testing"
	"time"

	"github.com/distkit/distkit/ratelimit"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// A malformed reply, as from a proxy or a different script, is reported as ErrUnavailable.
func TestMalformedReplies(t *testing.T) {
	one := []ratelimit.Limit{ratelimit.PerHour(7)}
	two := []ratelimit.Limit{ratelimit.PerHour(7), ratelimit.PerDay(50)}
	for _, test := range []struct {
		limits []ratelimit.Limit
		reply  any
		err    error
		want   string
	}{
		{one, "OK", nil, "script reply is OK, want two numbers for each of 1 limits"},
		{one, nil, nil, "want two numbers for each of 1 limits"},
		{two, int64(5), nil, "script reply is 5, want two numbers for each of 2 limits"},
		{two, []any{int64(1), int64(2)}, nil, "want two numbers for each of 2 limits"},
		{one, []any{"1", int64(2)}, nil, "want integers"},
		{one, []any{int64(1), 2.5}, nil, "want integers"},
		{one, []any{int64(-1), int64(0)}, nil, "want usage"},
		{one, []any{int64(0), int64(-1)}, nil, "want usage"},
		{one, []any{int64(0), int64(7)}, nil, "want usage"},
		{[]ratelimit.Limit{ratelimit.PerHour(6)}, 2*maxSpan + clockJumpTolerance + 1, nil, "want usage"},
		{one, nil, errors.New("refused"), "refused"},
	} {
		l, err := NewMulti(cannedStore{reply: test.reply, err: test.err}, test.limits, testPrefix)
		require.NoError(t, err)
		r, err := l.Decide(ctx, "alice", 1)
		assert.ErrorIs(t, err, ErrUnavailable)
		assert.ErrorContains(t, err, test.want)
		assert.False(t, r.Allowed)
	}
}

// A window's reply holds two counts and the milliseconds until the window ends.
func TestWindowReplyOutOfRange(t *testing.T) {
	for _, reply := range [][]any{{-1, 0, 1}, {0, -1, 1}, {0, 0, 0}, {0, 0, 60_001}} {
		l, err := New(cannedStore{reply: reply}, ratelimit.PerMinute(60), testPrefix, WithAlgorithm(ratelimit.SlidingWindow), WithTimeout(time.Minute))
		require.NoError(t, err)
		_, err = l.Decide(ctx, "alice", 1)
		assert.ErrorIs(t, err, ErrUnavailable, "reply %v", reply)
	}
}

// Integers in a reply are accepted in any numeric type that a store or client may use.
func TestReplyNumberTypes(t *testing.T) {
	for a, reply := range map[ratelimit.Algorithm]any{ratelimit.TokenBucket: 2e6, ratelimit.FixedWindow: []any{2.0, 0, int64(1)}} {
		l, err := New(cannedStore{reply: reply}, ratelimit.PerMinute(60), testPrefix, WithAlgorithm(a))
		require.NoError(t, err)
		r, err := l.Decide(ctx, "alice", 1)
		require.NoError(t, err)
		assert.EqualValues(t, 57, r.Remaining)
	}
}
