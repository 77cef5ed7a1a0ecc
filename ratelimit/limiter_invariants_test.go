//go:build invariants

package ratelimit

import (
	"testing"
	"time"

	"github.com/distkit/distkit/internal/dev/testkit"
	"github.com/distkit/distkit/ratelimit/internal/rule"
	"github.com/stretchr/testify/require"
)

func TestInvariantsDetectCorruption(t *testing.T) {
	l, err := New(PerSecond(10))
	require.NoError(t, err)
	l.core.Load().state.Store(-3)
	testkit.BreaksInvariant(t, "is full again at -3", func() { _ = l.SetLimit(PerSecond(10)) })

	k, err := NewKeyed(PerMinute(10))
	require.NoError(t, err)
	k.AllowHash(0)
	k.load().Modify(k.hash.hash(0), func(*rule.Set, int, int64) int64 { return -3 })
	testkit.BreaksInvariant(t, "is full again at -3", func() { k.decideSlow(k.hash.hash(0), rule.Request{}, new(rule.Decision)) })

	log, err := NewSlidingLog(PerSecond(10))
	require.NoError(t, err)
	require.True(t, log.AllowN(2))
	log.times[0] += int64(time.Hour)
	testkit.BreaksInvariant(t, "before the one that it followed", func() { log.Allow() })

	m, err := NewMulti([]Limit{PerSecond(10), PerMinute(20)})
	require.NoError(t, err)
	m.rules[1] = rule.NewUnlimited(rule.Limit(Unlimited)) // an unlimited rule leaves the corrupt state untouched
	m.rules[1].InheritFrom(&m.rules[0])
	m.states[1].Store(-3)
	testkit.BreaksInvariant(t, "is full again at -3", func() { m.Allow() })

	pool, err := New(PerSecond(100))
	require.NoError(t, err)
	tiered, err := NewTiered(PerSecond(10), 20, pool)
	require.NoError(t, err)
	tiered.combined.State = -3
	testkit.BreaksInvariant(t, "is full again at -3", tiered.check)
}
